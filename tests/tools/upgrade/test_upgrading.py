"""An upgrade needs a backup of this very cluster, and commands that work where etcd runs."""

from pathlib import Path

import pytest
from tests.output import states
from tests.tools.upgrade.checks.facts import BACKUP, M1, READY, started

from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.incident import Level, Step
from etcdscope.model.knowledge.place import platform_from_command
from etcdscope.model.records import replace
from etcdscope.model.values.start import StoredMembers
from etcdscope.tools.upgrade.checks.judge import evaluate_upgrade
from etcdscope.tools.upgrade.command import with_backup_read, with_deployment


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
    "/etc/kubernetes/pki/etcd/server.crt": "crictl pull registry.k8s.io/etcd:3.6.18-0",
}


def upgrade_by(word: str) -> str:
    facts = replace(READY, options=started({}, program=word))
    report = evaluate_upgrade(with_deployment(facts, platform_from_command([word])))
    return "\n".join(f"{step.say} $ {step.run}" for step in report.steps)


@pytest.mark.parametrize(("word", "wanted"), PLACES.items())
def test_a_release_is_installed_as_the_place_does_it(word: str, wanted: str) -> None:
    steps = upgrade_by(word)

    assert wanted in steps
    assert ("systemctl stop etcd" in steps) == (word == "/usr/bin/etcd")
    assert "{" not in steps


def test_etcdctl_gets_its_certificates_and_the_snapshot_can_be_found() -> None:
    steps = upgrade_by("/etc/kubernetes/pki/etcd/server.crt")

    assert "-- etcdctl --cacert /etc/kubernetes/pki/etcd/ca.crt" in steps.splitlines()[0]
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


@pytest.mark.parametrize(("platform", "wanted"), [("docker", "docker pull"), ("kops", "kops edit")])
def test_docker_and_kops_are_places(platform: str, wanted: str) -> None:
    steps = evaluate_upgrade(with_deployment(READY, platform)).steps

    assert wanted in " ".join(f"{step.say} {step.run}" for step in steps)
