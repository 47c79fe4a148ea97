import subprocess
import time

import pytest
from tests.clients.etcd.test_start_settings import CASES, split
from tests.deadline import HANG_S

from etcdscope_lab.programs import find


@pytest.mark.etcd
@pytest.mark.nightly
@pytest.mark.parametrize(("case", "reason"), CASES)
def test_etcd_agrees(case, reason, tmp_path):
    urls = {"listen-client-urls": "unix://client:0", "listen-peer-urls": "unix://peer:0"}
    urls["advertise-client-urls"] = urls["listen-client-urls"]
    arguments, environ = split(case)
    arguments = [*(f"--{name}={url}" for name, url in urls.items()), *arguments]
    if "\n" in case:
        (tmp_path / "etcd.yml").write_text(case + "".join(f"{n}: {u}\n" for n, u in urls.items()))
        arguments, environ = ["--config-file=etcd.yml"], {}
    argv, deadline = [*find("etcd", "3.5").argv, *arguments], time.monotonic() + HANG_S
    with subprocess.Popen(argv, cwd=tmp_path, env=environ, stderr=subprocess.DEVNULL) as etcd:
        wal = tmp_path / "default.etcd/member/wal"
        while etcd.poll() is None and not wal.exists() and time.monotonic() < deadline:
            time.sleep(0.05)
        etcd.kill()

    assert wal.exists() == (not reason)
