"""An upgrade needs a backup of this very cluster, and commands that work where etcd runs."""

from pathlib import Path
from typing import Any

import pytest
from tests.diagnose.upgrade.facts import BACKUP, M1, READY, started
from tests.surfaces import states

from etcdscope.app.upgrading import with_backup_read, with_deployment
from etcdscope.diagnose.upgrade.judge import evaluate_upgrade
from etcdscope.model.commands.upgrade import StartOptions, StoredMembers
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.incident import Level, Step
from etcdscope.model.records import replace


@pytest.mark.parametrize(("member", "level"), [(M1, Level.OK), ("abc", Level.CRITICAL)])
def test_the_backup_of_another_cluster_is_a_blocker(member: str, level: Level) -> None:
    facts = with_backup_read(READY, lambda path: StoredMembers(str(path), {member: False}))

    assert evaluate_upgrade(facts).level is level


def test_a_suspect_backup_is_a_blocker() -> None:
    facts = replace(READY, backup=replace(BACKUP, suspect="the revision went backwards"))

    assert evaluate_upgrade(facts).level is Level.CRITICAL


def test_a_packed_backup_still_counts(tmp_path: Path) -> None:
    (packed := tmp_path / "etcd.zip").write_bytes(b"PK" * 9000)
    facts = replace(READY, backup=replace(BACKUP, path=str(packed)))

    read = with_backup_read(facts)

    assert read.backup == facts.backup
    assert "may be from another cluster" in read.unread[0]


# A word of the command line, and some words of the steps that install a release there.
PLACES = {
    "/usr/bin/etcd": "systemctl start etcd",
    "/usr/local/bin/k3s": "systemctl restart k3s",
    "/var/lib/rancher/rke2/server/db/etcd/config": "systemctl restart rke2-server",
    "/var/lib/k0s/bin/etcd": "release of k0s",
    "/system/secrets/etcd/server.crt": "talosctl -n NODE reboot",
    "/etc/kubernetes/static-pod-certs/secrets": "oc adm upgrade",
    "/opt/bitnami/etcd/bin/etcd": "--version INSTALLED_VERSION",
    "/snap/microk8s/8148/etcd": "snap refresh microk8s",
    "/etc/kubernetes/pki/etcd/server.crt": "crictl pull registry.k8s.io/etcd:3.6.14-0",
}


def upgrade_by(word: str) -> str:
    report = evaluate_upgrade(with_deployment(replace(READY, options=started({}, program=word))))
    return "\n".join(f"{step.say} $ {step.run}" for step in report.steps)


@pytest.mark.parametrize(("word", "wanted"), PLACES.items())
def test_a_release_is_installed_as_the_place_does_it(word: str, wanted: str) -> None:
    steps = upgrade_by(word)

    assert wanted in steps
    assert ("systemctl stop etcd" in steps) == (word == "/usr/bin/etcd")
    assert "{" not in steps


def test_etcdctl_gets_its_certificates_and_the_snapshot_can_be_found() -> None:
    steps = upgrade_by("/etc/kubernetes/pki/etcd/server.crt")

    assert "alias etcdctl=" in steps.splitlines()[0]
    assert "snapshot save /var/lib/etcd/before-" in steps


@pytest.mark.parametrize("word", ["/opt/bitnami/etcd", "/etc/kubernetes/static-pod-certs"])
def test_a_place_that_replaces_all_members_gets_no_order_of_members(word: str) -> None:
    assert "m1, then" not in upgrade_by(word)


def test_the_runbook_of_an_incident_is_not_fitted_twice() -> None:
    runbook = (Step("Ask.", "etcdctl alarm list"),)
    full = replace(
        states.incident("quota-near", CLUSTER, Severity.WARNING, "Full"), runbook=runbook
    )

    (check,) = evaluate_upgrade(
        with_deployment(replace(READY, incidents=(full,)), "kubeadm")
    ).checks

    assert check.steps == runbook


@pytest.mark.parametrize(
    ("how", "port", "wanted"),
    [
        ({"in_docker": True}, 2379, "docker pull"),
        ({"in_docker": True, "program": "/opt/bitnami/etcd/bin/etcd"}, 2379, "docker pull"),
        ({"in_docker": True, "program": "/bin/k3s"}, 2379, "release of k3s"),
        ({"variables": {"data-dir": "/rootfs/mnt/master-vol-1/data/a"}}, 2379, "kops edit"),
        ({"program": "/opt/etcd-v3.5.33/etcd"}, 4001, "kops edit"),
        ({"program": "/opt/etcd-v3.5.33/etcd"}, 2379, "systemctl start etcd"),
    ],
)
def test_docker_and_kops_are_places(how: dict[str, Any], port: int, wanted: str) -> None:
    members = tuple(replace(m, endpoint=f"https://{m.name}:{port}") for m in READY.verdict.members)
    options = {member.id: StartOptions({}, **how) for member in members}
    facts = replace(READY, verdict=replace(READY.verdict, members=members), options=options)

    assert wanted in " ".join(
        f"{s.say} {s.run}" for s in evaluate_upgrade(with_deployment(facts)).steps
    )
