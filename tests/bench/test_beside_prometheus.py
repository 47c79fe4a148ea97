"""Both monitors are judged by one rule, from the text that a person gets."""

import pytest
from bench.beside_prometheus import results
from bench.beside_prometheus.judge import judge, why_invalid
from bench.beside_prometheus.messages import Message, from_alertmanager, from_etcdscope
from bench.beside_prometheus.report import outcomes, report, transcript
from bench.beside_prometheus.results import Delivery, Run, Trial
from bench.beside_prometheus.rows import ROWS
from bench.beside_prometheus.run import Site
from bench.beside_prometheus.state import State

from etcdscope.model.records import replace

ROW = {row.id: row for row in ROWS}
M1, M2 = ("m1", "198.18.0.1", "a1b2"), ("m2", "198.18.0.2", "c3d4")
WHOLE = State(90.0, answering=3, with_leader=3)
ONE_GONE = State(1400.0, answering=2, with_leader=2)
KILLED = Trial("killed", "c01", 100.0, 1400.0, faulty=[M1], states=[WHOLE, ONE_GONE])
BOTH = ("kube-controller-manager", "kube-scheduler")
LED = replace(WHOLE, leading=BOTH)
REPLACED = replace(LED, lost_lease=BOTH)
STALLED = Trial("controllers", "c02", 100.0, 580.0, states=[LED, REPLACED])
EXITED = "The scheduler and the controller manager lost their leadership, and were replaced."


def chat(at, title, cluster="c01", color="warning", summary=""):
    details = {"color": color, "text": f"{summary}Impact: None.\nFirst step: Check the disk of m2."}
    text = f"*[etcd cluster at 198.18.0.1] {title}*"
    return Delivery(at, f"chat/{cluster}", {"text": text, "attachments": [details]})


def alert(description, cluster="c01", status="firing", **labels):
    labels = {"job": f"etcd-{cluster}", **labels}
    return {"status": status, "labels": labels, "annotations": {"description": description}}


def notification(at, *alerts):
    return Delivery(at, "alertmanager", {"alerts": list(alerts)})


def keep_run(folder, trials, deliveries):
    run = Run(tuple(trial.row for trial in trials), 240, 1320, 250, {"etcd": "3.5.30"})
    results.write(folder / results.RUN, run)
    for trial in trials:
        results.write(folder / trial.row / results.TRIAL, trial)
    for delivery in deliveries:
        results.append(folder / results.DELIVERIES, delivery)


@pytest.mark.parametrize(
    ("messages", "first", "cause", "member"),
    [
        pytest.param([], None, None, False, id="silence"),
        pytest.param([(160, "m1 is down")], 60, 60, True, id="all in one message"),
        pytest.param([(160, "Members are DOWN")], 60, 60, False, id="no member"),
        pytest.param([(160, "m2 is down")], 60, 60, False, id="another member"),
        pytest.param([(160, "198.18.0.1:2379 is slow")], 60, None, True, id="by address"),
        pytest.param([(160, "To=a1b2")], 60, None, True, id="by id"),
        pytest.param([(160, "198.18.0.12 and m10")], 60, None, False, id="longer names"),
        pytest.param([(160, "a shutdown")], 60, None, False, id="a part of a word"),
        pytest.param([(700, "down"), (160, "m1 lags")], 60, 600, True, id="the cause comes later"),
        pytest.param([(94, "m1 is down")], None, None, False, id="before the fault"),
        pytest.param([(1401, "m1 is down")], None, None, False, id="after the window"),
        pytest.param([(160, "", "m1 was down")], None, None, False, id="only an end"),
    ],
)
def test_a_fault_is_judged_by_time_cause_and_member(messages, first, cause, member):
    verdict = judge(ROW["killed"], KILLED, [Message(*message) for message in messages])

    assert (verdict.first_seconds, verdict.cause_seconds, verdict.member) == (first, cause, member)


@pytest.mark.parametrize(
    ("faulty", "text", "member"),
    [([M1, M2], "m1", False), ([M1, M2], "m1 and m2", True), ([], "m1", None)],
)
def test_each_member_at_fault_must_be_mentioned(faulty, text, member):
    trial = replace(KILLED, faulty=faulty)

    assert judge(ROW["quorum-lost"], trial, [Message(110, text)]).member is member


