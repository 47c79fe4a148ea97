"""What we cannot see, and whether we are fit to judge."""

import pytest
from tests.core.detect.windows import Away, Signals, found, look, refused, window

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.families.agent.monitor import (
    log_unreadable,
    metrics_unreachable,
    monitor_permission_denied,
    monitor_starved,
    password_withheld,
    sink_failing,
    source_blind,
    store_failing,
)
from etcdscope.core.diagnose.anomalies import anomalies
from etcdscope.model.finding import BlindSpot
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    LOOP_LAG,
    PASSWORD_WITHHELD,
    SINK_DROPPED,
    SINK_FAILING,
    STORE_FAILING,
)
from etcdscope.model.timeseries.window import Window


def blind(detector: Detector, seen: Window) -> list[tuple[str, str]]:
    """Return which source of whom is a blind spot."""
    return [
        (spot.source, spot.subject.name)
        for spot in detector.evaluate(seen)
        if isinstance(spot, BlindSpot)
    ]


@pytest.mark.parametrize(
    ("lags", "said"),
    [
        pytest.param([0.5] * 6, [], id="at the limit"),
        pytest.param([0.4] * 10, [("etcdscope", "info")], id="so often that it polls less"),
        pytest.param([0.6] * 6, [("etcdscope", "info")], id="late"),
        pytest.param([2.1] * 6, [("etcdscope", "warning")], id="too late for our promise"),
        pytest.param([0.0, 0.0, 0.0, 0.0, 9.0], [], id="one hiccup"),
        pytest.param([1.5] * 4, [], id="too few to judge"),
        pytest.param([3.0] * 3, [("etcdscope", "warning")], id="so late that samples are few"),
    ],
)
def test_monitor_is_starved_if_it_runs_late(lags: list[float], said: list[tuple[str, str]]) -> None:
    assert found(monitor_starved, window({"": {LOOP_LAG: lags}}, every=1.0)) == said


def test_delays_that_are_longer_than_the_period_are_still_a_lack_of_cpu() -> None:
    seen = window({"": {LOOP_LAG: [12.0] * 3}}, every=12.25)

    assert found(monitor_starved, seen) == [("etcdscope", "warning")]


@pytest.mark.parametrize(
    ("lags", "goes_on"),
    [
        pytest.param([8.0], True, id="one long wait for a turn"),
        pytest.param([0.0] * 9 + [6.0], True, id="one long delay among none"),
        pytest.param([0.0] * 9 + [1.0], False, id="recovered"),
    ],
)
def test_a_long_delay_does_not_end_a_lack_of_cpu(lags: list[float], goes_on: bool) -> None:
    seen = window({"": {LOOP_LAG: lags}}, every=1.0)

    findings = monitor_starved.evaluate(seen, monitor_starved.hysteresis_limits(None))

    assert [str(one.severity) for one in findings] == ["info"] * goes_on


@pytest.mark.parametrize(
    ("seconds", "said"),
    [
        pytest.param(30.0, [], id="at the limit"),
        pytest.param(31.0, [("pager", "warning")], id="past it"),
    ],
)
def test_receiver_that_accepts_no_alerts_is_failing(
    seconds: float, said: list[tuple[str, str]]
) -> None:
    seen = window({"": {SINK_FAILING: {"pager": seconds, "mail": 0.0}}})

    assert found(sink_failing, seen) == said


def test_failing_receiver_reports_dropped_alerts() -> None:
    (finding,) = sink_failing(
        window({"": {SINK_FAILING: {"pager": 60.0}, SINK_DROPPED: {"pager": 3.0}}})
    )

    assert finding.summary == "pager has accepted no alerts for 60 s, 3 alerts were dropped"


@pytest.mark.parametrize(
    ("seconds", "said"),
    [
        pytest.param(10.0, [], id="at the limit"),
        pytest.param(11.0, [("etcdscope", "warning")], id="past it"),
    ],
)
def test_store_that_cannot_write_is_failing(seconds: float, said: list[tuple[str, str]]) -> None:
    assert found(store_failing, window({"": {STORE_FAILING: seconds}})) == said


def failing(
    source: str,
    failure: Failure = Failure.TIMEOUT,
    *,
    failures: int = 2,
    at: float = 0.1,
    learners: str = "",
) -> Window:
    """Return a window in which one source of m1 fails while the others answer."""
    failed = look(source, "m1", failure, failures=failures, at=at, since=10)
    return window(targets=[failed], learners=learners)


@pytest.mark.parametrize(
    ("seen", "spots"),
    [
        pytest.param(failing("metrics"), [("metrics", "m1")], id="twice"),
        pytest.param(failing("metrics", failures=1), [], id="once is a hiccup"),
        pytest.param(failing("metrics", at=31.0), [], id="long ago"),
        pytest.param(failing("raftvars"), [], id="another source"),
        pytest.param(failing("metrics", Failure.PERMISSION_DENIED), [], id="denied is another"),
        pytest.param(
            window(away={"m1": refused()}), [], id="a member that is gone is no blind spot"
        ),
    ],
)
def test_failing_metrics_of_a_healthy_member_are_a_blind_spot(
    seen: Window, spots: list[tuple[str, str]]
) -> None:
    assert blind(metrics_unreachable, seen) == spots


