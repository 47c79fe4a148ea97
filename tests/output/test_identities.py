"""A replacement changes nobody's colour, shape or name, and no term has two leaders."""

import pytest
from tests.output.states import AT, IDS, event, healthy
from tests.output.watching import BEGAN, MEMBERS, URLS, readings

from etcdscope.agent.store.facts import made, plain
from etcdscope.agent.views import chart_data, roles
from etcdscope.agent.views.charts import BY_ID
from etcdscope.agent.views.members import chips
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State, step
from etcdscope.model.cluster import Member, MemberList, Role
from etcdscope.model.incident import EventKind
from etcdscope.model.public import contract, received
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import MEMBER_LIST, PERSISTED
from etcdscope.model.source import SourceName
from etcdscope.ui.top import charts as top_charts
from etcdscope.ui.top import member_table as table
from etcdscope.ui.top.timeline import ClusterSnapshot

# Its id and its name both come first, which once moved the marks of all others.
NEW = Member("0d", "m0", ("http://10.0.0.9:2380",), ("http://10.0.0.9:2379",))
AFTER = MemberList((*MEMBERS.members[:2], NEW))


def run(state, seconds, *first):
    """Return the state and the snapshots. From the second 10 on, m0 has replaced m3."""
    snapshots = []
    for second in seconds:
        polls = [one if second < 10 else _replaced(one) for one in readings(BEGAN + second, second)]
        state, _ = step(state, [*first, *polls], BEGAN + second)
        snapshots.append(ClusterSnapshot(BEGAN + second, state.verdict))
        first = ()
    return state, snapshots


def _replaced(reading):
    seen = tuple(
        Observation(
            one.signal,
            AFTER if one.signal is MEMBER_LIST else one.value,
            NEW.id if one.key == "c3" else one.key,
        )
        for one in reading.observations
    )
    if reading.endpoint == URLS["c3"]:
        reading = replace(reading, endpoint=NEW.client_urls[0], member=NEW.id)
    return replace(reading, observations=seen)


STATE, SNAPSHOTS = run(State(DETECTORS), range(21))
PRESENT = [("m0", 3), ("m1", 0), ("m2", 1)]
ALL = [*PRESENT, ("m3", 2)]


async def test_charts_and_lanes_keep_the_replaced_member():
    span = chart_data.TimeSpan(BEGAN, BEGAN + 20, 5.0)

    (drawn,) = await chart_data.draw([BY_ID["db-size"]], span, STATE, None, ())
    found = await roles.lanes(STATE, None, (), (), (), (span.begin, span.end))

    assert [(m.name, m.mark) for m in chips(STATE.verdict)] == PRESENT
    assert [(line.name, line.mark) for line in chart_data.shown(drawn, STATE).lines] == ALL
    assert [(lane.name, lane.mark) for lane in found.lanes if lane.runs] == ALL


def test_a_restarted_agent_has_the_same_names_and_marks():
    saved = Observation(PERSISTED, made(plain(STATE.window.persisted)))
    restored = Reading(SourceName.SELF, "", BEGAN + 60, observations=(saved,))

    state, _ = run(State(DETECTORS), range(60, 63), restored)

    assert [(m.name, m.mark) for m in chips(state.verdict)] == PRESENT
    assert (chart_data.names_of(state)["c3"], chart_data.marks_of(state)["c3"]) == ("m3", 2)


def test_top_shows_the_marks_of_the_agent_and_the_past_of_a_replaced_member():
    sent = contract.check_object(STATE.verdict, (), (), AT)
    attached = received.verdict(contract.parse_check(sent))

    assert [row.plain[1:5] for _, row in table.rows(attached, 80)] == ["◆ m0", "● m1", "■ m2"]
    lanes = top_charts.lanes(SNAPSHOTS, STATE.verdict)
    _, *rows = top_charts.charts(SNAPSHOTS, lanes, (), BEGAN + 20, 20.0, 80)
    assert [row.plain[1:5] for row in rows] == ["◆ m0", "● m1", "■ m2", "▲ m3"]
    assert "█" in rows[-1].plain


def test_in_top_a_namesake_continues_the_row():
    before = healthy()
    after = replace(before, members=(replace(before.members[0], id="ff"), *before.members[1:]))

    lanes = top_charts.lanes([ClusterSnapshot(AT, before)], after)

    assert [lane.ids for lane in lanes] == [{IDS[0], "ff"}, {IDS[1]}, {IDS[2]}]


def led(leader, term, role=Role.LEADER):
    verdict = healthy()
    members = tuple(
        replace(m, role=role if m.name == leader else Role.FOLLOWER) for m in verdict.members
    )
    leader_id = next(m.id for m in members if m.name == leader)
    return replace(verdict, leader=leader_id, term=term, members=members)


@pytest.mark.parametrize(
    ("verdicts", "expected"),
    [
        pytest.param(
            [led("m3", 3, Role.FOLLOWER), led("m1", 3)],
            ["m1 was elected leader in term 3"],
            id="the others still name the leader that has stepped down",
        ),
        pytest.param(
            [led("m3", 3), led("m1", 3)],
            ["m1 was elected leader in term 3"],
            id="the term of the former leader was read after its role",
        ),
        pytest.param(
            [led("m1", 2), led("m1", 3)],
            ["m1 was elected leader"],
            id="the term of the new leader was read before its role",
        ),
        pytest.param(
            [led("m1", 3), led("m3", 3, Role.FOLLOWER), led("m1", 3)],
            ["m1 was elected leader in term 3"],
            id="a late report of the former leader",
        ),
        pytest.param(
            [led("m3", 3), led("m1", 4)],
            ["m3 was elected leader in term 3", "m1 was elected leader in term 4"],
            id="two real elections",
        ),
    ],
)
def test_no_term_has_two_leaders(verdicts, expected):
    seen = enumerate([led("m3", 2), *verdicts])
    events = [event(EventKind.VERDICT, AT + second, verdict=one) for second, one in seen]

    assert [mark.say for mark in roles.elections(events, healthy().names)] == expected
