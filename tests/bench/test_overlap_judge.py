"""The judge of overlapping faults, on runs that are written by hand."""

from datetime import UTC, datetime

import pytest
from bench.faults.overlap.clients import Clients, Service, Write
from bench.faults.overlap.judge import awaits_message, score_agent, score_check
from bench.faults.overlap.naming import blames, is_named, why_hidden
from bench.faults.overlap.plan import draw
from bench.faults.overlap.run import Answer, Fault, Message, Run, load, save

MEMBERS = ("m1", "m2", "m3")
ONSET, REPAIR, END = 100.0, 185.0, 205.0
FAILS, SLOW, FAST = None, 0.8, 0.005
KILL = Fault("kill", ("m2",), ONSET)


def writes(until=REPAIR, **during_fault):
    """Return three writes a second through each member, which take so long during the fault."""
    moments = [90 + third / 3 for third in range(3 * 115)]
    return [
        Write(member, at, during_fault.get(member, FAST) if ONSET <= at < until else FAST)
        for member in MEMBERS
        for at in moments
    ]


def clients(**during_fault):
    return Clients(MEMBERS, writes(**during_fault))


def iso(at):
    return datetime.fromtimestamp(at, UTC).isoformat()


def incident(cause, about="", summary="", effects=(), severity="warning"):
    subject = {"kind": "member", "member": about} if about else {"kind": "cluster"}
    if "-" in about:
        subject = {"kind": "link", "from": about[:2], "to": about[3:]}
    fields = {"cause": cause, "summary": summary, "effects": [*effects], "severity": severity}
    return {"incident": cause, "subject": subject, **fields}


def answer(*incidents, summary=""):
    return Answer(REPAIR, "warning", summary, incidents)


def verdict(at, level):
    return {"event": "verdict", "at": iso(at), "verdict": level, "summary": level}


def killed(level="warning", after=2, message_after=61, text="m2 is down", recovers=True, **served):
    """Return a run in which m2 is killed, and the agent is right unless an argument says else."""
    down = incident("member-down", "m2")
    lines = [
        verdict(90, "ok"),
        {"event": "opened", "at": iso(ONSET + after), **down},
        verdict(ONSET + after, level),
        *([verdict(REPAIR + 12, "ok")] if recovers else []),
    ]
    chat = [Message(ONSET + message_after, level, text)] if message_after else []
    return Run(
        draw(0),
        MEMBERS,
        faults=[KILL],
        repaired=REPAIR,
        ended=END,
        writes=writes(m2=FAILS, **served),
        lines=lines,
        chat=chat,
    )


def broken(score):
    return {rule for rule, how in score.broken.items() if how}


def test_service_is_told_by_the_writes_through_each_member():
    served = clients(m2=SLOW, m3=FAILS)

    assert [served.service(member, ONSET + 5) for member in MEMBERS] == [*Service]
    assert served.failing(ONSET + 5) == []
    assert served.failing(ONSET + 8) == ["m2", "m3"]


@pytest.mark.parametrize(("pause", "episodes"), [(3, 1), (10, 2)])
def test_a_pause_of_more_than_five_seconds_begins_a_new_episode(pause, episodes):
    paused = [
        Write(one.member, one.sent, FAST) if 130 <= one.sent < 130 + pause else one
        for one in writes(m2=FAILS)
    ]

    found = Clients(MEMBERS, paused).bad_episodes(MEMBERS, ONSET, REPAIR)

    assert (len(found), found[0][0], found[-1][1]) == (episodes, ONSET, REPAIR)


OUTAGE = {"m1": FAILS, "m3": FAILS}


@pytest.mark.parametrize(
    ("run", "rules"),
    [
        pytest.param({}, set(), id="right"),
        pytest.param({"after": 5}, set(), id="ok in the first seconds"),
        pytest.param({"after": 9}, {"false-healthy", "level"}, id="ok for longer"),
        pytest.param({"level": "unknown"}, {"level"}, id="unknown is no warning"),
        pytest.param({"message_after": 74}, set(), id="message just in time"),
        pytest.param({"message_after": 76}, {"message-late", "not-in-chat"}, id="late message"),
        pytest.param({"message_after": None}, {"message-late", "not-in-chat"}, id="no message"),
        pytest.param({"message_after": None, "until": 150}, set(), id="short bad service"),
        pytest.param({"text": "m3 lags"}, {"not-in-chat"}, id="message about another member"),
        pytest.param({"recovers": False}, {"not-recovered"}, id="stays a warning"),
        pytest.param(OUTAGE, {"level", "message-late"}, id="outage as a warning"),
        pytest.param({**OUTAGE, "level": "critical", "message_after": 12}, set(), id="outage"),
        pytest.param(
            {**OUTAGE, "level": "critical", "message_after": 27},
            {"message-late"},
            id="outage, late",
        ),
    ],
)
def test_the_agent_is_judged_by_what_clients_got(run, rules):
    assert broken(score_agent(killed(**run))) == rules


