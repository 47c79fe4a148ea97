"""An incident is over when its source shows that, not when its source goes blind."""

import pytest
from tests.core.detect.windows import NOW, look, refused, timing_out, window

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.holding.rules import present_faults
from etcdscope.core.diagnose.lifecycle.phases import Phase
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.tracks import NO_DETECTOR, Track
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.persisted import KnownMember, PersistedState
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    CLUSTER_ID,
    HOST_VIEW,
    LINEARIZABLE_OK,
    LOG_EVENT,
    LOOP_LAG,
    PROC_STATE,
    TABLE,
    WAL_FSYNC,
    Signal,
)
from etcdscope.model.timeseries.window import Window

M2 = Subject.member("m2")


def blind(source: str, **how: float) -> TargetHealth:
    return look(source, "m2", Failure.REFUSED, ok=30, **how)  # type: ignore[arg-type]


def opened(signal: Signal, *, restored: bool = False, held: bool = False) -> Tracking:
    """Return an open incident that rests on a signal, and was last found 30 s ago."""
    evidence = (Evidence(signal.name, 1.0, source=signal.source, member="m2"),)
    finding = Finding(M2, Severity.WARNING, "m2 is ill", evidence, detector="ill")
    track = Track(finding, NOW - 60, NOW - (0.2 if held else 30), 3.0, NOW - 30)
    incident = Incident(
        "ill/1", "c", "ill", M2, Severity.WARNING, "m2 is ill", 0.9, NOW, NOW, evidence
    )
    one = OpenIncident(
        incident, frozenset({finding.key}), Phase.RESTORED if restored else Phase.ACTIVE
    )
    return Tracking({} if restored else {finding.key: track}, (one,))


def faults(seen, tracking, found=()):
    """Apply the rules. The detector "ill" needs the signal of its evidence."""
    needs = tuple(TABLE[evidence.signal] for evidence in tracking.open[0].incident.evidence)
    catalog = {"ill": replace(NO_DETECTOR, needs=needs)} | {one.id: one for one in DETECTORS}
    return present_faults(seen, tracking, found, catalog)


SINCE = "m2 is ill (not observed since 06:46:10 UTC: {} cannot be read)"
RESTART = "m2 is ill (not observed since the restart: {} cannot be read)"


@pytest.mark.parametrize(
    ("seen", "tracking", "says"),
    [
        pytest.param(window(), opened(WAL_FSYNC), "", id="its metrics are read: it is over"),
        pytest.param(
            window(targets=[blind("metrics")]),
            opened(WAL_FSYNC),
            SINCE.format("/metrics"),
            id="its metrics are not",
        ),
        pytest.param(
            window(targets=[blind("metrics", failures=1)]),
            opened(WAL_FSYNC),
            "",
            id="one failed scrape is no blindness",
        ),
        pytest.param(
            window(targets=[look("metrics", "m2", since=3)]),
            opened(WAL_FSYNC, held=True),
            SINCE.format("/metrics"),
            id="they are read again, for 3 s",
        ),
        pytest.param(
            window(targets=[look("metrics", "m2", since=15)]),
            opened(WAL_FSYNC, held=True),
            "",
            id="they are read again, for 15 s",
        ),
        pytest.param(
            window(targets=[blind("logs")]),
            opened(LOG_EVENT),
            SINCE.format("etcd's log"),
            id="its log",
        ),
        pytest.param(
            window(targets=[look("host", "m2")]),
            opened(PROC_STATE, held=True),
            SINCE.format("host"),
            id="its host is not seen",
        ),
        pytest.param(
            window({"m2": {HOST_VIEW: "proc"}}, targets=[look("host", "m2")]),
            opened(PROC_STATE, held=True),
            "",
            id="its host is seen",
        ),
        pytest.param(
            window(targets=[blind("status")]),
            opened(CLUSTER_ID),
            "",
            id="that it does not answer is a fault of its own",
        ),
        pytest.param(
            window(members="m1 m3", targets=[blind("metrics")]),
            opened(WAL_FSYNC),
            "",
            id="it was removed",
        ),
        pytest.param(
            window(began=20),
            opened(LOG_EVENT, restored=True),
            RESTART.format("etcd's log"),
            id="after a restart its log is not read yet",
        ),
        pytest.param(
            window(began=70),
            opened(LOG_EVENT, restored=True),
            "",
            id="after a restart nobody reads its log any more",
        ),
        pytest.param(
            window(began=70, away={"m2": refused(None)}),
            opened(LOG_EVENT, restored=True),
            RESTART.format("etcd's log"),
            id="the same, but the member is still down",
        ),
    ],
)
def test_incident_stays_open_while_its_source_is_blind(
    seen: Window, tracking: Tracking, says: str
) -> None:
    assert [finding.text for finding in faults(seen, tracking).unobserved] == (
        [says] if says else []
    )


