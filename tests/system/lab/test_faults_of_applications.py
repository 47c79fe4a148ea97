"""Each fault of an application fails the requests that it names, and no others."""

import asyncio
import json
import time

import pytest
from tests.deadline import until
from tests.versions import SERIES

from etcdscope_lab.applications.application import LOG, key
from etcdscope_lab.cluster import Lab, LabError, LabSpec
from etcdscope_lab.faults.applications import APPLICATIONS

pytestmark = [pytest.mark.etcd, pytest.mark.live]

BY_NAME = {application.name: application for application in APPLICATIONS}
NAMES = (
    "tokens-forgotten",
    "write-permission-lost",
    "password-changed",
    "credentials-missing",
    "leases-lost",
    "grants-refused",
    "values-too-large",
    "transactions-too-long",
    "revision-unknown",
    "watches-compacted",
)


async def next_results(application):
    """Return the results of a while, without those of requests that are under way."""
    await asyncio.sleep(1)
    since = time.time()

    def results():
        return [one for one in application.log if one.at > since]

    await until(lambda: sum(one.kind in application.failing for one in results()) >= 8)
    return results()


@pytest.mark.parametrize("name", NAMES)
async def test_an_application_fails_between_spoil_and_repair(name):
    kind = BY_NAME[name]
    spec = LabSpec(1, SERIES, network="loopback", auth=kind.needs_auth)
    async with Lab.start(spec) as lab, kind.running(lab, rate=5) as application:
        before = await next_results(application)
        await application.spoil()
        during = await next_results(application)
        plain_read = await lab.call("kv/range", key=key("m1"))
        await application.repair()
        after = await next_results(application)

    assert [one for one in (*before, *after) if one.error] == []
    assert {one.kind for one in during if one.error} == set(kind.failing)
    assert all(kind.error in one.error for one in during if one.kind in kind.failing), during
    assert "header" in plain_read


async def test_the_lab_injects_it_by_name_and_keeps_its_log():
    async with Lab.start(LabSpec(1, SERIES, network="loopback")) as lab:
        with pytest.raises(LabError, match="needs authentication"):
            await lab.fault("password-changed")
        await lab.fault("revision-unknown", before_s=0.5)
        await until(lambda: "future revision" in (lab.directory / LOG).read_text())
        await lab.heal()

        first = json.loads((lab.directory / LOG).read_text().splitlines()[0])
        assert (first["member"], first["error"]) == ("m1", "")
        assert "kvs" not in await lab.call("kv/range", key=key("m1"))
