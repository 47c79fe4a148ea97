"""The runner: only who can be judged is judged, and a bug is reported as what it is."""

from collections.abc import Iterator

import pytest
from tests.core.detect.windows import ago, window

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import Detector, detector
from etcdscope.core.diagnose.runner import DETECTOR_FAILED, run_detectors
from etcdscope.model.finding import CLUSTER, BlindSpot, Finding, Limits, Severity, Subject
from etcdscope.model.records import replace
from etcdscope.model.signal import ACTIVE_PEERS, DB_BYTES
from etcdscope.model.timeseries.window import Window


@detector("each", needs=(DB_BYTES, ACTIVE_PEERS), limits={"warning": 5})
def each(window: Window, limits: Limits) -> Iterator[Finding]:
    """Accuse all that can be judged, of the limit."""
    for member in window.evaluable_members:
        yield Finding(Subject.member(member), Severity.INFO, f"{limits['warning']}")


@detector("broken")
def broken(window: Window, limits: Limits) -> Iterator[Finding]:
    """Fail half-way."""
    yield Finding(CLUSTER, Severity.INFO, "before")
    raise ZeroDivisionError


@detector("dark")
def dark(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """See nothing of the metrics."""
    yield BlindSpot("metrics", CLUSTER, "no answer")


def accused(found: tuple[Finding, ...]) -> list[tuple[str, str, str]]:
    return [(f.detector, f.subject.name, f.summary) for f in found]


def test_detector_runs_only_for_members_with_all_needed_signals() -> None:
    seen = window(
        {
            "m1": {DB_BYTES: 1.0, ACTIVE_PEERS: {"m2": 1.0}},
            "m2": {DB_BYTES: 1.0},
            "m3": {DB_BYTES: ago((60, 1.0)), ACTIVE_PEERS: {"m2": 1.0}},
        }
    )

    assert accused(run_detectors([each], seen).findings) == [("each", "m1", "5")]


def test_limits_can_be_overridden() -> None:
    seen = window({"m1": {DB_BYTES: 1.0, ACTIVE_PEERS: {"m2": 1.0}}})
    limits = {"each": Limits({"warning": 7})}

    assert accused(run_detectors([each], seen, limits).findings) == [("each", "m1", "7")]


@detector("edgy", needs=(DB_BYTES,), limits={"warning": 100}, hysteresis={"warning": 0.9})
def edgy(window: Window, limits: Limits) -> Iterator[Finding]:
    """Accuse whoever has more than the limit."""
    for member in window.evaluable_members:
        if window.number(member, DB_BYTES, within=60) > limits["warning"]:  # type: ignore[operator]
            yield Finding(Subject.member(member), Severity.WARNING, "too much")


STANDS = Finding(Subject.member("m1"), Severity.WARNING, "too much", detector="edgy")


@pytest.mark.parametrize(
    ("amount", "stands", "expected"),
    [
        pytest.param(95.0, False, [], id="between, and nothing was said before"),
        pytest.param(101.0, False, ["m1"], id="past the limit it opens"),
        pytest.param(95.0, True, ["m1"], id="between, it stays"),
        pytest.param(90.0, True, [], id="with a margin it is over"),
    ],
)
def test_standing_finding_ends_below_its_eased_limit(
    amount: float, stands: bool, expected: list[str]
) -> None:
    seen = window({"m1": {DB_BYTES: amount}, "m2": {DB_BYTES: 95.0}})
    standing = [STANDS] if stands else []

    judged = run_detectors([edgy], seen, open_findings=standing)

    assert [f.subject.name for f in judged.findings] == expected
    assert all(f.detector == "edgy" for f in judged.findings)


@pytest.mark.parametrize(("amount", "severity"), [(95.0, Severity.INFO), (101.0, Severity.WARNING)])
def test_finding_gets_more_severe_only_past_its_limit(amount: float, severity: Severity) -> None:
    note = replace(STANDS, severity=Severity.INFO)

    judged = run_detectors([edgy], window({"m1": {DB_BYTES: amount}}), open_findings=[note])

    assert [f.severity for f in judged.findings] == [severity]


def test_configured_limits_are_eased_as_well() -> None:
    seen = window({"m1": {DB_BYTES: 46.0}})
    judged = run_detectors([edgy], seen, {"edgy": Limits({"warning": 50})}, [STANDS])

    assert len(judged.findings) == 1


def test_no_detector_eases_a_limit_that_it_does_not_have() -> None:
    for known in DETECTORS:
        assert set(known.hysteresis) <= set(known.limits.values), known.id


def test_crash_of_a_detector_is_a_finding_and_stops_no_other() -> None:
    seen = window({"m1": {DB_BYTES: 1.0, ACTIVE_PEERS: {"m2": 1.0}}})

    judged = run_detectors([broken, each], seen)

    assert [f.detector for f in judged.findings] == ["broken", DETECTOR_FAILED, "each"]
    assert judged.findings[1].subject.kind == "self"
    assert "ZeroDivisionError" in judged.findings[1].traceback


def test_blind_spot_names_the_detectors_that_cannot_run() -> None:
    needs_metrics: Detector = each

    (spot,) = run_detectors([dark, needs_metrics, broken], window()).blind_spots

    assert spot.hides == ("each",)
    assert spot.detector == "dark"


@pytest.mark.parametrize(
    ("single", "members", "expected"),
    [
        pytest.param(True, "m1", ["5"], id="one member"),
        pytest.param(True, "m1 m2", ["5 (also m2)", "5 (also m1)"], id="two"),
        pytest.param(True, "m1 m2 m3",
                     ["5 (also m2 and m3)", "5 (also m1 and m3)", "5 (also m1 and m2)"], id="all"),
        pytest.param(False, "m1 m2", ["5", "5"], id="each has an incident of its own"),
    ],
)  # fmt: skip
def test_findings_that_share_an_incident_name_the_other_members(
    single: bool, members: str, expected: list[str]
) -> None:
    seen = window({m: {DB_BYTES: 1.0, ACTIVE_PEERS: {"m2": 1.0}} for m in members.split()})

    judged = run_detectors([replace(each, one_incident_per_cluster=single)], seen)

    assert [f.summary for f in judged.findings] == expected