@pytest.mark.parametrize(
    ("row", "text", "is_named"),
    [
        ("slow-disk", "99th percentile fsync durations are 0.5s", True),
        ("slow-disk", "Writes are slow: leader m1 waits 300 ms for its WAL disk", True),
        ("slow-disk", "etcd grpc requests are slow", False),
        ("slow-disk", "running out of disk space", False),
        ("neighbour", "log-shipper.service is keeping the disk of member m1 busy", True),
        ("neighbour", "etcd grpc requests are slow", False),
        ("controllers", "The disks of all members hang", True),
        ("controllers", "Kubernetes cannot save changes", False),
        ("controllers", "less than 50% of the actual allocated storage", False),
        ("slow-network", "etcd cluster member communication is slow", True),
        ("slow-network", "Link between m1 and m2 is slow", True),
        ("slow-network", "Requests through m2 are slow", False),
        ("quorum-lost", "insufficient members (1)", True),
        ("quorum-lost", "Quorum lost: 2 of 3 members are unreachable", True),
        ("quorum-lost", "member m3 has no leader", False),
        ("quota-full", "etcd cluster database is running full", True),
        ("quota-full", "high number of failed grpc requests", False),
    ],
)
def test_a_symptom_is_not_the_cause(row, text, is_named):
    verdict = judge(ROW[row], KILLED, [Message(160, text)])

    assert (verdict.cause_seconds is not None) is is_named


@pytest.mark.parametrize(
    ("row", "message", "is_said"),
    [
        ("neighbour", (160, "log-shipper.service is keeping the disk busy"), True),
        ("neighbour", (160, "Another process is keeping the disk busy"), False),
        ("neighbour", (160, "indexer.service is keeping the disk busy"), False),
        ("neighbour", (94, "log-shipper.service is keeping the disk busy"), False),
        ("controllers", (160, "", EXITED), True),
        ("controllers", (160, "A disk hangs", f"Impact: {EXITED}"), True),
        ("controllers", (160, "kube-scheduler has exited"), True),
        ("controllers", (160, "A disk hangs", "Impact: The controllers may have exited."), False),
        ("controllers", (160, "The scheduler can lose its leadership"), False),
        ("controllers", (160, "m1 lost its leadership"), False),
        ("controllers", (581, "", EXITED), False),
        ("killed", (160, "", EXITED), False),
    ],
)
def test_a_detail_counts_if_a_message_in_the_window_states_it_as_a_fact(row, message, is_said):
    verdict = judge(ROW[row], STALLED, [Message(*message)])

    assert (verdict.with_detail is not None) is is_said


@pytest.mark.parametrize(
    ("states", "is_proved"),
    [
        pytest.param([LED, REPLACED, REPLACED], True, id="both exited"),
        pytest.param([LED, LED], False, id="they outlasted the stall"),
        pytest.param([LED, replace(LED, lost_lease=BOTH[:1])], False, id="only one exited"),
        pytest.param([REPLACED, REPLACED], False, id="they exited before the stall"),
        pytest.param([LED, LED, REPLACED], False, id="they exited minutes later"),
        pytest.param([LED, replace(REPLACED, leading=())], False, id="no successors"),
        pytest.param([LED, replace(REPLACED, with_leader=0)], False, id="etcd has not recovered"),
    ],
)
def test_the_stall_has_a_result_only_if_it_ended_both_controllers(states, is_proved):
    why = why_invalid(ROW["controllers"], replace(STALLED, states=states))

    assert (not why) is is_proved


def test_of_a_chat_only_the_statements_of_problems_in_that_cluster_are_the_text():
    deliveries = [
        chat(1, "A member is down", summary="It is m3.\n"),
        chat(2, "m3 is down", cluster="c02"),
        chat(3, "resolved", color="good"),
        notification(4, alert("down")),
    ]

    assert list(from_etcdscope(deliveries, "c01")) == [
        Message(1, "A member is down\nIt is m3.", outcome="Impact: None."),
        Message(3, "", outcome="resolved"),
    ]


def test_of_alertmanager_only_the_firing_alerts_of_that_cluster_are_the_text():
    deliveries = [
        notification(1, alert("Slow.", To="a1b2"), alert("Over.", status="resolved")),
        notification(2, alert("Down.", cluster="c02")),
        notification(3, alert("Slow.", status="resolved")),
        chat(4, "m1 is down"),
    ]

    assert list(from_alertmanager(deliveries, "c01")) == [
        Message(1, "Slow. job=etcd-c01 To=a1b2", outcome="Over. job=etcd-c01"),
        Message(3, "", outcome="Slow. job=etcd-c01"),
    ]


