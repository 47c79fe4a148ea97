"""An incident of a real fleet is exported by the flag and by the button, and replays elsewhere."""

import json
from urllib.parse import quote

import pytest
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import run
from tests.system.e2e.history import until_stored
from tests.system.e2e.test_workers import levels
from tests.tools.replay.masking.contents import unpacked

from etcdscope.agent.store.recording import open_recording
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.etcd, pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]

CONFIG = """
[clusters.acmebank]
endpoints = ["{}"]
[clusters.acmebank.limits.wal-fsync-slow]
warning = "77ms"
[clusters.acmeshop]
endpoints = ["{}"]
"""


def diagnoses(lines, until):
    """Return the events of incidents up to a line of the agent, which has run on since."""
    of_incidents = (one for one in lines if "incident" in one and one["at"] <= until["at"])
    return sorted((one["at"], one["event"], one["cause"], one["severity"]) for one in of_incidents)


async def test_an_exported_incident_replays_in_an_empty_directory(pages, tmp_path, monkeypatch):
    config, data, empty = tmp_path / "fleet.toml", tmp_path / "data", tmp_path / "empty"
    async with (
        Lab.start(LabSpec(members=3, version="3.5", network="loopback")) as bank,
        Lab.start(LabSpec(members=1, version="3.5", network="loopback")) as shop,
    ):
        config.write_text(CONFIG.format(bank.endpoints[0], shop.endpoints[0]))
        async with configured("--config", config, "--workers", "2", "--data-dir", data) as served:
            await levels(served, acmebank="ok", acmeshop="ok")
            await bank.fault("kill", "follower")
            await served.run.until(lambda: served.run.events("opened", cause="member-down"))
            opened = served.run.events("opened", cause="member-down")[0]
            await until_stored(data, opened["incident"])

            flags = "--data-dir", data, "--incident", opened["incident"]
            exported = await run("replay", *flags, "--export", tmp_path / "by-flag")
            view = f"#/c/acmebank/incident/{quote(opened['incident'], safe='')}"
            async with pages.at(served.url + "/", view, timezone_id="Asia/Tokyo") as look:
                async with look.page.expect_download() as saving:
                    await look.page.get_by_role("button", name="Save the post-mortem").click()
                await (await saving.value).save_as(tmp_path / "post-mortem")
                async with look.page.expect_download() as saving:
                    await look.page.get_by_role("button", name="Export for a bug report").click()
                download = await saving.value
                await download.save_as(tmp_path / "by-button")
    live = [one for one in served.run.lines if one.get("cluster_name") == "acmebank"]

    assert "Asia/Tokyo" in (tmp_path / "post-mortem").read_text()
    assert exported.code == 0
    assert download.suggested_filename == "member-down.recording.gz"
    empty.mkdir()
    monkeypatch.chdir(empty)
    data.rename(tmp_path / "gone")
    for name in ("by-flag", "by-button"):
        file = (tmp_path / name).rename(empty / "bug")
        again = await run("replay", "--json", "bug", HOME=str(empty))

        assert (again.code, again.err) == (0, "")
        lines = [json.loads(text) for text in again.out.splitlines()]
        assert opened in live
        assert diagnoses(lines, opened) == diagnoses(live, opened)
        for real in ("acme", "etcdscope-lab", opened["cluster"], opened["subject"]["member_id"]):
            assert real.encode() not in unpacked(file.read_bytes())
        thresholds = next(iter(open_recording(file))).criteria.limits
        assert thresholds["wal-fsync-slow"]["warning"] == pytest.approx(0.077)
