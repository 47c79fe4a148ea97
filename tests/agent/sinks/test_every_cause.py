"""The chat message of every cause. `python -m tests.agent.sinks.test_every_cause` prints them."""

import re
from functools import cache

import pytest
from tests.agent.sinks.fakes import changed, closed, incident, opened
from tests.scenarios.story import pinned
from tests.simulation.scenario import SCENARIOS, read

from etcdscope.agent.sinks.notification import NotificationThread
from etcdscope.agent.sinks.receivers.google_chat import text
from etcdscope.agent.sinks.wording import title
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.risks import Redundancy
from etcdscope.core.diagnose.titles.wording import title_of
from etcdscope.core.runbooks.incidents import fit_to
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window

THREAD = NotificationThread(cluster="prod-eu-1", url="https://example.com/incident")


@cache
def paged_summaries():
    """Return the sentence that the scenarios pin for each cause."""
    lines = (one for path in SCENARIOS.glob("*.txt") for one in pinned(read(path).expected))
    return {one.cause: one.sentence for one in lines if one.is_page and one.sentence}


def incidents_of(detector):
    summary = paged_summaries().get(detector.id) or detector.manual.split("\n")[0].rstrip(".")
    advice = [
        detector,
        *(detector.about(Subject(kind)) for kind in detector.advice_by_subject),
        *(replace(detector, runbook=steps) for steps in detector.runbook_variants.values()),
    ]
    for one in advice:
        runbook = fit_to(Window(), one.runbook, {"member": "m1"})
        described = incident(
            cause=one.id,
            severity=Severity.CRITICAL,
            summary=summary,
            impact=one.impact,
            runbook=runbook,
        )
        yield replace(described, title_parts=title_of(described, Redundancy()))


def chat(event):
    return text(replace(event, thread=THREAD))


@pytest.mark.parametrize("detector", DETECTORS, ids=lambda one: one.id)
def test_a_message_has_cluster_fault_impact_one_step_and_link(detector):
    pages = detector.id in paged_summaries()
    for one in incidents_of(detector):
        message = chat(opened(one))
        first, link, *lines = message.splitlines()

        assert first.startswith("*[prod-eu-1] critical: ")
        assert one.summary in message
        labels = [line.split(":")[0] for line in lines if line.startswith(("Impact", "First step"))]
        assert labels == (["Impact", "First step"] if pages or one.runbook else ["Impact"])
        assert not re.search(
            r"steps follow|next step|the evidence|None now|:$|\{\w+\}", message, re.MULTILINE
        )
        assert link == THREAD.url
        assert len(message) < 1000
        titles = {title(replace(kind(one), thread=THREAD)) for kind in (opened, changed, closed)}
        assert len(titles) == 3


if __name__ == "__main__":
    print(*(chat(opened(one)) for cause in DETECTORS for one in incidents_of(cause)), sep="\n\n")  # noqa: T201
