"""A measure that hovers about its limit is one incident, which ends when it is well again."""

from collections.abc import Iterator

import pytest
from tests.simulation.run import events_of
from tests.simulation.scenario import parse
from tests.virtual_time import T0

from etcdscope.core.detect.detector import detector
from etcdscope.core.diagnose.step import State, step
from etcdscope.model.finding import CLUSTER, Finding, Limits, Severity
from etcdscope.model.incident import EventKind
from etcdscope.model.timeseries.window import Window

pytestmark = pytest.mark.replay


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("cause", "well", "over", "under"),
    [
        ("wal-fsync-slow", "m2 usual", "m2 fsync=120ms", "m2 fsync=60ms"),
        ("backend-commit-slow", "m2 usual", "m2 commit=300ms", "m2 commit=200ms"),
        ("apply-lag", "m2 behind=0", "m2 behind=1100", "m2 behind=900"),
        ("link-slow", "m3 usual", "m3 rtt=120ms", "m3 rtt=90ms"),
        (
            "file-descriptors-exhausted",
            "m3 fds_used=300 fds_limit=1024", "m3 fds_used=830", "m3 fds_used=800",
        ),
        (
            "db-fragmented",
            "m2 db=600MiB in_use=590MiB", "m2 in_use=290MiB", "m2 in_use=310MiB",
        ),
        (
            "read-index-slow",
            "m3 usual", "m3 reads=280ms", "m3 reads=220ms",
        ),
        ("write-hotspot", "all puts=+5/s keys=500", "all puts=+110/s", "all puts=+90/s"),
    ],
)  # fmt: skip
def test_it_is_reported_once(cause: str, well: str, over: str, under: str) -> None:
    scenario = parse(
        "cluster m1 m2 m3 leader=m1 term=2 writes=50/s\n"
        f"1s {well}\n10s {over}\n50s {under}\n80s {over}\n95s {well}\n125s end\n----\n"
    )

    told = [e.kind for e in events_of(scenario) if e.incident and e.incident.cause == cause]

    assert [kind for kind in told if kind is not EventKind.CHANGED] == [
        EventKind.OPENED,
        EventKind.CLOSED,
    ]


@pytest.mark.parametrize(("over_for", "incidents"), [(1, 0), (5, 1)])
def test_the_lower_limit_opens_no_incident(over_for: int, incidents: int) -> None:
    @detector("high", limits={"warning": 1.0}, hysteresis={"warning": 0.5}, opens_after=3.0)
    def high(window: Window, limits: Limits) -> Iterator[Finding]:
        if (1.1 if window.now <= T0 + over_for else 0.9) > limits["warning"]:
            yield Finding(CLUSTER, Severity.WARNING, "It is high")

    state = State((high,))
    for second in range(12):
        state, _ = step(state, (), T0 + second)

    assert len(state.incidents) == incidents
