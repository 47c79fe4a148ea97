import asyncio
import signal

import pytest
from tests.clients.etcd.conftest import Start, security
from tests.clients.etcd.test_liveness import PLAIN, tls_arguments
from tests.core.detect import windows
from tests.deadline import HANG_S

from etcdscope.clients.etcd.liveness import connect
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.core.detect.families.members.member import member_down
from etcdscope.core.detect.families.members.planned import member_stopped
from etcdscope.model.signal import DISCONNECT, PORT_STATE, VERSION
from etcdscope_lab.cluster import Lab, LabSpec


@pytest.mark.etcd
@pytest.mark.parametrize("tls", [False, True], ids=["http", "https"])
@pytest.mark.live
async def test_etcd_that_is_asked_to_stop_leaves_in_order(series, tls):
    """The member needs peers: alone, etcd 3.4 may be gone before its ports are probed."""
    async with Lab.start(LabSpec(version=series, tls=tls, network="loopback")) as lab:
        member = lab.members[0]
        how = security(lab.certificates) if tls else PLAIN
        async with await connect(parse_endpoint(member.client_url), how) as connection:
            await asyncio.sleep(0.5)
            member.signal(signal.SIGTERM)
            async with asyncio.timeout(HANG_S):
                left = await connection.disconnect(member.peer_url)

    assert left.orderly
    assert left.client_port == "refused"


@pytest.mark.etcd
@pytest.mark.parametrize("series", ["3.4"])
@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.live
async def test_a_lone_member_that_is_asked_to_stop_is_not_called_crashed(start_etcd, pki, scheme):
    """It may exit without GOAWAY, and before its ports are probed."""
    etcd = start_etcd(*(tls_arguments(pki) if scheme == "https" else ()), scheme=scheme)
    how = security(pki.client) if scheme == "https" else PLAIN
    async with await connect(parse_endpoint(etcd.client_url), how) as connection:
        await asyncio.sleep(0.5)
        etcd.process.terminate()
        async with asyncio.timeout(HANG_S):
            left = await connection.disconnect(etcd.peer_url)

    ports = {"client": left.client_port, "peer": left.peer_port}
    signals = {DISCONNECT: float(left.orderly), PORT_STATE: ports, VERSION: "3.4.23"}
    seen = windows.window({"m1": signals}, members="m1", away={"m1": windows.refused(1.0)})
    (finding,) = (*member_stopped(seen), *member_down(seen))
    assert left.client_port == "refused"
    assert finding.summary.endswith(
        "shutting down gracefully, probably for a restart"
        if left.orderly
        else "only its log shows whether it was stopped or has crashed"
    )


@pytest.mark.etcd
async def test_etcd_that_is_killed_does_not(start_etcd: Start, exact) -> None:
    etcd = start_etcd()
    async with await connect(parse_endpoint(etcd.client_url), PLAIN) as connection:
        await asyncio.sleep(0.5)
        etcd.process.kill()
        async with asyncio.timeout(HANG_S):
            left = await connection.disconnect(etcd.peer_url)

    assert not left.orderly
    if exact:
        assert (left.client_port, left.peer_port) == ("refused", "refused")
