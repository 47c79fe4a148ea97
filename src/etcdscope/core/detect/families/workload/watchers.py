"""Detects a client that keeps opening watches, and does not cancel them."""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector, without_none
from etcdscope.model.finding import Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import RESIDENT_BYTES, WATCH_STREAMS, WATCHERS, WATCHERS_LONG
from etcdscope.model.text.formatting import count, elapsed
from etcdscope.model.timeseries.window import Window

# A fast leak shows in the first period, and a watch every two seconds in the last.
PERIODS_SECONDS = (30.0, 90.0, 300.0, 3600.0, 6 * 3600.0)
# Growth is steady if each third of a period has this share of it. Clients that reconnect after a
# restart arrive in one or two steps.
PARTS, MIN_SHARE_OF_A_PART = 3, 0.1
# A leak is over if the number has not grown for this long.
STOPPED_AFTER_SECONDS = 300.0


@detector(
    "watchers-leaking",
    period=SLOW_PERIOD_SECONDS,
    needs=(WATCHERS,),
    # An API server opens a few hundred watches when it starts. 10,000 take about 8 MB.
    limits={
        "note": 1000.0,  # new watchers within a period
        "warning": 10_000.0,
        "warning_after": 300.0,  # seconds of steady growth
    },
    hysteresis={"note": 0.5, "warning": 0.5},
    closes_after=30.0,
    one_incident_per_cluster=True,
    kubernetes="overload",
    impact="Each watcher takes memory on the member, and CPU for every write to its keys. If the"
    " growth goes on, the member runs out of memory.",
    runbook=(
        Step(
            "Compare watchers and streams. Many watchers on few streams come from one client that"
            " cancels none.",
            "curl -s {endpoint}/metrics | grep -E '^etcd_debugging_mvcc_watch(er|_stream)_total'",
        ),
        Step("On that member's host, list its clients.", "ss -Htn '( sport = :{client_port} )'"),
        Step(
            "Restart the client that was last deployed or changed: its watchers end with its"
            " connection. Then make it cancel each watch that it no longer reads."
        ),
    ),
)
def watchers_leaking(window: Window, limits: Limits) -> Iterator[Finding]:
    """The number of watchers on a member keeps growing.

    Signal:  the watchers have grown in each third of a period of between 30 seconds and six hours.
             It is a note from 1,000 more, and a warning from 10,000 more in five minutes or longer.
    Source:  etcd_debugging_mvcc_watcher_total.
    Means:   A client opens a watch for each request or retry, and never cancels it.
    Not:     clients that start or reconnect, whose watchers arrive at once; a number that is high
             but stable.
    Next:    etcdscope does not see which client it is.
    """
    for member in window.evaluable_members:
        now = window.number(member, WATCHERS) or 0.0
        if now < limits["note"] or now <= (_earlier(window, member, STOPPED_AFTER_SECONDS) or 0.0):
            continue
        growths = [(_steady_growth(window, member, now, one), one) for one in PERIODS_SECONDS]
        growth, period = max(growths, key=lambda one: one[0])
        if growth < limits["note"]:
            continue
        goes_on = growth >= limits["warning"] and period >= limits["warning_after"]
        streams, memory = (window.number(member, one) for one in (WATCH_STREAMS, RESIDENT_BYTES))
        yield Finding(
            Subject.member(member),
            Severity.WARNING if goes_on else Severity.INFO,
            f"The watchers on {window.label(member)} keep growing: {count(int(now))} now,"
            f" {count(int(growth))} more than {elapsed(period)} ago",
            without_none(
                window.evidence(member, WATCHERS, now),
                window.evidence(member, WATCH_STREAMS, streams) if streams else None,
                window.evidence(member, RESIDENT_BYTES, memory) if memory else None,
            ),
            confidence=0.85,
            latent=True,
        )


def _steady_growth(window: Window, member: str, now: float, period: float) -> float:
    """Return by how much the watchers have grown in the period, or 0 unless they grew steadily."""
    earlier = [_earlier(window, member, period * part / PARTS) for part in range(PARTS, 0, -1)]
    values = [value for value in (*earlier, now) if value is not None]
    growth = now - values[0]
    steps = (after - before for before, after in pairwise(values))
    is_steady = len(values) > PARTS and all(step >= MIN_SHARE_OF_A_PART * growth for step in steps)
    return growth if is_steady else 0.0


def _earlier(window: Window, member: str, seconds: float) -> float | None:
    """Return the watchers so many seconds before the last scrape, or None if that is unknown."""
    # The second allows for a scrape that came late.
    at = window.columns(member, WATCHERS).newest.at - seconds + 1.0
    for signal in (WATCHERS, WATCHERS_LONG):
        series = window.columns(member, signal)
        if index := series.first_from(at):
            value = series.values[index - 1]
            return value if isinstance(value, (int, float)) else None
    return None
