"""A real agent shows the audit of a real cluster in its tab, and in the fleet."""

import re

import pytest
from tests.system.e2e.agents import agent
from tests.system.ui.web.conftest import DESKTOP, PHONE
from tests.system.ui.web.test_screens import keep_picture

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.browser, pytest.mark.etcd, pytest.mark.asyncio(loop_scope="session")]


async def test_the_tab_and_the_fleet_show_the_audit(pages):
    flags = ("--enable-pprof", "--snapshot-count=10")
    spec = LabSpec(version="3.5", network="loopback", tls=True, extra_flags=flags)
    async with Lab.start(spec) as lab:
        files, times = lab.certificates, []
        tls = ("--cacert", files.ca, "--cert", files.cert, "--key", files.key)
        async with agent(",".join(lab.endpoints), *tls) as served:
            for name, size in (("desktop", DESKTOP), ("phone", PHONE)):
                async with pages.at(served.url, "#/c/default", size=size) as look:
                    await look.sees("3 of 3 present")
                    await look.page.get_by_role("link", name="Audit", exact=True).click()
                    await look.sees(
                        f"m3: {lab.endpoints[2]}/debug/pprof/ returns HTTP 200",
                        "Remove --enable-pprof",
                        "Set --snapshot-count=10000 on all members.",
                        "No backup is known.",
                    )
                    await keep_picture(look, f"audit-{name}")
                    await look.page.get_by_text("other checks").click()
                    await look.sees("pass Peer ports require a certificate")
                    assert await look.sideways() <= 0
                    assert await look.barriers() == []
                    url = f"{served.url.rstrip('/')}/api/v1/clusters/default/audit"
                    while len(times) < 2:
                        times.append((await (await look.page.request.get(url)).json())["at"])
                    await look.go("#/fleet")
                    await look.page.get_by_role(
                        "link", name=re.compile("Audit: .*Security")
                    ).hover()
                    await keep_picture(look, f"fleet-{name}")
                    assert await look.sideways() <= 0
                    assert await look.barriers() == []

    assert times[0] == times[1], "requests share one audit"