@pytest.mark.parametrize(
    ("signal", "scraped", "goes_on"),
    [
        pytest.param(WAL_FSYNC, 33.0, True, id="no scrape since it was found"),
        pytest.param(WAL_FSYNC, 20.0, False, id="a later scrape did not show it"),
        pytest.param(LOG_EVENT, 33.0, False, id="it does not rest on metrics"),
    ],
)
def test_finding_waits_for_the_next_scrape(signal: Signal, scraped: float, goes_on: bool) -> None:
    seen = window(targets=[replace(look("metrics", "m2"), at=NOW - scraped)])

    assert bool(faults(seen, opened(signal)).detected) == goes_on


@pytest.mark.parametrize(
    ("lag", "silent_for", "other", "goes_on"),
    [
        pytest.param(0.4, 70.0, "", True, id="late, and no answer since it was found"),
        pytest.param(0.4, 0.5, "", False, id="it has answered since"),
        pytest.param(0.4, 70.0, "start-failed", False, id="another finding says why"),
        pytest.param(0.0, 70.0, "", True, id="the agent's polls are on time"),
    ],
)
def test_a_silent_member_stays_down_until_it_responds(
    lag: float, silent_for: float, other: str, goes_on: bool
) -> None:
    down = Finding(M2, Severity.WARNING, "m2 is down", detector="member-down")
    incident = Incident("1", "c", down.detector, M2, down.severity, down.summary, 0.9, NOW, NOW)
    tracking = Tracking(
        {down.key: Track(down, NOW - 60, NOW - 1, 1.0, NOW - 1)},
        (OpenIncident(incident, frozenset({down.key})),),
    )
    seen = window({"": {LOOP_LAG: lag}}, away={"m2": timing_out(silent_for)})
    found = [replace(down, detector=other)] if other else []

    held = faults(seen, tracking, found).unobserved

    assert [finding.key for finding in held] == [down.key] * goes_on


@pytest.mark.parametrize(("reads", "goes_on"), [({}, True), ({LINEARIZABLE_OK: 1.0}, False)])
def test_slow_reads_do_not_resolve_when_no_read_returns_at_all(reads, goes_on):
    slow = Finding(M2, Severity.WARNING, "reads time out", detector="read-index-slow")
    incident = Incident("1", "c", slow.detector, M2, slow.severity, slow.summary, 0.9, NOW, NOW)
    tracking = Tracking(
        {slow.key: Track(slow, NOW - 60, NOW - 1, 1.0, NOW - 1)},
        (OpenIncident(incident, frozenset({slow.key})),),
    )

    assert bool(faults(window({"m2": reads}), tracking).unobserved) == goes_on


@pytest.mark.parametrize(
    ("members", "seconds", "waits"),
    [
        pytest.param("", 3, True, id="members answer before their list is read"),
        pytest.param("", 40, False, id="the list cannot be read"),
        pytest.param("m1 m2 m3", 3, False, id="the list is read"),
    ],
)
def test_an_outage_across_a_restart_ends_only_when_a_restore_would_show(members, seconds, waits):
    cause = "cluster-unreachable"
    finding = Finding(CLUSTER, Severity.CRITICAL, "nobody answers", (), detector=cause)
    track = Track(finding, NOW - 90, NOW - seconds, 3.0, NOW - seconds)
    incident = Incident("1", "c", cause, CLUSTER, Severity.CRITICAL, "", 0.9, NOW, NOW, ())
    one = OpenIncident(incident, frozenset({finding.key}), Phase.ACTIVE)
    seen = window(members=members, targets=[look("status", "m1")])
    seen = replace(seen, persisted=PersistedState(members=(KnownMember("m1", "m1"),)))

    present = faults(seen, Tracking({finding.key: track}, (one,)))

    assert ("kept its data" in present.recovering.get(finding.key, "")) is waits