def test_failure_from_before_a_members_return_is_no_blind_spot() -> None:
    """Its next scrape is still to come."""
    back = [look(s, "m1", since=1.0) for s in ("status", "raftvars", "members")]
    stale = look("metrics", "m1", Failure.REFUSED, at=3.0, failures=9, since=30)

    assert blind(metrics_unreachable, window(targets=[*back, stale])) == []


@pytest.mark.parametrize(
    ("seen", "spots"),
    [
        pytest.param(failing("raftvars"), [("raftvars", "m1")], id="raft's own state"),
        pytest.param(failing("members"), [("members", "m1")], id="the member list"),
        pytest.param(failing("metrics"), [], id="metrics are told by their own"),
        pytest.param(failing("host"), [], id="a busy machine is read late"),
        pytest.param(failing("presence"), [], id="presence fails whenever a member leaves"),
        pytest.param(failing("status", Failure.UNAUTHENTICATED), [], id="denied is another"),
        pytest.param(
            failing("members", Failure.UNSUPPORTED, learners="m1"),
            [],
            id="every learner refuses its member list",
        ),
        pytest.param(
            failing("raftvars", Failure.UNSUPPORTED, learners="m1"),
            [("raftvars", "m1")],
            id="a learner shows raft's own state",
        ),
    ],
)
def test_other_failing_sources_are_a_blind_spot(seen: Window, spots: list[tuple[str, str]]) -> None:
    assert blind(source_blind, seen) == spots


@pytest.mark.parametrize(
    ("failure", "spots"),
    [
        pytest.param(Failure.PERMISSION_DENIED, [("status", "m1")], id="denied"),
        pytest.param(Failure.UNAUTHENTICATED, [("status", "m1")], id="who are you"),
        pytest.param(Failure.REFUSED, [], id="refused by the kernel is no permission"),
    ],
)
def test_denied_call_is_a_blind_spot(failure: Failure, spots: list[tuple[str, str]]) -> None:
    assert blind(monitor_permission_denied, failing("status", failure)) == spots


def test_denied_call_without_member_has_the_endpoint_as_subject() -> None:
    unknown = replace(look("status", "m9", Failure.PERMISSION_DENIED), member="")

    assert blind(monitor_permission_denied, window(targets=[unknown])) == [
        ("status", "http://m9:2379")
    ]


def test_a_member_without_the_password_is_a_blind_spot_with_its_reason() -> None:
    withheld: Signals = {PASSWORD_WITHHELD: "it is not encrypted"}
    denied = look("hashes", "m1", Failure.UNAUTHENTICATED)

    assert blind(password_withheld, window({"m1": withheld})) == [("authenticated-calls", "m1")]
    seen = window({"m1": withheld}, targets=[denied])
    assert blind(password_withheld, seen) == []
    (spot,) = monitor_permission_denied.evaluate(seen)
    assert isinstance(spot, BlindSpot)
    assert "--advertise-client-urls" in spot.remedy


@pytest.mark.parametrize("failure", [Failure.UNREACHABLE, Failure.PERMISSION_DENIED])
@pytest.mark.parametrize("away", [{}, {"m1": refused()}], ids=["it answers", "it is gone"])
def test_unreadable_log_is_one_blind_spot(failure: Failure, away: dict[str, Away]) -> None:
    unread = replace(look("logs", "m1", failure), endpoint="log:m1")
    seen = window(targets=[unread], away=away)

    assert blind(log_unreadable, seen) == [("logs", "m1")]
    assert blind(source_blind, seen) == []
    assert blind(monitor_permission_denied, seen) == []
    assert not list(anomalies(window(targets=[unread])))


def reading(usual: float, last: float) -> Window:
    return window({"m1": {LINEARIZABLE_SECONDS: [*[usual] * 20, last]}})


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        pytest.param(window(), False, id="all is well"),
        pytest.param(failing("status"), True, id="a call fails"),
        pytest.param(failing("status", Failure.PERMISSION_DENIED), False, id="it is denied"),
        pytest.param(failing("members", Failure.UNSUPPORTED), False, id="it is not there"),
        pytest.param(window({"m1": {LINEARIZABLE_OK: 0.0}}), True, id="a read waits"),
        pytest.param(reading(0.002, 0.3), True, id="a read is slow"),
        pytest.param(reading(0.002, 0.05), False, id="a read is a little late"),
        pytest.param(reading(0.25, 0.3), False, id="reads from far away are always slow"),
        pytest.param(
            window({"m1": {LINEARIZABLE_OK: 0.0}}, learners="m1"), False, id="a learner refuses it"
        ),
    ],
)
def test_triggers_for_fast_polling(seen: Window, said: bool) -> None:
    assert bool(list(anomalies(seen))) is said
