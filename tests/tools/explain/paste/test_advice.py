"""The commands of all entries and runbooks can work in every place, and keep the data."""

import re
from itertools import takewhile

import pytest
from tests.tools.explain.paste.advice import PLACES, advised, commands, lists

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import places, situations, steps
from etcdscope.core.reference import steps as shared_steps
from etcdscope.core.runbooks.advice import advise
from etcdscope.model.incident import Step
from etcdscope.tools.explain.answers import answer_text

IN_CONTAINERS = [name for name, place in places().items() if "$ alias " in place.etcdctl]
NOWHERE = {
    "the name of a chart is no program": r"bitnami/(?:kubectl|docker|crictl|oc|talosctl) ",
    "a snapshot comes from one member": r"[= ](?:ENDPOINTS|\{endpoints\}) [^;|&]*snapshot save",
    "--count-only needs -w fields": r"--count-only(?! -w fields)",
    "a defragmentation takes over 5 s": r"(?<!=5m )etcdctl (?![^;]*-timeout)[^;]*\bdefrag",
    "a failed defragmentation ends the loop": r"defrag; (?:sleep|done)",
    "a failed stop ends the command": r"(?:stop \S+|killall\.sh); (?:cp|mv|\w+ server) ",
    "a failed copy prevents the reset": r"cp -a [^;]*; \w+ server --cluster-reset",
    "the kubelet needs time to stop a pod": r"\.yaml /root/(?:;| &&) (?:cp|mv) ",
    "a second repair keeps the first copy": r"(?:mv|cp -a) \S+ \S+\.(?:old|kept|copy)(?:[ ;]|$)",
    "a restore names the peer URL": r"skip-hash-check=true(?!.*--initial-advertise-peer-urls)",
    "a loop uses its variable": r"for e in [^;]+; do (?!.*(?:--endpoints |ENDPOINTS=)\$e)",
    "etcdctl refuses a flag beside its variable": r"ETCDCTL_(ENDPOINTS|CACERT)=[^;|]*--(?i:\1)",
    "no step only sets up the shell": r"^alias |^export ETCDCTL_(?!API=3$)",
    "talosctl runs on the user's machine": r"(?:exec [^;]*|sudo |API=3 )talosctl",
    "talosctl has other flags": r"talosctl [^;|&]*(?:--endpoints|--command-timeout|--cluster|-w )",
    "only journalctl has these flags": r"(?:logs |\.log )[^;|]*(?:-S |-u )",
    "docker logs prints etcd's log to stderr": r"docker logs (?![^|]*2>&1)[^;]*\|",
}
NOT_THERE = {
    "openshift": r"member add |/etc/kubernetes/pki|mv \S+manifests/\*",
    "kops": r"member add ",
    "rke2": r"systemctl \w+ (?:--now )?k3s\b|\bk3s (?:server|etcd-snapshot)|/etc/kubernetes/man",
    "k3s": r"-C etcd|pidof etcd|/etc/kubernetes/man",
    "k0s": r"member add |/etc/kubernetes/man",
    "talos": r"(?:^|; |&& )(?:cp|mv|rm|cat|ls|ip|kill) |member add |DATA_DIR/|shutdown.",
}


def found(pattern: str, place: str) -> list[str]:
    return list(filter(re.compile(pattern).search, commands(place)))


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("place", PLACES)
def test_no_command_has_a_known_mistake(place: str) -> None:
    wrong = {rule: runs for rule, pattern in NOWHERE.items() if (runs := found(pattern, place))}

    assert wrong == {}


@pytest.mark.parametrize(("place", "pattern"), NOT_THERE.items(), ids=list(NOT_THERE))
def test_no_command_needs_what_the_place_does_not_have(place: str, pattern: str) -> None:
    assert found(pattern, place) == []


@pytest.mark.parametrize("place", [name for name, one in places().items() if one.commands])
def test_only_systemd_has_a_unit_for_etcd(place: str) -> None:
    assert found(r"systemctl \w+ (?:--now )?etcd\b|-u etcd\b", place) == []


@pytest.mark.parametrize("place", IN_CONTAINERS)
def test_a_snapshot_that_a_container_saves_can_be_found(place: str) -> None:
    program = places()[place].etcdctl.partition("alias etcdctl='")[2].split()[0]
    saves = re.compile(
        rf"(?:^|; do ){program} [^;]*?(?:HEALTHY_|healthy_|exec etcd ).*snapshot save "
    )
    steps = [one for one in advised(place) if saves.search(one.run)]

    assert steps
    assert [one for one in steps if "save /" not in one.run or "is written" not in one.say] == []