@pytest.mark.parametrize(
    ("level", "incidents", "rules"),
    [
        ("warning", [incident("member-down", "m2")], set()),
        ("ok", [], {"false-healthy", "level", "unnamed"}),
        ("warning", [incident("member-down", "m3")], {"unnamed", "blamed"}),
    ],
)
def test_check_is_judged_at_the_moment_of_its_answer(level, incidents, rules):
    run = killed()
    run.check = {"at": iso(ONSET + 20), "verdict": level, "summary": "", "incidents": incidents}

    assert broken(score_check(run)) == rules


@pytest.mark.parametrize(
    ("served", "at", "is_false"),
    [
        ({}, 20, True),
        ({"m1": FAILS, "m3": FAILS}, 20, False),
        ({"m1": FAILS, "m3": FAILS}, 0, False),
    ],
)
def test_quorum_lost_is_false_while_most_writes_succeed(served, at, is_false):
    run = killed(**served)
    run.check = {
        "at": iso(ONSET + at),
        "verdict": "critical",
        "summary": "Quorum lost",
        "incidents": [],
    }

    assert ("false-outage" in broken(score_check(run))) is is_false


def test_a_check_without_output_is_wrong():
    run = killed()
    run.check_ended = ONSET + 70

    assert broken(score_check(run)) == {"level", "unnamed"}


@pytest.mark.parametrize(
    ("kind", "members", "said", "named"),
    [
        ("kill", "m2", answer(incident("member-down", "m2")), True),
        ("kill", "m2", answer(incident("member-down", "m1", "m1 died (also m2)")), True),
        ("kill", "m2", answer(incident("member-down", "m1", "m1 died, m2 leads")), False),
        ("kill", "m2", answer(incident("wal-fsync-slow", "m2")), False),
        ("freeze", "m2", answer(incident("quorum-lost", "", "m1, m2", ["member-frozen"])), True),
        ("freeze", "m2", answer(incident("quorum-lost", "", "m1, m3", ["member-frozen"])), False),
        ("cut-pair", "m1 m2", answer(incident("link-one-way", "m2-m1")), True),
        ("cut-pair", "m1 m2", answer(incident("link-one-way", "m2-m3")), False),
        ("loss", "m2", answer(incident("link-lossy", "m1-m2")), True),
        ("isolate", "m2", answer(summary="m1 is down; m2 is cut off from its peers."), True),
        ("isolate", "m2", answer(summary="m1 is cut off: a quorum follows m2."), False),
        ("loss", "m2", answer(summary="m2 serves badly; the cause is not known yet."), False),
    ],
)
def test_a_fault_is_named_by_its_members_and_a_fitting_cause(kind, members, said, named):
    assert is_named(Fault(kind, tuple(members.split()), ONSET), said) is named


@pytest.mark.parametrize(
    ("said", "served", "blamed"),
    [
        (answer(incident("member-frozen", "m2")), {}, False),
        (answer(incident("cpu-starved", "m3")), {"m3": SLOW}, True),
        (answer(incident("cpu-starved", "m3", severity="info")), {}, False),
        (answer(incident("proposals-piling", "m3")), {"m3": SLOW}, False),
        (answer(incident("proposals-piling", "m3")), {}, True),
        (answer(incident("link-lossy", "m1-m2")), {}, False),
        (answer(incident("link-lossy", "m1-m3")), {}, True),
        (answer(summary="m2 is down, and m3 is frozen."), {}, True),
    ],
)
def test_a_healthy_member_may_suffer_but_has_no_fault(said, served, blamed):
    assert any(blames(said, [KILL], clients(m2=FAILS, **served))) is blamed


@pytest.mark.parametrize(
    ("kind", "began", "others", "hidden"),
    [
        ("slow-disk", ONSET, ["m2"], False),
        ("slow-disk", ONSET, ["m2", "m3"], True),
        ("disk-hang", ONSET, ["m2", "m3"], False),
        ("disk-hang", ONSET + 3, ["m2", "m3"], True),
        ("loss", ONSET, ["m2"], False),
        ("loss", ONSET, ["m2", "m3"], True),
        ("isolate", ONSET, ["m2"], False),
        ("isolate", ONSET, ["m2", "m3"], True),
        ("freeze", ONSET, ["m2", "m3"], False),
    ],
)
def test_a_fault_is_hidden_only_if_others_leave_no_trace_of_it(kind, began, others, hidden):
    fault = Fault(kind, ("m1",), began)
    faults = [fault, *(Fault("kill", (member,), ONSET) for member in others)]
    served = clients(**dict.fromkeys(MEMBERS if len(others) == 2 else others, FAILS))

    assert bool(why_hidden(fault, faults, served, REPAIR - 1)) is hidden


def test_a_write_that_the_repair_completes_did_not_reach_the_disk_before():
    waiting = Clients(MEMBERS, [Write("m1", REPAIR - 2, 3.0)])

    assert why_hidden(Fault("slow-disk", ("m1",), ONSET), [], waiting, REPAIR)


def test_the_faults_stand_until_the_message_is_there_or_late():
    assert awaits_message(killed(message_after=None), ONSET + 70)
    assert not awaits_message(killed(message_after=None), ONSET + 76)
    assert not awaits_message(killed(), ONSET + 70)


def test_a_run_is_the_same_after_it_was_saved(tmp_path):
    save(killed(), tmp_path)

    assert load(tmp_path) == killed()
