"""The printed commands that no drill runs: a restore, and NOSPACE without `etcdscope fix`."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from tests.core.runbooks.terminal import Terminal
from tests.deadline import HANG_S
from tests.system.live.watched import agent_for

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access, Security
from etcdscope.core.diagnose.cluster_state import cluster_state
from etcdscope.core.runbooks.render import render
from etcdscope.core.runbooks.restore import plan_restore
from etcdscope.core.runbooks.snapshot import plan_snapshot
from etcdscope.model.plan import Disarm, Plan
from etcdscope.model.records import replace
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.spec import MIB

pytestmark = pytest.mark.etcd

VARIANT = pytest.mark.sampled(2)
CLUSTERS = [
    pytest.param(("3.5", True), id="3.5 with mutual TLS and authentication"),
    pytest.param(("3.4", True), id="3.4 with mutual TLS and authentication", marks=VARIANT),
    pytest.param(("3.5", False), id="3.5", marks=VARIANT),
    pytest.param(("3.4", False), id="3.4", marks=VARIANT),
]


@pytest.fixture(params=CLUSTERS)
async def terminal(request, tmp_path_factory):
    version, secured = request.param
    spec = LabSpec(
        version=version,
        network="loopback",
        tls=secured,
        auth=secured,
        quota_bytes=16 * MIB,
        election_ms=2000,  # a busy machine must not change the leader that a command names
    )
    async with Lab.start(spec) as lab:
        terminal = Terminal(lab, tmp_path_factory.mktemp("terminal"))
        await terminal.etcdctl("put /kept/key value")
        yield terminal


@asynccontextmanager
async def agent(lab):
    """Watch the cluster; yield once all members are known and healthy."""
    files, security = lab.certificates, Security()
    if files:
        security = Security(files.ca, files.cert, files.key)
    if lab.spec.auth:
        security = replace(security, user="root", password=lab.password)
    settings = Settings(access=Access(tuple(lab.endpoints), security), data_dir=None)

    def knows_all():
        members = cluster_state(watched.state.window).members if watched.state else ()
        return sum(all((m.healthy, m.data_dir, m.version, m.quota_bytes)) for m in members) == 3

    async with agent_for(lab, settings) as watched:
        assert await watched.until(knows_all) is not None
        yield watched


async def state_of(lab):
    async with agent(lab) as watched:
        return cluster_state(watched.state.window)


async def runbook_of(watched, cause):
    """Return the steps of the incident, after any election has ended."""

    def runbooks():
        elected = cluster_state(watched.state.window).leader
        settled = elected and elected.up
        return [one.runbook for one in watched.serious if one.cause == cause and settled]

    assert await watched.until(runbooks) is not None, watched.serious
    return runbooks()[0]


async def assert_works(terminal):
    for member in (one for one in terminal.lab.members if one.running):
        await terminal.etcdctl("put /written now", member.client_url)
        assert (
            await terminal.etcdctl("get --prefix /kept", member.client_url) == "/kept/key\nvalue\n"
        )
    listed = (await terminal.etcdctl("member list")).splitlines()
    assert [(", started, " in row, row.endswith("false")) for row in listed] == [(True, True)] * 3


async def test_the_steps_of_a_restore_bring_the_snapshot_back(terminal):
    cluster = await state_of(terminal.lab)
    await terminal.follow(render(plan_snapshot(cluster, name="drill"), cluster))
    (snapshot,) = terminal.directory.glob("etcdscope-drill-*.db")
    await terminal.etcdctl("del /kept/key")
    await terminal.etcdctl("put /kept/later value")

    await terminal.follow(render(plan_restore(cluster, snapshot=snapshot.name), cluster))

    await assert_works(terminal)
    assert all(list(one.data_dir.glob("member.old-*/snap/db")) for one in terminal.lab.members)


async def test_the_steps_for_nospace_end_the_write_outage(terminal):
    put = f"head -c 1000000 /dev/zero | etcdctl --endpoints {terminal.lab.endpoints[0]} put /big"
    async with asyncio.timeout(HANG_S):
        while "database space exceeded" not in (await terminal.run(put))[1]:
            pass
    async with agent(terminal.lab) as watched:
        runbook = await runbook_of(watched, "quota-exhausted")

    await terminal.follow(runbook)

    assert any(step.run.startswith("etcdscope fix --endpoints ") for step in runbook)
    assert (await terminal.run(put))[0] == 0
    await assert_works(terminal)


async def test_the_printed_disarm_leaves_a_corrupt_alarm(terminal):
    cluster = await state_of(terminal.lab)
    (disarm,) = render(Plan((Disarm(),)), cluster)
    raised_by = str(int(cluster.members[0].id, 16))
    await terminal.lab.call(
        "maintenance/alarm", member="m1", action="ACTIVATE", alarm="CORRUPT", memberID=raised_by
    )

    code, _ = await terminal.run(disarm.run)

    assert "CORRUPT" in await terminal.etcdctl("alarm disarm")
    assert code != 0
