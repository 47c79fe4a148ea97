"""`logs` and `explain` on what a real member logs about the probes of `audit`."""

import pytest
from tests.system.e2e.commands import run
from tests.versions import ALL_SERIES

from etcdscope_lab.cluster import Lab, LabSpec


@pytest.mark.etcd
@pytest.mark.slow
@pytest.mark.parametrize("series", ALL_SERIES)
async def test_the_probes_of_an_audit_are_called_harmless(series):
    async with Lab.start(LabSpec(members=1, network="loopback", version=series, tls=True)) as lab:
        files, log = lab.certificates, lab.member("m1").log_path
        tls = ("--cacert", files.ca, "--cert", files.cert, "--key", files.key)
        await run("audit", "--endpoints", lab.endpoints[0], *tls)

        shown, explained = await run("logs", log), await run("explain", log)

    assert "etcd refused a harmless probe" in shown.out, shown.told
    assert "a TLS handshake failed" not in shown.out
    # 3.4 also logs the plain TCP probes, which have no name.
    who = "somebody opens the TLS port" if series == "3.4" else "`etcdscope audit`"
    assert explained.out.startswith(f"Harmless: {who}"), explained.told
