"""Each etcdctl command of an incident runs on its own, in whichever shell it is pasted."""

import os
import pty
import re
import select
import shlex
import subprocess
import sys

import pytest
from tests.core.runbooks.simulation import cluster_of, member
from tests.deadline import HANG_S

from etcdscope.agent.wiring.connection import credentials_of
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import places
from etcdscope.core.runbooks.connection import ClientIdentity, UsedConnection
from etcdscope.core.runbooks.etcdctl import self_contained
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.core.runbooks.render import render
from etcdscope.model.cluster import Alarm
from etcdscope.model.incident import Step
from etcdscope.model.plan import Compact, Defragment, Disarm, Manual, MemberFacts, MoveLeader, Plan
from etcdscope.model.records import replace
from etcdscope.runtime.threads import in_thread
from etcdscope_lab.access import security_of
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

TLS = ClientIdentity(cacert="/my ca")
CLUSTER = cluster_of(
    *(member(number, node=f"n{number}") for number in (1, 2, 3)), alarms=(Alarm("NOSPACE", "a1"),)
)


def printed(command, credentials, endpoints="a,b"):
    (step,) = self_contained([Step("Run it.", command)], "", endpoints, credentials)
    return step.run


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        (
            "etcdctl alarm list",
            "ETCDCTL_ENDPOINTS=a,b ETCDCTL_CACERT='/my ca' etcdctl alarm list",
        ),
        (
            "etcdctl --endpoints a --command-timeout=5m defrag",
            "ETCDCTL_ENDPOINTS=a ETCDCTL_CACERT='/my ca' ETCDCTL_COMMAND_TIMEOUT=5m etcdctl defrag",
        ),
        (
            "etcdctl --endpoints a get x; etcdctl --endpoints a get y",
            "(export ETCDCTL_ENDPOINTS=a ETCDCTL_CACERT='/my ca'; etcdctl get x; etcdctl get y)",
        ),
        (
            "for e in a b; do etcdctl --endpoints $e role list; done",
            "for e in a b; do ETCDCTL_ENDPOINTS=$e ETCDCTL_CACERT='/my ca' etcdctl role list; done",
        ),
        ("etcdctl snapshot restore a.db", "etcdctl snapshot restore a.db"),
    ],
)
def test_a_command_sets_the_variables_itself(written, expected):
    assert printed(written, TLS) == expected


@pytest.mark.parametrize("platform", ["", *places()])
def test_no_step_only_sets_up_the_shell_and_no_flag_can_meet_its_variable(platform):
    flag = re.compile(r"(?<!-- )(?<!exec etcd )(?<!CONTAINER )(?<!ENDPOINTS )etcdctl --[ec]")
    connection = UsedConnection(credentials=TLS, endpoints="a")
    runs = [
        step.run
        for cause in DETECTORS
        for written in (cause.runbook, *cause.runbook_variants.values())
        for step in cause_runbook(
            platform, CLUSTER, written, {"member_id": "a1"}, connection=connection
        )
    ]

    assert [run for run in runs if run.startswith(("alias ", "export ETCDCTL_"))] == []
    assert [run for run in runs if flag.search(run)] == []


@pytest.mark.parametrize(
    ("platform", "begins"),
    [
        ("kubeadm", "kubectl -n kube-system exec etcd-n1 -- etcdctl --cacert /etc/kubernetes/pki/"),
        ("k3s", "ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 ETCDCTL_API=3 ETCDCTL_CACERT=/var/lib/"),
    ],
)
def test_a_command_includes_the_set_up_of_its_platform(platform, begins):
    (step,) = render(Plan((Compact(5),)), CLUSTER, platform)

    assert step.run.startswith(begins)
    assert step.run.endswith(" compact --physical 5")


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
