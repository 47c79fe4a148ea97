"""The CronJob and the timer that run `backup save`."""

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


def rendered(**values):
    return chart(AGENT | {"backup": {"enabled": True, "endpoints": ENDPOINTS} | values}).objects


@pytest.mark.parametrize("values", [{}, {"claim": "backups", "s3": "s3://backups"}])
def test_exactly_one_destination_is_required(values):
    with pytest.raises(Refused, match=r"either backup\.claim or backup\.s3"):
        rendered(**values)


@pytest.mark.parametrize(
    ("values", "destination", "writable"),
    [
        ({"claim": "backups"}, "/backups", "/backups"),
        ({"s3": "s3://backups/a", "clientSecret": "", "envSecret": "s3"}, "s3://backups/a", "/tmp"),
    ],
)
def test_the_cronjob_is_valid_and_its_command_parses(values, destination, writable):
    job = only(rendered(**values), "CronJob")
    (container,) = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]

    kubernetes_validate.validate(job, "1.27", strict=True)
    command, bound, _ = app.parse_args(container["args"])
    assert (command.__name__, bound.args, bound.kwargs["keep"]) == ("save", (destination,), 28)
    assert container["volumeMounts"][0]["mountPath"] == writable
    assert {"name": "tmp", "mountPath": "/tmp"} in container["volumeMounts"]


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd-analyze")
def test_systemd_accepts_the_timer_and_its_service(tmp_path):
    for unit in (DEPLOY / "systemd").glob("etcdscope-backup.*"):
        text = unit.read_text().replace("/usr/local/bin", str(Path(sys.executable).parent))
        (tmp_path / unit.name).write_text(text)

    command = ["systemd-analyze", "verify", *tmp_path.iterdir()]
    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert (done.returncode, "etcdscope-backup" in done.stderr) == (0, False), done.stderr
