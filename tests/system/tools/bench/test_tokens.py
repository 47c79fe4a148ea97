import pytest
from tests.system.e2e.commands import run

from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.spec import SIGNING_KEY


@pytest.mark.etcd
@pytest.mark.live
async def test_no_request_fails_with_tokens_that_last_five_seconds():
    async with Lab.start(LabSpec(members=1, version="3.5", network="loopback", auth=True)) as lab:
        key = lab.directory / SIGNING_KEY
        lab.member("m1").with_flags(f"--auth-token=jwt,priv-key={key},sign-method=HS256,ttl=5s")
        await lab.restart_member("m1")
        await lab.ready()

        ran = await run("bench", "--rate=20", "--duration=12s", "--yes", "--json", *flags_of(lab))

    assert ran.json["errors"] == 0, ran.told
    assert ran.json["requests"] > 200
