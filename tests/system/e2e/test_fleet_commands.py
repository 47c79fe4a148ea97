"""`check`, `audit` and `upgrade` on real clusters, beside some that hang or refuse them."""

import asyncio
import json
import os
import pty
import socket
from asyncio.subprocess import PIPE

import pytest
from bench.capacity.fleet import cluster_table
from tests.clients.kubernetes.server import TOKEN
from tests.clients.kubernetes.stacked import authority, kubernetes
from tests.deadline import HANG_S
from tests.system.e2e.commands import ENVIRONMENT, PROGRAM, run, stop

from etcdscope.model.records import replace
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd
SPEC = LabSpec(members=3, version="3.5", network="loopback", tls=True)


@pytest.fixture
def silent():
    """The address of a port that accepts connections, and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"


@pytest.fixture
async def config(tmp_path, silent):
    plain = replace(SPEC, tls=False)
    async with Lab.start(replace(SPEC, members=1)) as sound, Lab.start(plain) as degraded:
        await degraded.fault("kill", "follower")
        path = tmp_path / "fleet.toml"
        path.write_text(
            f"[clusters.a-hangs]\nendpoints = '{silent}'\n"
            f"[clusters.b-refuses]\nendpoints = {json.dumps(sound.endpoints)}\n"
            f"cacert = '{authority(tmp_path).ca}'\n"
            + cluster_table("c-sound", sound)
            + cluster_table("d-degraded", degraded)
        )
        yield path


async def test_each_command_gives_every_cluster_its_own_result_and_the_worst_first(config):
    check, audit, upgrade = await asyncio.gather(
        run("check", "--config", config),
        run("audit", "--config", config, "--json"),
        run("upgrade", "--config", config, "--to", "3.6"),
    )

    lines = check.out.splitlines()
    names = [line.partition(":")[0] for line in lines]
    assert names == ["△ d-degraded", "▒ a-hangs", "▒ b-refuses", "✓ c-sound"], check.told
    assert "is down" in lines[0]
    assert "certificate" in lines[2]
    assert check.code == 1

    reports = {one["cluster_name"]: one for one in map(json.loads, audit.out.splitlines())}
    assert [name for name, one in reports.items() if one["complete"]] == ["c-sound"], audit.told
    assert len(reports) == 4
    assert reports["d-degraded"]["status"] == "fail"  # it has no TLS
    assert audit.code == 2

    verdicts = dict(line[2:].split(": ", 1) for line in upgrade.out.splitlines())
    assert [*verdicts] == ["a-hangs", "d-degraded", "c-sound", "b-refuses"], upgrade.told
    assert verdicts["d-degraded"].startswith("Not ready for etcd 3.6")
    assert verdicts["c-sound"].startswith("Ready for etcd 3.6")
    assert "is not trusted" in verdicts["b-refuses"]
    assert upgrade.code == 2


def with_users(kubeconfig, scripts):
    """Give the cluster one context for each of these exec plugins."""
    filed = json.loads(kubeconfig.read_text())
    filed["users"] = [
        {"name": name, "user": {"exec": {"command": "sh", "args": ["-c", script]}}}
        for name, script in scripts.items()
    ]
    filed["contexts"] = [{"name": n, "context": {"cluster": "c", "user": n}} for n in scripts]
    kubeconfig.write_text(json.dumps(filed))


def printing(token):
    return f"echo '{json.dumps({'status': {'token': token}})}'"


async def test_a_context_that_wants_a_login_or_is_refused_spoils_no_other(tmp_path):
    scripts = {"a-login": "read password", "b-refused": printing("wrong"), "c": printing(TOKEN)}
    master, terminal = pty.openpty()
    async with Lab.start(SPEC) as lab, kubernetes(tmp_path, lab) as (_, kubeconfig):
        with_users(kubeconfig, scripts)
        process = await asyncio.create_subprocess_exec(
            *("setsid", "--ctty", PROGRAM.with_name("kubectl-etcdscope"), "--all-contexts"),
            *("--json", "--for", "0"),
            stdin=terminal,
            stderr=terminal,
            stdout=PIPE,
            env=ENVIRONMENT | {"KUBECONFIG": str(kubeconfig)},
        )
        try:
            async with asyncio.timeout(HANG_S):
                printed, _ = await process.communicate()
        finally:
            await stop(process, gently=False)
            os.close(master)
            os.close(terminal)

    results = {one["cluster_name"]: one for one in map(json.loads, printed.splitlines())}
    assert "exec plugin sh failed" in results["a-login"]["summary"]
    assert results["b-refused"]["verdict"] == "unknown"
    assert [member["reachable"] for member in results["c"]["members"]] == [True] * 3
