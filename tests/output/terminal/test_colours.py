"""Under "Healthy", no number of `check` or `top` is red or amber, however high it is."""

import re

import pytest
from tests.output.watching import BEGAN, readings

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State, step
from etcdscope.model.incident import Level
from etcdscope.model.public import contract, received
from etcdscope.model.reading import Histogram, Observation
from etcdscope.model.records import replace
from etcdscope.model.signal import WAL_FSYNC
from etcdscope.output.terminal.symbols import BARS
from etcdscope.output.terminal.text import check
from etcdscope.ui.top import charts, cluster, fleet, pages
from etcdscope.ui.top.timeline import Timeline

SECONDS = 20


def watched(slow_of_100):
    """Return the last state and the timeline, while so many of m1's fsyncs take up to 512 ms."""
    state, timeline = State(DETECTORS), Timeline()
    for second in range(SECONDS + 1):
        total, slow = 100.0 * (second + 1), slow_of_100 * (second + 1)
        counts = (total - slow, total - slow, total, total)
        fsyncs = Histogram((0.002, 0.256, 0.512, float("inf")), counts, 0.4 * slow)
        polls = [_with_fsyncs(one, fsyncs) for one in readings(BEGAN + second, second)]
        state, events = step(state, polls, BEGAN + second)
        timeline.publish(events, state)
    return state, timeline


def _with_fsyncs(reading, fsyncs):
    seen = tuple(
        Observation(WAL_FSYNC, fsyncs)
        if one.signal is WAL_FSYNC and reading.member == "a1"
        else one
        for one in reading.observations
    )
    return replace(reading, observations=seen)


def screens(state, timeline):
    """Return the lines of `check`, and of each view of `top` that has numbers of members."""
    now, width = state.window.now, 200
    cursor = cluster.Cursor(timeline, None, now)
    snapshot, snapshots = cursor.snapshot, timeline.between(BEGAN, now)
    rows = [*cluster.members(snapshot, width), *fleet.rows([cursor], "", width)]
    for member in snapshot.verdict.members:
        rows += pages.member(cursor, snapshot, member, 60.0, width)
    lanes = charts.lanes(snapshots, snapshot.verdict)
    return [
        *check(state.verdict, state.incidents, (), at=now, width=width),
        *cluster.head(cursor, width),
        *(row.text for row in rows),
        *charts.charts(snapshots, lanes, charts.MEASURES, now, 60.0, width),
    ]


def coloured_numbers(lines):
    parts = [(line.plain, line.style) for line in lines]
    parts += [(line.plain[s.start : s.end], s.style) for line in lines for s in line.spans]
    return [
        text.strip()
        for text, style in parts
        if re.search(f"[0-9{BARS}]", text) and re.search("red|yellow", str(style))
    ]


@pytest.mark.parametrize("slow_of_100", [2, 9])
def test_a_high_p99_under_healthy_has_words_and_no_colour(slow_of_100):
    state, timeline = watched(slow_of_100)
    lines = screens(state, timeline)

    assert state.verdict.level is Level.OK
    assert state.verdict.members[0].fsync_p99 > 0.3
    assert coloured_numbers(lines) == []
    assert sum("An incident needs a p90 above 100 ms" in line.plain for line in lines) == 2


def test_the_number_of_an_incident_has_its_colour():
    state, timeline = watched(100)
    lines = screens(state, timeline)

    assert [one.cause for one in state.incidents] == ["wal-fsync-slow"]
    assert "509 ms" in coloured_numbers(lines)
    assert any(set(text) <= set(BARS) for text in coloured_numbers(lines))


def test_top_gets_the_words_from_an_agent():
    state, _ = watched(5)

    sent = contract.parse_check(contract.check_object(state.verdict, (), (), BEGAN))

    (high,) = received.verdict(sent).members[0].high_values
    assert (high,) == state.verdict.members[0].high_values
