"""A `check` that starts during a fault names the agent's cause, or says what it cannot know.

The agent does not run: its causes and their times come from the stored story of each scenario.
"""

import re
from collections.abc import Iterator
from functools import partial
from math import inf

import pytest
from tests.scenarios.story import SLACK_SECONDS, pinned
from tests.simulation.checking import check_at
from tests.simulation.scenario import SCENARIOS, Scenario, named, parse, read

from etcdscope.agent.wiring.initial_state import initial_state
from etcdscope.cli.commands.checking import print_verdict
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.inquiry import LOOK_SECONDS
from etcdscope.core.diagnose.tracks import NO_DETECTOR
from etcdscope.model.incident import Level, warnings_and_critical
from etcdscope.model.records import replace
from etcdscope.tools.check.short_check import KUBERNETES_NEED_SECONDS, NEED_SECONDS

# A check has not seen how these began, and may name the state that they leave.
LEFT_BEHIND = {
    "forced-single-voter": "node-without-member",
    "member-restarting": "member-down",
    "memory-exhausted": "member-down",
}
# In the scenarios that are named after these causes, the counters stop with the last event.
LASTING = {
    "disk-shared": "disk-shared-by-members",
    "errors-rising": "most-requests-fail-metrics-only",
}
# These faults are over when the agent reports them.
OVER = {"disk-stalls-between-polls"}
# These end less than a second after the report, which a deadline does not give so exactly.
STARTS_AT = {"disk-stalls-briefly": 12.5}
# Without a past, a slow link may be a planned distance.
ONLY_A_NOTE = {"link-slow"}
NEEDED = {
    cause: seconds
    for table in (NEED_SECONDS, KUBERNETES_NEED_SECONDS)
    for seconds, causes in table.items()
    for cause in causes
}


def last_page(scenario: Scenario) -> tuple[float, str] | None:
    """Return the agent's last cause about the cluster, and a moment just after its first report."""
    pages = [one for one in pinned(scenario.expected) if one.is_page]
    pages = [page for page in pages if not page.cause.startswith("monitor-")]
    of_last_cause = (page for page in pages if page.cause == pages[-1].cause)
    return next(((page.at - SLACK_SECONDS + 0.1, page.cause) for page in of_last_cause), None)


def faults() -> Iterator[tuple[str, str]]:
    """Yield scenario and cause. Through a Prometheus, `check` has that server's history."""
    for path in sorted(SCENARIOS.glob("*.txt")):
        scenario = read(path)
        if "scraped" not in scenario.settings and (page := last_page(scenario)):
            yield path.stem, page[1]


FAULTS = dict(faults())
# CI runs these, and `make test-live` the others.
SAMPLE = ("apiserver-", "etcd-", "kube", "node-", "leader-", "membership-", "liveness-", "slow-")
NIGHTLY = (pytest.mark.replay, pytest.mark.nightly)
CASES = [
    pytest.param(name, marks=pytest.mark.replay if name.startswith(SAMPLE) else NIGHTLY)
    for name in FAULTS
    if name not in OVER
]


def causes_of(checked) -> set[str]:
    return {incident.cause for incident in warnings_and_critical(checked.incidents)}


@pytest.mark.parametrize("name", CASES)
def test_a_check_names_the_cause_or_what_it_cannot_know(name):
    at, cause = last_page(scenario := named(name))

    checked = check_at(scenario, STARTS_AT.get(name, at))

    said = checked.verdict.sentence
    of_the_agent = {*re.findall(r"[\w-]+", " ".join(scenario.expected)), LEFT_BEHIND.get(cause)}
    assert causes_of(checked) <= of_the_agent, said
    hidden = {one for spot in checked.blind_spots for one in spot.hides}
    notes = {one.cause for one in checked.incidents} & ONLY_A_NOTE
    assert cause in causes_of(checked) | notes | hidden or checked.verdict.level is Level.UNKNOWN, (
        said
    )


@pytest.mark.replay
@pytest.mark.parametrize(
    "name", ["apiserver-decryption-failing", "disk-hung-follower", "wal-fsync-slow-leader"]
)
def test_a_check_that_sees_a_symptom_waits_for_its_cause(name):
    at, cause = last_page(scenario := named(name))

    assert causes_of(check_at(scenario, at)) == {cause}


