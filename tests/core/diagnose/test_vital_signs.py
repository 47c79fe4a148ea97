"""A cluster is healthy only if every vital sign is known to be good."""

from itertools import combinations

import pytest
from tests.core.detect.windows import NOW, VITAL, look, refused, timing_out, window

from etcdscope.core.detect.families.consensus.quorum import quorum_lost
from etcdscope.core.diagnose.lifecycle.episodes import fault_age
from etcdscope.core.diagnose.verdict import verdict
from etcdscope.model.cluster import Alarm
from etcdscope.model.finding import Finding, Limits, Severity, Subject
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ALARMS,
    DB_BYTES,
    GRPC_HANDLED,
    LEADER,
    LINEARIZABLE_OK,
    QUOTA_BYTES,
)
from etcdscope.model.signal_kubernetes import KUBERNETES
from etcdscope.model.source import SourceName

MEMBERS = ("m1", "m2", "m3")
HEALTHY = VITAL | {LEADER: "m1", LINEARIZABLE_OK: 1.0}
NEARLY_FULL = {DB_BYTES: 0.9 * VITAL[QUOTA_BYTES]}
NOSPACE = {ALARMS: (Alarm("NOSPACE", ""),)}


def cluster(m2=None, without=(), **options):
    seen = dict.fromkeys(MEMBERS, HEALTHY) | {"m2": HEALTHY | (m2 or {})}
    kept = {
        m: {s: v for s, v in signals.items() if s not in without} for m, signals in seen.items()
    }
    return window(kept, **options)


def not_good(result):
    return {sign.name: sign.state for sign in result.vital_signs if sign.state != "good"}


@pytest.mark.parametrize(
    ("seen", "signs"),
    [
        pytest.param(cluster(), {}, id="healthy"),
        pytest.param(cluster({QUOTA_BYTES: -1.0}), {}, id="the quota is turned off"),
        pytest.param(cluster(NEARLY_FULL), {"space": "bad"}, id="one member is nearly full"),
        pytest.param(cluster({QUOTA_BYTES: 0.0}), {"space": "unknown"}, id="one quota is 0"),
        pytest.param(cluster(NOSPACE), {"writes": "bad"}, id="an alarm"),
        pytest.param(cluster(without=[ALARMS]), {"writes": "unknown"}, id="no alarms"),
        pytest.param(cluster(without=[GRPC_HANDLED]), {"writes": "unknown"}, id="no requests"),
        pytest.param(cluster(away={"m3": refused(9)}), {"voters": "bad"}, id="a voter is down"),
        pytest.param(cluster(away={"m3": timing_out(9)}), {"voters": "unknown"}, id="or silent"),
    ],
)
def test_each_sign_is_good_bad_or_unknown(seen, signs):
    result = verdict(seen, ())

    assert not_good(result) == signs
    assert result.sentence.startswith("Healthy") == (not signs)


@pytest.mark.exhaustive
@pytest.mark.parametrize("state", [{}, NEARLY_FULL, NOSPACE])
def test_less_data_makes_a_sign_unknown_but_never_wrong(state):
    truth = verdict(cluster(state), ()).vital_signs

    for count in range(len(HEALTHY) + 1):
        for without in combinations(HEALTHY, count):
            signs = verdict(cluster(state, without), ()).vital_signs
            for sign, true in zip(signs, truth, strict=True):
                assert sign.state in (true.state, "unknown"), without


def test_an_unknown_sign_comes_first_with_its_fix_and_fails_only_a_strict_check():
    scrapes = [look("metrics", member, Failure.UNSUPPORTED) for member in MEMBERS]

    result = verdict(cluster(without=[QUOTA_BYTES], targets=scrapes), ())

    assert result.sentence.startswith(
        "No fault found, but free space is unknown: the metrics of m1, m2 and m3 cannot be read."
        " To change that, set --metrics-url"
    )
    assert (result.exit_code(), result.exit_code(strict=True)) == (0, 3)
    assert verdict(cluster(), ()).exit_code(strict=True) == 0


def test_space_has_the_threshold_of_quota_near():
    limits = {"quota-near": Limits({"warning": 0.92, "critical": 0.95})}

    assert not_good(verdict(cluster(NEARLY_FULL), (), limits)) == {}


@pytest.mark.parametrize("failure", [refused, timing_out])
@pytest.mark.parametrize("seconds", [None, 9.0])
def test_a_linearizable_read_proves_the_quorum_whoever_is_unreachable(failure, seconds):
    seen = window({"m1": HEALTHY}, away=dict.fromkeys(("m2", "m3"), failure(seconds)))

    result = verdict(seen, ())

    assert quorum_lost(seen) == []
    assert "quorum" not in not_good(result)
    assert "quorum" not in result.sentence
    assert result.margin is None


def test_the_fault_of_a_member_out_of_reach_is_not_as_old_as_its_silence():
    seen = window({"m1": HEALTHY}, members="m1")
    twin = replace(seen.members[0], id="m2", name="m2")
    down = Finding(Subject.member("m2"), Severity.WARNING, "m2 is down", detector="member-down")

    assert fault_age(replace(seen, members=(*seen.members, twin)), down) == 0


@pytest.mark.parametrize(
    ("failure", "fix"),
    [
        (None, ""),
        (Failure.REFUSED, "check that the API server runs, and can be reached from here"),
        (Failure.PERMISSION_DENIED, "give etcdscope's account the role in docs/kubernetes.md"),
    ],
)
def test_advice_about_the_api_server_needs_a_request_that_has_failed(failure, fix):
    poll = TargetHealth(SourceName.KUBERNETES, KUBERNETES, "", NOW, NOW, failure)

    result = verdict(cluster(targets=[poll], began=1.0), ())

    (sign,) = (one for one in result.vital_signs if one.name == "apiservers")
    assert (sign.state, sign.fix) == ("unknown", fix)
    assert ("To change that" in result.sentence) == bool(fix)
