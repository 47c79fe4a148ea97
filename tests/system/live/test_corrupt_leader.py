"""A leader with damaged data raises the CORRUPT alarm for a healthy follower."""

import json
import re

import pytest
from tests.system.e2e.commands import run

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd


async def test_check_waits_for_the_hashes_and_removes_only_the_damaged_member():
    async with Lab.start(LabSpec(version="3.5", network="loopback")) as lab:
        await lab.fault("diverge", "m1")
        damaged, accused = (lab.member(name).member_id for name in ("m1", "m2"))
        alarm = {"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": str(int(accused, 16))}
        await lab.call("maintenance/alarm", **alarm)
        report = (await run("check", "--json", "--endpoints", lab.endpoints[0])).json

    causes = ("data-diverged", "alarm-corrupt")
    (incident,) = (one for one in report["incidents"] if one["cause"] in causes)
    assert incident["subject"]["member_id"] == damaged
    assert set(re.findall(r"member remove (\w+)", json.dumps(incident))) == {damaged}