@pytest.mark.replay
@pytest.mark.parametrize(
    ("name", "summary", "command"),
    [
        (
            "apiserver-cut-off",
            "API server cp-2 cannot reach its member at 10.0.0.2:2379, which is healthy",
            "kubectl --server https://10.0.0.2:6443 get --raw '/readyz?verbose'",
        ),
        ("kubelet-stopped", "although its API server is ready", "systemctl status kubelet"),
    ],
)
def test_a_check_separates_an_api_server_from_its_kubelet(name, summary, command):
    (incident,) = warnings_and_critical(check_at(named(name), 55.0).incidents)

    assert summary in incident.summary
    assert incident.runbook[0].run == command


@pytest.mark.replay
@pytest.mark.parametrize(("age", "causes"), [("20s", set()), ("200s", {"apiserver-unready"})])
def test_a_check_gives_the_api_server_of_a_new_node_time_to_start(age, causes):
    scenario = parse(f"""cluster m1 m2 m3 leader=m1 writes=50/s
        kubernetes
        0s  cp-4 joined ago={age}  cp-4 apiserver-stopped
        60s  end""")

    checked = check_at(scenario, 5.0)

    assert causes_of(checked) == causes
    assert checked.verdict.level is Level.WARNING
    (unready,) = (one for one in checked.incidents if one.cause == "apiserver-unready")
    assert unready.summary.startswith("API server cp-4 does not answer")


@pytest.mark.replay
def test_a_check_names_a_dead_etcd_before_the_api_server_that_died_with_it():
    checked = check_at(named("restarted-during-an-outage"), 35.0)

    assert causes_of(checked) == {"cluster-unreachable"}
    assert checked.verdict.sentence.startswith("No etcd member answers")


@pytest.mark.parametrize("observe", [None, 0.0, 8.0])
@pytest.mark.parametrize("event", ["all killed", "all host-lost", "all killed  all hidden"])
def test_a_check_leads_with_etcd_if_all_members_are_dead(event, observe):
    checked = check_at(cluster_with("kubernetes", f"1s {event}"), 20.0, observe=observe)

    assert causes_of(checked) == {"cluster-unreachable"}
    assert checked.verdict.sentence.startswith("No etcd member answers")


def test_a_check_looks_before_it_says_healthy():
    checked = check_at(named("kubernetes-healthy"), 5.0)

    assert checked.verdict.sentence.startswith("Healthy")
    assert LOOK_SECONDS <= checked.seconds < 5.5  # of the virtual clock


def cluster_with(*events):
    return parse("\n".join(("cluster m1 m2 m3 leader=m1 term=2 writes=50/s", *events, "900s end")))


@pytest.mark.parametrize(
    ("events", "subject"), [("m3 data=1", "member"), ("m2 data=1  m3 data=2", "cluster")]
)
def test_a_check_compares_the_present_data_of_a_small_database(events, subject):
    checked = check_at(cluster_with(f"1s {events}"), 5.0)

    assert [(i.cause, i.subject.kind) for i in checked.incidents] == [("data-diverged", subject)]
    assert checked.verdict.level is Level.CRITICAL


@pytest.mark.parametrize(("size", "is_compared"), [("120MiB", True), ("300MiB", False)])
def test_a_check_says_that_it_has_not_compared_a_large_database(size, is_compared):
    checked = check_at(cluster_with(f"0s all db={size} in_use={size}"), 5.0)

    assert (checked.verdict.data_agreed_at is not None) is is_compared
    assert ("only --for 30s compares" in checked.verdict.sentence) is not is_compared
    assert any("data-diverged" in one.hides for one in checked.blind_spots) is not is_compared
    assert checked.seconds < 5.5


def test_only_a_verbose_healthy_screen_says_that_a_check_has_no_history(capsys):
    checked = check_at(named("kubernetes-healthy"), 5.0)

    for verbose in (False, True):
        print_verdict(checked, (), json=False, verbose=verbose)
        assert ("blind spot" in capsys.readouterr().out) is verbose


@pytest.mark.parametrize(("writes", "is_idle"), [(0, True), (50, False)])
def test_a_check_says_that_it_cannot_time_the_disks_without_writes(writes, is_idle):
    scenario = parse(f"cluster m1 m2 m3 leader=m1 term=2 writes={writes}/s\n 30s end\n")

    sentence = check_at(scenario, 5.0).verdict.sentence

    assert sentence.endswith("so the disks were not timed.") is is_idle


