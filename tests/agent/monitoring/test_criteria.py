"""A replay is judged by the configuration that the agent had."""

from etcdscope.agent.monitoring.criteria import criteria_of
from etcdscope.agent.sinks.matchers import parse_matchers
from etcdscope.agent.store.codec import FrameTally, decode, encode
from etcdscope.agent.wiring.initial_state import initial_state
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.model.acceptance import Acceptance, AcceptedCauses
from etcdscope.model.evaluation import EvaluationScope
from etcdscope.model.finding import Limits
from etcdscope.model.protocols import Evaluation
from etcdscope.tools.replay.recorded import Replayer

SLOW_DISK = next(one for one in DETECTORS if one.id == "wal-fsync-slow")
KNOWN = Acceptance(
    causes=frozenset({SLOW_DISK.id}), reason="old disks", matchers=parse_matchers(['site=~"a|b"'])
)
LIVE = initial_state(
    {SLOW_DISK.id: Limits({**SLOW_DISK.limits.values, "warning": 0.4})},
    name="prod",
    detectors=DETECTORS[1:],
    accepted=AcceptedCauses((KNOWN,), "prod", {"site": "a"}),
)


def replayed(limits=None):
    stored = encode([Evaluation(1.0, (), EvaluationScope(first=True), criteria_of(LIVE))])
    replayer = Replayer(limits)
    replayer.evaluate(*decode(stored, FrameTally()))
    return replayer.state


def test_thresholds_detectors_and_acceptances_are_restored():
    state = replayed()

    assert (state.name, state.limits, state.detectors) == ("prod", LIVE.limits, LIVE.detectors)
    (matcher,) = state.accepted.acceptances[0].matchers
    assert matcher.matches(state.accepted.labels)
    assert not matcher.matches({"site": "c"})


def test_given_thresholds_replace_the_recorded_ones():
    assert replayed({}).limits == {}
