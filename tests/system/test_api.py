import asyncio
import json
import re
from contextlib import aclosing
from pathlib import Path

import pytest
from tests.deadline import HANG_S
from tests.test_api import python

import etcdscope
from etcdscope_lab.cluster import Lab, LabSpec

PAGE = Path(__file__).parents[2] / "docs" / "python.md"

EXAMPLES = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)


@pytest.mark.etcd
async def test_the_examples_run():
    async with Lab.start(LabSpec(version="3.5")) as lab:
        own = (code.replace("127.0.0.1:2379", lab.endpoints[0]) for code in EXAMPLES)
        checked, encoded, watched, answer = [await asyncio.to_thread(python, code) for code in own]

    assert checked.startswith("ok Healthy")
    assert len(json.loads(encoded)["members"]) == 3
    assert "healthy, leader m" in watched
    assert "systemctl stop k3s" in answer


@pytest.mark.etcd
async def test_watch_reports_a_fault_behind_tls_and_a_login_and_leaves_no_task(monkeypatch):
    async with Lab.start(LabSpec(version="3.5", tls=True, auth=True)) as lab:
        monkeypatch.setenv("ETCDCTL_DIAL_TIMEOUT", "of another cluster")
        files, tasks = lab.certificates, asyncio.all_tasks()
        options = {"cacert": files.ca, "cert": files.cert, "key": files.key}
        watching = etcdscope.watch(lab.endpoints, user="root", password=lab.password, **options)
        async with asyncio.timeout(2 * HANG_S), aclosing(watching) as events:
            while getattr(await anext(events), "verdict", "") != "ok":
                pass
            await lab.fault("kill", "m2")
            while getattr(event := await anext(events), "cause", "") != "member-down":
                pass

        assert event.subject.member == "m2"
        assert asyncio.all_tasks() <= tasks
