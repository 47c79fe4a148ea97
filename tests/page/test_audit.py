"""The overview of a real agent opens the audit of a real cluster."""

import pytest
from tests.e2e.agents import agent
from tests.page.conftest import DESKTOP, PHONE

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.browser, pytest.mark.etcd, pytest.mark.asyncio(loop_scope="session")]


async def test_the_overview_opens_the_audit(pages):
    spec = LabSpec(version="3.5", network="loopback", tls=True, extra_flags=("--enable-pprof",))
    async with Lab.start(spec) as lab:
        files, times = lab.certificates, []
        tls = ("--cacert", files.ca, "--cert", files.cert, "--key", files.key)
        async with agent(",".join(lab.endpoints), *tls) as served:
            for size in (DESKTOP, PHONE):
                async with pages.at(served.url, "#/c/default", size=size) as look:
                    await look.sees("3 of 3 present")
                    await look.page.get_by_role("link", name="Security audit").click()
                    await look.sees(
                        f"m3: {lab.endpoints[2]}/debug/pprof/ returns HTTP 200",
                        "Remove --enable-pprof",
                        "pass Peer ports require a certificate",
                    )
                    assert await look.sideways() <= 0
                    assert await look.barriers() == []
                    url = f"{served.url.rstrip('/')}/api/v1/clusters/default/audit"
                    while len(times) < 2:
                        times.append((await (await look.page.request.get(url)).json())["at"])

    assert times[0] == times[1], "requests share one audit"
