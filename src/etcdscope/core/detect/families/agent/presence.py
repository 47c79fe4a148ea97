"""Detectors for times in which one agent, or every agent, was missing."""

from collections.abc import Iterator

from etcdscope.core.detect.detector import detector
from etcdscope.model.finding import SELF, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import MONITORING_GAP, PARTNER_ABSENT, PARTNER_UNEXPLAINED
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.timeseries.window import Window


@detector(
    "partner-absent",
    # A restart takes seconds, and the drain and reboot of a node some minutes.
    limits={"info": 60.0, "warning": 900.0},
    closes_after=1.0,
    impact="If this agent fails too, nobody is notified. If both run, chats get messages twice.",
    runbook=(
        Step("Check whether the other agent runs. In Kubernetes, its node may still be cordoned."),
        Step("If it runs, read why it cannot be reached in this agent's log."),
    ),
)
def partner_absent(window: Window, limits: Limits) -> Iterator[Finding]:
    """The other agent of a pair does not respond, or evaluates nothing.

    Signal:  seconds since the partner's last known evaluation. A warning does not count the time in
             which an incident reports a member or node that was lost with it or later.
    Source:  the partner's API.
    Means:   This agent notifies alone, and silences do not reach the other.
    Next:    Start the partner, or repair the network between the two. Both need the same token.
    """
    for partner in window.keys("", PARTNER_ABSENT):
        seconds = window.number("", PARTNER_ABSENT, partner) or 0.0
        unexplained = window.number("", PARTNER_UNEXPLAINED, partner) or 0.0
        if limits.severity_for(seconds):
            yield Finding(
                Subject("self", partner),
                limits.severity_for(unexplained) or Severity.INFO,
                f"The other agent ({partner}) has been absent for {elapsed(seconds)}",
                (window.evidence("", PARTNER_ABSENT, round(seconds, 0), limit=limits["info"]),),
                confidence=1.0,
            )


@detector(
    "monitoring-gap",
    # A warning that is shorter would not have been sent either.
    limits={"warning": 60.0},
    closes_after=1.0,
    impact="What failed and recovered in this time was neither detected nor alerted.",
    runbook=(
        Step("Look at Prometheus or etcd's log for this time."),
        Step("Run two agents on two machines (--partner), or a dead man's switch (--heartbeat)."),
    ),
)
def monitoring_gap(window: Window, limits: Limits) -> Iterator[Finding]:
    """No agent was running before this one started.

    Signal:  seconds from the last evaluation by this agent or its partner to this agent's start.
    Source:  the data directory of `serve`, and the partner's API.
    Means:   The agent or its machine was down. A member on that machine was probably down too.
    Next:    Find out what happened in this time. The incident closes by itself.
    """
    for unasked in window.keys("", MONITORING_GAP):
        seconds = window.number("", MONITORING_GAP, unasked) or 0.0
        if not (severity := limits.severity_for(seconds)):
            continue
        summary = f"Nobody observed etcd for about {elapsed(seconds)}: no agent was running"
        if unasked:
            summary = (
                f"etcd may have been unobserved for {elapsed(seconds)}: this agent was not running,"
                " and its partner does not respond"
            )
        evidence = window.evidence("", MONITORING_GAP, round(seconds, 0), limit=limits["warning"])
        yield Finding(SELF, severity, summary, (evidence,), confidence=1.0)
