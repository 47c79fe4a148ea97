"""A real agent whose clusters are renamed, and whose file_sd file is damaged, during a fault."""

import json
import shutil
import signal
from urllib.parse import quote

import pytest
from tests.agent.sinks.services import any_json
from tests.deadline import until
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import assert_pages, run
from tests.system.e2e.test_on_call import (
    THREE,
    answers,
    cluster,
    events,
    hook,
    logged,
    sees_members,
    shows,
)

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd


def groups(**endpoints):
    return json.dumps(
        [{"targets": [url], "labels": {"cluster": name}} for name, url in endpoints.items()]
    )


@pytest.mark.sampled(1)
@pytest.mark.parametrize("workers", ["1", "2"])
async def test_an_incident_outlasts_renames_damaged_files_and_restarts(tmp_path, workers, exact):
    config, targets, data = tmp_path / "etcdscope.toml", tmp_path / "etcd.json", tmp_path / "data"
    flags = ("--config", config, "--data-dir", data, "--workers", workers)
    runs = []
    async with Lab.start(THREE) as lab, any_json() as receiver:
        source = f"[file-sd.etcd]\nfiles = '{tmp_path}/*.json'\nremove-after = '1s'\n"
        config.write_text(source + hook("all", receiver))
        targets.write_text(groups(first=lab.endpoints[0]))
        async with configured(*flags) as served:
            runs.append(served.run)
            await sees_members(served, 3)
            fault = await lab.fault("kill", "m1")  # the only configured endpoint
            await until(lambda: events(receiver))
            incident = receiver.accepted[0]["event"]["incident"]

            targets.write_text(groups(second=lab.endpoints[0]))
            await shows(served, ["second"])
            await sees_members(served, 2)
            targets.write_text('[{"targets": [')
            await logged(served, "is not valid JSON")
            assert await served.run.end() == 0

        targets.unlink()
        async with configured(*flags) as served:
            runs.append(served.run)
            await sees_members(served, 2)
            assert "config_last_reload_successful 0.0" in (await served.get("/metrics"))[1]
            assert await served.run.end() == 0

        targets.write_text(groups(third=lab.endpoints[0]))
        async with configured(*flags) as served:
            runs.append(served.run)
            await sees_members(served, 2)
            assert events(receiver) == [("first", "opened")]
            await lab.heal(fault)
            await until(lambda: len(events(receiver)) > 1)
            await served.ask(f"/clusters/first/incidents/{quote(incident, safe='')}")

            targets.write_text(groups(third=lab.endpoints[0], added=lab.endpoints[1]))
            await sees_members(served, 6)
            targets.write_text(groups(third=lab.endpoints[0]))
            await shows(served, ["third"])
            assert await served.run.end() == 0

    assert_pages(runs, ["member-down"], exact=exact)
    assert events(receiver) == [("first", "opened"), ("third", "closed")]
    report = await run("report", "--data-dir", data, "--cluster", "third", "--json")
    assert incident in report.out, report.told
    assert "Traceback" not in str(served.run)


async def test_a_rename_needs_no_history_and_a_silence_knows_the_members(tmp_path, exact):
    config = tmp_path / "etcdscope.toml"
    async with Lab.start(THREE) as lab, any_json() as receiver:
        config.write_text(cluster("old", lab.endpoints[:1]) + hook("all", receiver))
        async with configured("--config", config, "--no-history") as served:
            await sees_members(served, 3)
            await lab.fault("kill", "m1")
            await until(lambda: events(receiver))
            config.write_text(cluster("new", lab.endpoints[:1]) + hook("all", receiver))
            await shows(served, ["new"])
            await sees_members(served, 2)
            words = ("new", "member=m9", "--start", "22:00", "--end", "21:59", "-c", "disk")
            silence = await run("silence", "add", *words, "--agent", served.url)
            assert await served.run.end() == 0

    assert_pages([served.run], ["member-down"], exact=exact)
    assert [event for _, event in events(receiver)] == ["opened"]
    assert "write cluster=new" in silence.told
    assert 'no known member satisfies member="m9"' in silence.told


async def test_a_cluster_may_be_listed_before_its_certificate_exists(tmp_path):
    config, targets = tmp_path / "etcdscope.toml", tmp_path / "etcd.json"
    async with Lab.start(LabSpec(members=1, network="loopback", tls=True)) as lab:
        config.write_text(f"""
            file-sd.etcd.files = "{targets}"
            [defaults]
            cacert = "{lab.certificates.ca}"
            key = "{lab.certificates.key}"
            cert = "{tmp_path}/{{cluster}}.crt"
        """)
        targets.write_text(groups(late=lab.endpoints[0].removeprefix("https://")))
        async with configured("--config", config, "--workers", "2") as served:
            await answers(served, "/clusters", lambda body: "late.crt: no such file" in str(body))
            shutil.copy(lab.certificates.cert, tmp_path / "late.crt")
            served.run.process.send_signal(signal.SIGHUP)
            await sees_members(served, 1)
            assert await served.run.end() == 0

    assert "Traceback" not in str(served.run)
