"""The chat message of every cause. `python -m tests.sinks.test_every_cause` prints them all."""

import re
from collections import defaultdict
from functools import cache
from itertools import product

import pytest
from tests.simulation.scenario import SCENARIOS
from tests.sinks.fakes import changed, closed, incident, opened

from etcdscope.detect.catalog import DETECTORS
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window
from etcdscope.runbooks.incidents import fit_to
from etcdscope.sinks.notification import NotificationThread
from etcdscope.sinks.receivers.google_chat import text
from etcdscope.sinks.wording import title

PAGE = re.compile(
    r"(?:opened|changed) (\S+) \S+ (?:warning|critical): (.*?)(?: \(explains.*)?$", re.MULTILINE
)
THREAD = NotificationThread(cluster="prod-eu-1", url="https://example.com/incident")
TWO_LINES_OF_A_PHONE = 88


@cache
def paged_summaries():
    """Return what the detectors say in the scenarios, by cause and apart from numbers."""
    summaries = defaultdict(dict)
    for path in sorted(SCENARIOS.glob("*.txt")):
        for cause, summary in PAGE.findall(path.read_text()):
            summaries[cause].setdefault(re.sub(r"\d+", "", summary), summary)
    return {cause: [*alike.values()] for cause, alike in summaries.items()}


def incidents_of(detector):
    summaries = paged_summaries().get(detector.id) or [detector.manual.split("\n")[0].rstrip(".")]
    advice = [
        detector,
        *(detector.about(Subject(kind)) for kind in detector.advice_by_subject),
        *(replace(detector, runbook=steps) for steps in detector.runbook_variants.values()),
    ]
    for one, summary in product(advice, summaries):
        runbook = fit_to(Window(), one.runbook, {"member": "m1"})
        yield incident(
            cause=one.id,
            severity=Severity.CRITICAL,
            summary=summary,
            impact=one.impact,
            runbook=runbook,
        )


def chat(event):
    return text(replace(event, thread=THREAD))


@pytest.mark.parametrize("detector", DETECTORS, ids=lambda one: one.id)
def test_a_message_has_cluster_fault_impact_one_step_and_link(detector):
    pages = detector.id in paged_summaries()
    for one in incidents_of(detector):
        message = chat(opened(one))
        first, *lines, link = message.splitlines()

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
        assert max(map(len, titles)) <= TWO_LINES_OF_A_PHONE


@pytest.mark.parametrize(
    ("name", "headline"),
    [
        ("m1", "m1 is down: its host answers neither etcdscope nor its peers"),
        ("ip-10-1-200-12.eu-central-1.compute.internal", "ip-10-1-200-12 is down"),
        ("m" * 200, "member-down"),
    ],
)
def test_a_headline_ends_with_a_clause_whatever_the_member_is_called(name, headline):
    summary = f"{name} is down: its host answers neither etcdscope nor its peers"
    down = incident(cause="member-down", summary=summary, names={incident().subject.name: name})

    assert title(replace(opened(down), thread=THREAD)) == f"[prod-eu-1] warning: {headline}"


@pytest.mark.parametrize(
    ("summary", "headline"),
    [
        (
            "API server cp-3 cannot reach its member at 127.0.0.1:2379, which is healthy",
            "API server cp-3 cannot reach its member at 127.0.0.1:2379",
        ),
        (
            "41000 keys of acme.io/widgets (1.0 GiB) have no CustomResourceDefinition",
            "41000 keys of acme.io/widgets have no CustomResourceDefinition",
        ),
        (
            "m2 is frozen: it accepts connections, but neither Prometheus nor a peer gets a reply",
            "m2 is frozen",
        ),
    ],
)
def test_a_shortened_headline_keeps_its_meaning(summary, headline):
    message = replace(opened(incident(summary=summary)), thread=THREAD)

    assert title(message) == f"[prod-eu-1] warning: {headline}"


if __name__ == "__main__":
    print(*(chat(opened(one)) for cause in DETECTORS for one in incidents_of(cause)), sep="\n\n")  # noqa: T201