@pytest.mark.parametrize("place", IN_CONTAINERS)
def test_etcdctl_runs_in_a_container_where_the_host_has_none(place: str) -> None:
    on_host = (
        r"(?:^|[;&|] |\$\(|do )(?!ETCDCTL_API=2)(?:\w+=\S+ )*"
        r"etcdctl (?!snapshot (?:restore|status)|.*--cacert)"
    )

    assert found(on_host, place) == []


def test_on_rke2_etcd_is_stopped_before_its_files_are_touched() -> None:
    """The unit has KillMode=process: static pods outlive it."""
    assert found(r"systemctl stop rke2-server(?!; rke2 certificate)", "rke2") == []


def test_a_member_is_stopped_and_its_data_kept_before_it_joins_again() -> None:
    adding = {name: s[: s.index("@join-member")] for name, s in lists() if "@join-member" in s}

    assert [name for name, before in adding.items() if "@keep-data" not in before] == []


def test_a_member_that_may_still_be_listed_is_removed_before_it_is_added() -> None:
    """Otherwise etcd answers "Peer URLs already exists"."""
    assert {name for name, texts in lists() if "@rejoin-member" in texts} == {
        "k3s-removed-and-alone",
        "self-removed",
        "member-was-removed",
        "pod-no-longer-member",
        "removed-member-comes-back",
        "server-has-old-cluster",
        "talos-left-data-stays",
        "talos-left-half",
    }


def test_a_restore_of_one_member_says_that_it_makes_a_cluster_of_one() -> None:
    """Repeated on each member, it would make as many clusters."""
    alone = re.compile(r"snapshot restore .*--initial-cluster NAME=PEER_URL ")
    written = advised("")

    assert [s.say for s in written if alone.search(s.run) and "cluster of one" not in s.say] == []


def test_the_copy_is_made_before_its_database_is_restored() -> None:
    restoring = {n: s for n, s in lists() if {"@restore-file", "@restore-newest-data"} & {*s}}

    assert [name for name, steps in restoring.items() if "@data-keep-copy" not in steps] == []


@pytest.mark.parametrize("place", places())
def test_etcdctl_with_its_own_certificates_gets_no_set_up(place: str) -> None:
    step = Step("Ask.", "etcdctl --cacert CA --cert CERT --key KEY endpoint health")

    assert advise([step], place) == (step,)


def test_the_advice_for_an_unknown_trouble_has_no_blanks() -> None:
    page = answer_text("Error: frobnicating etcd failed after a change in /etc/kubernetes/pki\n")

    assert page
    assert "etcd-HEALTHY_NODE" in page.runbook[0].run


@pytest.mark.parametrize(
    ("command", "tool"), [("check v2store", "etcdutl"), ("ETCDCTL_API=2", "etcdctl")]
)
def test_a_command_that_36_no_longer_has_names_the_tool_of_35(command: str, tool: str) -> None:
    every = {one for _, texts in lists() for one in steps(texts)}
    named = re.compile(rf"{tool} 3\.5(?!\.\d+ or later)")

    assert [one.say for one in every if command in one.run and not named.search(one.say)] == []


def test_steps_that_rke2_shares_with_k3s_do_not_say_k3s() -> None:
    only_k3s = re.compile("sqlite|kine|without-etcd")  # RKE2 always starts with etcd
    shared = (one for name, one in situations().items() if not only_k3s.search(name))
    every = advise(steps(text for one in shared for text in one.steps), "rke2")

    assert [
        one.say for one in every if "rke2" in one.run and "k3s" in one.say and "RKE2" not in one.say
    ] == []


def test_a_volume_is_retained_before_its_claim_is_deleted() -> None:
    """A snapshot of the others is no backup: they may be a new, empty cluster."""
    assert "Retain" in places()["bitnami"].procedures["set-aside"][0].run
    assert "have your keys" in " ".join(situations()["pod-no-longer-member"].steps[:-1])


@pytest.mark.parametrize("place", ["bitnami", "statefulset", "kops"])
def test_where_all_members_share_their_flags_none_is_forced_to_be_alone(place: str) -> None:
    said = " ".join(one.say for one in advise(steps(["@recover-quorum"]), place))

    assert re.search(r"Never (?:put --force-new-cluster|set ETCD_FORCE_NEW_CLUSTER)", said)


