"""On each series, and on a mixed cluster, the agent names each fault and nothing else."""

import json

import pytest
from tests.series.situations import RECORDED, SITUATIONS, series_before, situations_of

from etcdscope.agent.store.recording import open_recording
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Level
from etcdscope.model.knowledge.behaviours import NEWEST_KNOWN_SERIES
from etcdscope.tools.replay.recorded import Replayer

CLUSTERS = sorted(folder.name for folder in RECORDED.iterdir() if folder.is_dir())


def test_the_newest_series_that_we_claim_to_know_is_recorded():
    newest = ".".join(map(str, NEWEST_KNOWN_SERIES))

    assert {newest, f"{series_before(newest)}+{newest}"} <= {*CLUSTERS}


@pytest.mark.replay
@pytest.mark.parametrize(
    ("cluster", "name"), [(one, name) for one in CLUSTERS for name in situations_of(one)]
)
def test_the_agent_reports_what_happened(cluster, name):
    situation, replayer = SITUATIONS[name], Replayer({})
    truth = json.loads((RECORDED / cluster / f"{name}.json").read_text())
    notes, pages = {}, {}
    for evaluation in open_recording(RECORDED / cluster / f"{name}.recording"):
        for event in replayer.evaluate(evaluation):
            if (incident := event.incident) and incident.severity > Severity.INFO:
                assert event.at >= truth["at"], f"Before the fault: {incident.summary}"
                pages[incident.id] = incident
            elif incident:
                notes[incident.cause] = incident

    assert {version[:3] for version in truth["versions"]} == {*cluster.split("+")}
    is_serious = situation.cause and not situation.is_note
    expected = [situation.cause] * situation.incidents if is_serious else []
    summaries = [one.summary for one in pages.values()]
    assert [one.cause for one in pages.values()] in (expected, [situation.or_cause]), summaries
    if situation.is_note:
        assert situation.cause in notes
    for page in pages.values():
        assert all(page.names[member] in page.summary for member in truth["faulty"]), summaries
    if not expected:
        verdict = replayer.state.verdict
        assert (verdict.level, verdict.margin) == (Level.OK, situation.members // 2)