@pytest.mark.parametrize(("restarted", "is_noted"), [("m2 m3 m1", True), ("m2 m3", False)])
def test_a_check_says_that_all_members_have_just_started(restarted, is_noted):
    turns = (
        f" {10 + 20 * turn}s {member} killed\n {13 + 20 * turn}s {member} started\n"
        for turn, member in enumerate(restarted.split())
    )
    scenario = parse(f"cluster m1 m2 m3 leader=m1 term=2 writes=50/s\n{''.join(turns)} 120s end\n")

    sentence = check_at(scenario, 90.0).verdict.sentence

    assert sentence.startswith("Healthy")
    assert ("they may be crashing in turn" in sentence) is is_noted


def test_a_check_names_a_member_that_has_just_started():
    sentence = check_at(cluster_with("10s m3 killed", "13s m3 started"), 20.0).verdict.sentence

    assert sentence.endswith("Tolerates 1 more failure. m3 started 12 s ago.")


def test_a_check_waits_for_the_verdict_on_requests_that_fail_in_part():
    assert causes_of(check_at(cluster_with("1s all fails=20%"), 5.0)) == {"errors-rising"}


@pytest.mark.replay
def test_a_check_waits_until_the_few_requests_of_a_quiet_cluster_have_failed():
    checked = check_at(named("requests-fail-in-a-quiet-cluster"), 40.0)

    assert causes_of(checked) == {"errors-rising"}


@pytest.mark.replay
@pytest.mark.parametrize(
    ("events", "says"),
    [
        (("6s all fails=30%", "15s all fails=0%"), "30 % of the writes failed for"),
        (("6s m2 killed", "9s m2 started"), "m2 served no request for 4 s."),
    ],
)
def test_a_check_during_which_requests_failed_does_not_say_healthy(events, says):
    verdict = check_at(cluster_with(*events), 5.0, observe=30.0, until=15.0).verdict

    assert verdict.sentence.startswith(f"Requests failed during this check. {says}")
    assert not verdict.proves_health


def test_a_single_poll_does_not_wait_and_says_what_it_has_not_examined():
    checked = check_at(named("kubernetes-healthy"), 5.0, observe=0.0)

    assert checked.verdict.level is Level.OK
    assert checked.verdict.sentence.startswith("No fault found in a single poll; slow disks,")
    assert checked.seconds < 1.0


def test_a_check_ends_sooner_when_it_is_sure_of_an_outage():
    at, _ = last_page(scenario := named("quorum-lost-by-kill"))

    checked = check_at(scenario, at + 5.0)

    assert checked.verdict.sentence.startswith("No member completes requests. Quorum lost")
    assert checked.seconds < 2.0


@pytest.mark.replay
@pytest.mark.parametrize(("undecided_for", "seconds"), [(7.0, 7.0), (inf, 9.0)])
def test_a_check_waits_for_any_undecided_detector_until_the_deadline(
    monkeypatch, undecided_for, seconds
):
    slow = replace(NO_DETECTOR, undecided=lambda inquiry: iter([inquiry.after(undecided_for)]))
    with_it = partial(initial_state, detectors=(*DETECTORS, slow))
    monkeypatch.setattr("etcdscope.agent.wiring.watching.initial_state", with_it)
    monkeypatch.setattr("etcdscope.tools.check.command.DEADLINE", 9.0)

    assert check_at(cluster_with(), 5.0).seconds == pytest.approx(seconds, abs=0.3)


def test_the_causes_that_need_a_history_exist():
    assert NEEDED.keys() <= {detector.id for detector in DETECTORS}


@pytest.mark.replay
@pytest.mark.nightly
@pytest.mark.parametrize("cause", [cause for cause, seconds in NEEDED.items() if seconds < inf])
def test_the_advised_time_is_enough(cause):
    scenario = named(
        LASTING.get(cause)
        or min(
            (name for name in FAULTS if FAULTS[name] == cause),
            key=lambda name: (not name.startswith(cause), len(name)),
        )
    )
    at, _ = last_page(scenario)

    assert cause in causes_of(check_at(scenario, at, observe=NEEDED[cause]))
