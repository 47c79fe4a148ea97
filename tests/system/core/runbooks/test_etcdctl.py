import os
import pty
import select
import shlex
import subprocess
import sys

import pytest
from tests.core.runbooks.simulation import cluster_of
from tests.deadline import HANG_S

from etcdscope.agent.wiring.connection import credentials_of
from etcdscope.core.runbooks.connection import UsedConnection
from etcdscope.core.runbooks.render import render
from etcdscope.model.plan import Defragment, Disarm, Manual, MemberFacts, MoveLeader, Plan
from etcdscope.model.records import replace
from etcdscope.runtime.threads import in_thread
from etcdscope_lab.access import security_of
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find


def paste(command, version, environment, password):
    """Run a command on a terminal, and type the password whenever a prompt asks for it."""
    etcdctl = f'etcdctl() {{ {shlex.join(find("etcdctl", version).argv)} "$@"; }}'
    etcdscope = f'etcdscope() {{ {shlex.quote(sys.executable)} -m etcdscope "$@"; }}'
    ours, theirs = pty.openpty()
    with subprocess.Popen(
        ("bash", "-c", f"{etcdctl}\n{etcdscope}\n{command}"),
        stdin=theirs,
        stdout=theirs,
        stderr=theirs,
        env={"PATH": os.environ["PATH"], **environment},
        start_new_session=True,
    ) as shell:
        os.close(theirs)
        output, prompts = b"", 0
        try:
            while select.select([ours], [], [], HANG_S)[0]:
                output += os.read(ours, 4096)
                if output.count(b"Password: ") > prompts:
                    prompts += 1
                    os.write(ours, f"{password}\n".encode())
            shell.kill()
        except OSError:  # the last program has closed the terminal
            pass
        finally:
            os.close(ours)
    assert shell.returncode == 0, f"{command}\n{output.decode()}"
    return prompts


@pytest.mark.etcd
@pytest.mark.parametrize("version", ["3.4", "3.5"])
async def test_the_commands_run_in_every_shell(version, tmp_path):
    spec = LabSpec(version=version, members=1, network="loopback", tls=True, auth=True)
    async with Lab.start(spec) as lab:
        (url,), password = lab.endpoints, lab.password
        only = MemberFacts(id=lab.members[0].member_id, endpoint=url, up=True)
        cluster = cluster_of(only, leader_id=only.id)
        actions = (Defragment(only), Disarm(), MoveLeader(only, only))
        plan = Plan((*actions, Manual("List them.", "etcdctl member list | grep started")))
        (file := tmp_path / "pass word").write_text(f"{password}\n")
        typed = credentials_of(security_of(lab), {})
        exported = {f"ETCDCTL_{name}": "/nonexistent" for name in ("CACERT", "CERT", "KEY")} | {
            "ETCDCTL_ENDPOINTS": url,
            "ETCDCTL_COMMAND_TIMEOUT": "1m",
        }
        shells = [
            (typed, {}, 1),
            (typed, exported | {"ETCDCTL_USER": f"root:{password}"}, 0),
            (typed, exported | {"ETCDCTL_USER": "root", "ETCDCTL_PASSWORD": password}, 0),
            (replace(typed, password_file=str(file)), {}, 0),
            (replace(typed, password_file=str(file)), {"ETCDCTL_USER": f"root:{password}"}, 0),
        ]

        for credentials, environment, prompts in shells:
            connection = UsedConnection(credentials=credentials, endpoints=url)
            for command in (step.run for step in render(plan, cluster, "", connection)):
                assert password not in command
                asked = await in_thread(lambda: paste(command, version, environment, password))  # noqa: B023
                assert asked == prompts, command

        check = UsedConnection(credentials=typed).repeated_in(f"etcdscope check --endpoints {url}")
        await in_thread(lambda: paste(f"{check} --for 0", version, shells[1][1], password))
