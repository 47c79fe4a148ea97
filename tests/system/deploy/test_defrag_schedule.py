"""The CronJob and the timer that run `defrag`."""

import shutil
import subprocess
import sys
from pathlib import Path

import kubernetes_validate
import pytest
from tests.system.deploy.objects import DEPLOY, Refused, chart, only

from etcdscope.cli.command_tree import app

pytestmark = pytest.mark.etcd
ENDPOINTS = ["https://10.0.0.1:2379", "https://10.0.0.2:2379"]
AGENT = {"config": {"clusters": {"prod": {"endpoints": ENDPOINTS}}}, "controlPlane": True}


def test_the_chart_schedules_nothing_by_default():
    assert "CronJob" not in [one["kind"] for one in chart(AGENT).objects]


def test_a_schedule_without_endpoints_or_a_cluster_is_refused():
    with pytest.raises(Refused, match=r"defrag\.endpoints"):
        chart({"config": {"agent": {"agents": ["http://a:2390"]}}, "defrag": {"enabled": True}})


@pytest.mark.parametrize("secrets", [{}, {"clientSecret": "", "envSecret": "root"}])
def test_the_cronjob_is_valid_and_its_command_parses(secrets):
    objects = chart(AGENT | {"defrag": {"enabled": True, "endpoints": ENDPOINTS} | secrets}).objects
    job = only(objects, "CronJob")
    pod = job["spec"]["jobTemplate"]["spec"]["template"]

    kubernetes_validate.validate(job, "1.27", strict=True)
    command, bound, _ = app.parse_args(pod["spec"]["containers"][0]["args"])
    assert (command.__name__, bound.arguments["flags"].yes) == ("defrag", True)
    assert pod["metadata"]["labels"] != only(objects, "Service")["spec"]["selector"]


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd-analyze")
def test_systemd_accepts_the_timer_and_its_service(tmp_path):
    for unit in (DEPLOY / "systemd").glob("etcdscope-defrag.*"):
        text = unit.read_text().replace("/usr/local/bin", str(Path(sys.executable).parent))
        (tmp_path / unit.name).write_text(text)

    command = ["systemd-analyze", "verify", *tmp_path.iterdir()]
    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert (done.returncode, "etcdscope-defrag" in done.stderr) == (0, False), done.stderr
