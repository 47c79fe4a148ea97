"""Steps that probe a port, save a snapshot or ask before a stop, pasted against real members."""

import asyncio
import shutil
from datetime import timedelta

import pytest
from tests.core.runbooks.terminal import Terminal
from tests.system.core.runbooks.test_as_printed import agent, runbook_of, state_of
from tests.system.e2e.commands import run

from etcdscope.core.runbooks.advice import advise
from etcdscope.core.runbooks.render import render
from etcdscope.core.runbooks.snapshot import plan_snapshot
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState
from etcdscope.model.records import replace
from etcdscope_lab.certificates import Authority
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd

SECURED = LabSpec(version="3.5", network="loopback", tls=True, auth=True, election_ms=2000)
# etcd needs a quorum to check a password, whichever program asks.
WITHOUT_USERS = LabSpec(version="3.5", network="loopback", tls=True, election_ms=2000)


@pytest.fixture
async def lab(request):
    async with Lab.start(getattr(request, "param", SECURED)) as started:
        yield started


async def in_a_new_shell(terminal, command):
    """The shell has the password, and no other part of the connection."""
    unset = "unset ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY ETCDCTL_USER"
    return await terminal.run(
        f"{unset}; export ETCDCTL_PASSWORD={terminal.lab.password}; {command}"
    )


async def test_the_first_step_for_a_foreign_peer_certificate_shows_its_issuer(lab, tmp_path):
    leader = await lab.leader()
    member = next(one for one in lab.members if one.name != leader)
    foreign = Authority(tmp_path / "foreign", "another authority")
    issued = foreign.issue(member.name, (member.address,), timedelta(days=300))
    async with agent(lab) as watched:
        await member.kill()
        shutil.copy(issued.cert, member.flags.certificates.cert)
        shutil.copy(issued.key, member.flags.certificates.key)
        await member.start()
        first, *_ = await runbook_of(watched, "certificate-mismatched")

    code, output = await Terminal(lab, tmp_path).run(first.run)

    assert member.peer_url.removeprefix("https://") in first.run
    assert code == 0, output
    assert "issuer=CN = another authority" in output.replace("CN=", "CN = ")


@pytest.mark.nightly
@pytest.mark.parametrize(
    "written",
    [
        "openssl s_client -connect {} </dev/null",
        "curl -s http://{}/metrics",
        "etcdctl --endpoints http://{} endpoint status",
        "kubectl --server https://{} --token none get --raw /readyz",
    ],
)
async def test_a_probe_of_a_port_that_never_answers_ends(written, lab, tmp_path):
    if not shutil.which(program := written.split()[0]) and program != "etcdctl":
        pytest.skip(f"needs {program}")
    accepted = []
    server = await asyncio.start_server(lambda _, writer: accepted.append(writer), "127.0.0.1", 0)
    address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
    (step,) = advise([Step("Probe it.", written.format(address))])
    try:
        code, _ = await Terminal(lab, tmp_path).run(step.run)
    finally:
        server.close()
        for writer in accepted:
            writer.close()

    assert accepted
    assert code != 0


@pytest.mark.nightly
@pytest.mark.parametrize("lab", [WITHOUT_USERS], indirect=True, ids=["TLS"])
async def test_the_printed_snapshot_is_saved_under_nospace_and_without_a_quorum(lab, tmp_path):
    terminal, cluster = Terminal(lab, tmp_path), await state_of(lab)
    alarm = {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": str(int(cluster.leader_id, 16))}
    await lab.call("maintenance/alarm", member="m1", **alarm)
    await terminal.follow(render(plan_snapshot(cluster, name="full"), cluster))
    for member in lab.members:
        if member.name != cluster.leader.name:
            await member.kill()
    alone = ClusterState(members=(replace(cluster.leader, caught_up=None),))

    (step,) = render(plan_snapshot(alone, name="alone"), alone)
    code, output = await terminal.run(step.run)

    assert code == 0, output
    assert [path.name.split("-")[1] for path in sorted(tmp_path.glob("*.db"))] == ["alone", "full"]


@pytest.mark.live
async def test_the_etcdscope_commands_of_an_upgrade_run_in_a_new_shell(lab, tmp_path):
    terminal, files = Terminal(lab, tmp_path), lab.certificates
    (backups := tmp_path / "backups").mkdir()
    flags = (
        *("--endpoints", lab.endpoints[0], "--user", "root", "--backup", backups),
        *("--cacert", files.ca, "--cert", files.cert, "--key", files.key),
    )

    async def upgrade():
        ran = await run("upgrade", "--to", "3.6", "--json", *flags, ETCDCTL_PASSWORD=lab.password)
        return ran.json

    (no_backup,) = (one for one in (await upgrade())["checks"] if "backup" in one["id"])
    code, output = await in_a_new_shell(terminal, no_backup["steps"][0]["run"])
    assert code == 0, output
    ready = await upgrade()
    own = [step["run"] for step in ready["steps"] if step.get("run", "").startswith("etcdscope ")]

    assert [one["id"] for one in ready["checks"] if "backup" in one["id"]] == []
    assert [command.split()[1] for command in own] == ["backup", "ok-to-stop", "check"]
    for command in own:
        code, output = await in_a_new_shell(terminal, command.replace("MEMBER", "m2"))
        assert code == 0, f"{command}\n{output}"