@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({}, ""),
        ({"error": "no leader for 20 s"}, "no leader for 20 s"),
        ({"ended": 0.0}, "the run was interrupted"),
        ({"states": [WHOLE, WHOLE]}, "the cluster did not end as intended"),
    ],
)
def test_a_trial_counts_only_if_its_fault_lasted(changes, why):
    assert why_invalid(ROW["killed"], replace(KILLED, **changes)).partition(":")[0] == why


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row.id)
def test_a_healthy_cluster_proves_no_fault(row):
    assert row.proof([WHOLE, WHOLE]) is row.is_harmless


async def test_a_step_that_fails_is_kept_as_the_error_of_its_row(tmp_path):
    async def step():
        raise KeyError("header")

    site = Site(ROW["killed"], Trial("killed", "c01"), tmp_path, Run(("killed",), 0, 0, 250, {}))
    await site.attempt(step())

    assert results.read(tmp_path / results.TRIAL, Trial).error == "KeyError('header')"


def test_the_table_shows_losses_and_leaves_a_failed_row_out_of_the_totals(tmp_path):
    trials = (
        KILLED,
        Trial("frozen", "c02", error="no leader for 20 s"),
        Trial("crash", "c03", 100.0, 1400.0, states=[WHOLE, WHOLE]),
    )
    deliveries = (
        chat(50, "m2 is slow"),
        chat(130, "m1 is down", cluster="c03"),
        notification(190, alert("No leader.")),
        notification(1360, alert("Members are down.")),
    )
    keep_run(tmp_path, trials, deliveries)

    found = outcomes(tmp_path)

    assert report(tmp_path, found).splitlines()[2:-2] == [
        "| The leader is killed | **none** | – | – | 90 s | after 21.0 min | no |",
        "| A follower freezes | no result |  |  | no result |  |  |",
        "| Harmless: The leader crashes and is back in 10 s | **30 s** | – | – | none | – | – |",
        "",
        (
            "- etcdscope: a message for 0 of 1 faults, the cause in 0, the member in 0 of 1;"
            " 0 messages about faults in all; a message for 1 of 1 harmless events."
        ),
        (
            "- Prometheus: a message for 1 of 1 faults, the cause in 1, the member in 0 of 1;"
            " 2 messages about faults in all; a message for 0 of 1 harmless events."
        ),
        "",
        "- etcdscope sent a message before `killed` began: m2 is slow",
        "- No result for `frozen`: no leader for 20 s",
    ]
    assert "- Prometheus, +1260 s: Members are down. job=etcd-c01" in transcript(found)


def test_a_second_table_says_when_each_detail_came(tmp_path):
    slow = replace(WHOLE, slow_seconds=0.4)
    neighbour = Trial("neighbour", "c01", 100.0, 880.0, faulty=[M1], states=[WHOLE, slow])
    deliveries = (
        chat(112, "The disks hang", cluster="c02"),
        chat(160, "Resolved", cluster="c02", color="good", summary=f"{EXITED}\n"),
        chat(165, "log-shipper keeps the disk of m1 busy"),
        notification(760, alert("fsync durations are too high")),
    )
    keep_run(tmp_path, (neighbour, STALLED), deliveries)

    found = outcomes(tmp_path)

    _, details, totals, _ = report(tmp_path, found).split("\n\n")
    assert [line.split(" | ", 1)[1] for line in details.splitlines()[2:]] == [
        "which process it is | after 65 s | no |",
        "that the controllers exited | after 60 s, with the end | no |",
    ]
    assert "2 messages about faults in all" in totals.splitlines()[0]
    assert f"- etcdscope, +60 s, detail: Resolved\n  {EXITED}" in transcript(found)


def test_the_report_names_the_alerts_that_were_pending_at_either_end_of_the_window(tmp_path):
    keep_run(tmp_path, [replace(KILLED, pending_before=["Slow"], pending_after=["Down"])], ())

    assert report(tmp_path, outcomes(tmp_path)).splitlines()[-4:-2] == [
        "- Pending before `killed` began, so it may have fired early: Slow",
        "- Pending when `killed` ended, so it may have fired later: Down",
    ]
