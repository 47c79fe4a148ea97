"""Rules for the picture and the timeline of every incident, on recordings of real faults."""

from collections import Counter
from functools import partial
from pathlib import Path

import pytest

from etcdscope.agent.store.history import History
from etcdscope.agent.store.recording import open_recording
from etcdscope.agent.views import course
from etcdscope.agent.views.chart_data import draw_history
from etcdscope.model.incident import Level, warnings_and_critical
from etcdscope.model.signal import PROGRESS_MATCH, TABLE, Unit
from etcdscope.tools.replay.recorded import Replayer
from etcdscope.ui.web.handle import ClusterHandle

RECORDINGS = Path(__file__).parents[2] / "recorded" / "incidents"
IN_CI = {
    "a-kill-then-a-partition",
    "no-login-finishes",
    "one-slow-disk-shows-first",
    "quota-fills-then-a-kill",
    "thin-link-slows-reads",
}
NIGHTLY = (pytest.mark.replay, pytest.mark.nightly)
KEY = "recorded"
LONGEST_LINE = 200
# An evaluation may be this far from the verdict that reports it.
TOLERANCE_SECONDS = 2.5
# The record ends with the last slow read. The status says "badly" until good reads outnumber them.
BADLY_LINGERS_SECONDS = 8.0


def recordings():
    for path in sorted(RECORDINGS.glob("*.recording")):
        marks = pytest.mark.replay if path.stem in IN_CI else NIGHTLY
        yield pytest.param(path, id=path.stem, marks=marks)


@pytest.mark.parametrize("path", [*recordings()])
async def test_every_incident_has_a_true_picture_and_a_short_timeline(path, tmp_path, caplog):
    replayer, live = Replayer(), []
    async with History.open(tmp_path) as history:
        for evaluation in open_recording(path):
            history.append(KEY, evaluation, replayer.evaluate(evaluation))
            live.append((evaluation.now, replayer.state.verdict))
        await history.flush()
        assert "cannot store" not in caplog.text
        has_members = any(verdict and verdict.members for _, verdict in live)
        now, archive = replayer.state.window.now, history.archive
        handle = ClusterHandle(
            "", lambda: replayer.state, archive=archive, stored_as=lambda: (KEY,)
        )
        past, known = handle.new_incident_history(), await archive.known_series(KEY)

        for incident in warnings_and_critical(await past.incidents(0.0, now + 1)):
            draw = partial(draw_history, names=incident.names, archive=archive, stored_as=(KEY,))
            span = course.picture_span(incident, now)
            verdicts = await past.verdicts_since(span)
            record, service = await past.record(span), await past.service(incident, span)
            picture = await course.read_picture(incident, record, service, span, draw)
            events = await past.events_of(incident)
            told = await course.read_course(incident, events, service, verdicts, now, draw)

            assert bool(picture.service) == has_members
            assert_shows_the_evidence(picture.chart, incident, known)
            assert_agrees_with_the_status(picture.service, live)
            assert_is_short([one for one in told.moments if not one.restates])


def assert_shows_the_evidence(chart, incident, series):
    measured = [e for e in incident.evidence if e.for_ and not isinstance(e.value, str)]
    if chart is None:
        # Only the leader has the progress of others, so its line compares nothing.
        sampled = {one.signal for one in series} - {PROGRESS_MATCH.name}
        names = {e.derived_from or e.signal for e in measured} & sampled
        assert {TABLE[name].unit for name in names} <= {Unit.NONE, Unit.UNIX}
        return
    drawn = tuple(signal.name for signal in chart.drawn.chart.signals)
    shown = [e for e in measured if (e.derived_from or e.signal).startswith(drawn)]
    assert chart.member in {e.member for e in shown}
    assert chart.limit in {None, *(e.limit for e in shown)}


def assert_agrees_with_the_status(service, live):
    """While the cluster had a problem, a member that was shown as failing is not drawn as well."""
    for member in service:
        for period in (one for one in member.periods if one.serves == "well"):
            inside = period.begin + TOLERANCE_SECONDS, period.end - TOLERANCE_SECONDS
            failing = [
                at - period.begin
                for at, verdict in live
                if verdict and verdict.level is not Level.OK and inside[0] < at < inside[1]
                for one in verdict.members
                if one.id == member.id and one.serves in ("badly", "not at all")
                if one.serves != "badly" or at - period.begin > BADLY_LINGERS_SECONDS
            ]
            assert not failing or failing[-1] - failing[0] < TOLERANCE_SECONDS, member.name


def assert_is_short(moments):
    assert not {one.event for one in moments} & {"effect", "verdict"}
    assert max(len(one.say) for one in moments) <= LONGEST_LINE
    assert max(Counter(one.say for one in moments).values()) <= 2
