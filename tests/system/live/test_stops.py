"""`ok-to-stop` is judged by stopping the members that it approves."""

import pytest
from bench.stops.states import Damage, State, draw
from bench.stops.trial import run_trial
from tests.versions import SERIES

pytestmark = pytest.mark.etcd
# On a busy machine an election may take longer. A lost quorum still exceeds this.
SLOW_ELECTION_S = 9.0


def faults(seed):
    return frozenset(damage.fault for damage in draw(seed).damages)


# The seeds of the benchmark, with one for each combination of faults that several of them draw.
SEEDS = sorted({faults(seed): seed for seed in range(100, 160)}.values())


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("damage", "approvals", "reason"),
    [
        (Damage("cut-pair", (1, 2)), 2, "The link between"),
        (Damage("peer-certificate", (1, 2), {"restart": True}), 0, "key usage clientAuth"),
    ],
    ids=["cut", "certificates"],
)
async def test_the_leader_stays_if_its_followers_cannot_reach_each_other(damage, approvals, reason):
    state = State(3, (damage,), tls=damage.fault == "peer-certificate")

    trial = await run_trial(state, version=SERIES, pause_s=SLOW_ELECTION_S)

    refusals = [answer.summary for answer in trial.answers if answer.code == 2]
    assert (trial.violations, len(refusals)) == ([], 3 - approvals), trial
    assert all(reason in summary for summary in refusals), trial


@pytest.mark.live
@pytest.mark.alone  # it asks about all members at once, each in a process
@pytest.mark.parametrize("seed", SEEDS)
async def test_an_approved_stop_keeps_the_cluster_writable_and_the_member_returns(seed):
    trial = await run_trial(draw(seed), version=SERIES)

    assert trial.violations == [], trial