@pytest.mark.parametrize("crash", ["walpb: crc mismatch", "page 1938 already freed"])
def test_a_member_that_lists_only_itself_is_not_restored_without_a_check(crash: str) -> None:
    """The first node of kubeadm does so for ever, however many have joined."""
    started = '{"level":"info","msg":"Running: ","args":["--initial-cluster=a=https://a:2380"]}'

    page = answer_text(f"{started}\npanic: {crash}\n")

    assert page
    runs = [one.run for one in page.runbook]
    restore = next(at for at, run in enumerate(runs) if "snapshot restore" in run)
    assert f"etcdscope explain {page.name}" in runs[:restore]
    assert not any("member remove" in run for run in runs)


def test_a_snapshot_is_saved_before_a_member_is_replaced() -> None:
    """On Talos and in a chart, to add a member again erases its disk."""
    destroys = ("@join-member", "@replace-diverged")
    removing = {(n, one): s[: s.index(one)] for n, s in lists() for one in destroys if one in s}
    saves = re.compile("@save-")

    assert [name for name, before in removing.items() if not saves.search(" ".join(before))] == []


def test_a_snapshot_is_saved_before_history_or_a_voter_goes() -> None:
    destroys = re.compile(r"etcdctl .*\b(?:compact|member remove) ")
    without_data = re.compile(r"(?i)learner|NEW_MEMBER|unstarted|never[ -](?:start|ran|run)")

    def is_rash(runbook: tuple[Step, ...]) -> bool:
        said = (f"{one.say} $ {one.run}" for one in advise(runbook))
        before = takewhile(lambda one: not re.search("snapshot|backup", one), said)
        return any(destroys.search(one) and not without_data.search(one) for one in before)

    assert [name for name, texts in lists() if is_rash(shared_steps(texts))] == []
    assert [
        one.id for one in DETECTORS if is_rash(one.runbook) and not without_data.search(one.id)
    ] == []


def test_every_page_that_a_step_refers_to_exists() -> None:
    written = " ".join(text for _, texts in lists() for text in texts)
    names = set(re.findall(r"etcdscope explain ([a-z]+(?:-[a-z]+)+)", written))

    assert len(names) > 10
    assert [name for name in names if not answer_text(name)] == []


def test_what_etcdctl_says_of_a_member_that_is_down_is_piped_too() -> None:
    """It names that member only on standard error: the rest of its output looks healthy."""
    piped = re.compile(r"etcdctl [^|;$]*\| etcdscope explain")
    runs = [run for _, texts in lists() for text in texts for run in piped.findall(text)]

    assert runs
    assert [run for run in runs if "2>&1" not in run] == []


@pytest.mark.parametrize("place", ["k3s", "rke2", "k0s", "talos"])
def test_nobody_is_told_to_pass_flags_that_the_distribution_computes(place: str) -> None:
    page = answer_text("member-unstarted", place)

    assert page
    (said,) = (one.say for one in page.runbook if "--initial-cluster" in one.say)
    assert "set none" in said
    assert not re.search("etcd-arg|extraArgs", said)


def test_the_database_file_is_compared_before_an_older_snapshot_is_restored() -> None:
    """The shared step restore-newest-data does that."""
    assert [name for name, texts in lists() if {"@restore", "@restore-file"} <= {*texts}] == []


def test_nine_of_ten_uncertain_answers_say_what_else_it_may_be() -> None:
    unsure = [one for one in situations().values() if one.sure != "certain" and one.rank >= 20]

    assert sum(bool(one.instead) for one in unsure) >= 0.9 * len(unsure)


@pytest.mark.parametrize("end", ["", "\n"], ids=["as words", "as a line"])
def test_an_error_names_its_look_alike(end: str) -> None:
    page = answer_text("etcdserver: request is too large" + end)

    assert page
    assert "a lower limit on one member" in page.instead


def test_the_snapshot_of_a_deleted_database_is_followed_by_a_way_out() -> None:
    """With etcd 3.5.16, it never ends."""
    page = answer_text("accidentally deleted /var/lib/etcd")

    assert page
    saves = next(at for at, step in enumerate(page.runbook) if "snapshot save" in step.run)
    assert "Ctrl-C" in page.runbook[saves + 1].say
    assert "(deleted)" in page.runbook[saves + 1].run
