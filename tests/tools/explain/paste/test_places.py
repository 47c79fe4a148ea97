"""Most texts do not show how etcd runs: then the user says it, or the host, or the answer asks."""

import re
from itertools import dropwhile
from pathlib import Path

import pytest
from tests.tools.explain.paste.test_cases import answer, steps

from etcdscope.cli import MISUSED, main
from etcdscope.core.reference import places
from etcdscope.core.reference import steps as written
from etcdscope.core.runbooks.advice import advise
from etcdscope.model.knowledge.place import PLATFORM_BY_PATH
from etcdscope.tools.explain.answers import answer_text
from etcdscope.tools.explain.paste.platform import detect_platform
from etcdscope.tools.explain.paste.reading.evidence import PastedText
from etcdscope.tools.explain.placing import place_of_host

DAMAGED = '{"level":"fatal","msg":"discovery failed","error":"walpb: crc mismatch"}'


def test_commands_for_an_unknown_place_say_what_they_assume(
    capsys: pytest.CaptureFixture[str],
) -> None:
    main(["explain", DAMAGED])

    first = capsys.readouterr().out.partition("what to do\n")[2].splitlines()[0]
    assert all(words in first for words in ("systemd", "ETCDCTL_CACERT", "--runs-in kubeadm"))


@pytest.mark.parametrize(
    "text",
    [
        DAMAGED,
        f"> {DAMAGED}",
        f"Mar  1 10:00:00 m1 etcd[7]: {DAMAGED}",
        "wal-damaged",
        "failed to find [SNAPSHOT-INDEX].snap.db",
        "how do I restore a backup?",
    ],
)
def test_the_flag_decides_for_any_text(text: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["explain", "--verbose", "--runs-in", "RKE2", text]) == 0

    printed = capsys.readouterr().out
    assert "rke2 server --cluster-reset" in printed
    assert "systemctl stop etcd" not in printed


@pytest.mark.parametrize("place", places())
def test_the_page_takes_the_flag_within_its_text(place: str) -> None:
    found = answer_text(f"{DAMAGED}\n--runs-in {place}")

    assert found
    assert found.facts["Runs in"] == places()[place].means


def test_an_unknown_place_is_refused_with_the_known_ones(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main(["explain", "--runs-in=cloud", DAMAGED]) == MISUSED
    assert "kubeadm" in capsys.readouterr().err


def test_the_host_counts_only_where_the_text_shows_no_place(tmp_path: Path) -> None:
    assert not place_of_host(tmp_path)
    (tmp_path / "var/lib/rancher/k3s/server/tls/etcd").mkdir(parents=True)

    bare, of_a_pod = (
        answer_text(prompt + DAMAGED, host=tmp_path)
        for prompt in ("", "$ kubectl -n kube-system logs --tail 1 etcd-cp-1\n")
    )

    assert bare
    assert of_a_pod
    assert "systemctl stop k3s" in steps(bare)
    assert "on this host" in bare.facts["Runs in"]
    assert "/etc/kubernetes/manifests/etcd.yaml" in steps(of_a_pod)


@pytest.mark.parametrize(
    ("place", "line", "command"),
    [
        ("k3s", "opened /ssd/k/server/db/etcd/member", "mv /ssd/k/server/db/etcd "),
        ("rke2", "opened /opt/r/server/db/etcd", "server --data-dir /opt/r --cluster-reset"),
        ("kubeadm", "data dir = /var/lib/etcd-restored", "mv /var/lib/etcd-restored/member "),
        ("kubeadm", "data dir = /a;reboot", "mv /var/lib/etcd/member "),
    ],
)
def test_commands_name_the_directory_of_the_log(place: str, line: str, command: str) -> None:
    found = answer_text(f"{line}\n{DAMAGED}\n--runs-in {place}")

    assert found
    assert command in steps(found)


def test_a_step_that_leads_to_further_steps_keeps_the_place() -> None:
    found = answer("k3s[812]: wal: crc mismatch")
    leads = next(one.run for one in found.runbook if "explain no-quorum" in one.run)

    further = answer(leads.removeprefix("etcdscope explain "))

    assert "k3s server --cluster-reset" in steps(further)
    assert "--force-new-cluster" not in steps(further)


@pytest.mark.parametrize("place", list(places()))
def test_the_alarm_is_disarmed_before_a_member_joins_again(place: str) -> None:
    """Under CORRUPT no member is healthy, and Bitnami's script then restores its last backup."""
    runbook = answer(f"members-differ --runs-in {place}").runbook
    joins = advise(written(["@join-member"]), place)

    before = list(dropwhile(lambda one: not one.run.endswith("alarm disarm"), runbook[::-1]))

    assert re.search("member remove|remove-member", before[1].run)
    assert joins[-1].run in [one.run for one in runbook[len(before) :]]


@pytest.mark.parametrize("place", ["k3s", "rke2", "k0s", "talos", "openshift", "bitnami", "kops"])
def test_nobody_adds_a_member_by_hand_where_the_installer_does(place: str) -> None:
    found = answer(f"initial-cluster-unequal --runs-in {place}")

    assert "Run no `member add`" in steps(found)
    assert "ETCD_INITIAL_CLUSTER" not in steps(found)


@pytest.mark.parametrize("place", ["systemd", "microk8s"])
def test_no_restart_is_advised_with_the_step_that_empties_a_member(place: str) -> None:
    runbook = answer(f"wal-damaged --runs-in {place}").runbook

    empties = next(one for one in runbook if "member.old" in one.run)

    assert "restart" not in empties.say


@pytest.mark.parametrize(
    ("line", "of_k0s"),
    [
        ("WARN[2026-03-01 10:00:00] exit status 1        component=etcd", True),
        ('time="2026-03-01 10:00:00" level=warning msg="exit status 1" component=etcd', True),
        ("Labels:               component=etcd", False),
    ],
)
def test_a_field_of_k0s_is_told_from_the_label_of_a_pod(line: str, of_k0s: bool) -> None:
    assert (detect_platform(PastedText.of(line))[0] == "k0s") is of_k0s


def test_the_runbook_of_a_cause_fits_the_place_that_is_asked_for() -> None:
    assert "talosctl" in steps(answer("quota-exhausted --runs-in talos"))


@pytest.mark.parametrize("other", ["dockerd[9]: Daemon has started", "kubelet[9]: Started kubelet"])
def test_other_programs_in_the_journal_do_not_decide_how_etcd_runs(other: str) -> None:
    journal = f"Mar  1 10:00:00 m1 {other}\nMar  1 10:00:00 m1 etcd[7]: {DAMAGED}\n"

    assert detect_platform(PastedText.of(journal)) == ("systemd", False)


@pytest.mark.parametrize(("path", "platform"), PLATFORM_BY_PATH.items())
def test_a_path_means_the_same_platform_as_in_a_running_cluster(path: str, platform: str) -> None:
    assert detect_platform(PastedText.of(f"ETCD_DATA_DIR={path}data")) == (platform, False)
