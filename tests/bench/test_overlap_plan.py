"""A seed draws overlapping faults that the lab can inject."""

from bench.faults.overlap.naming import FITTING
from bench.faults.overlap.plan import FAULTS, LINK_FAULTS, RIGHTS, TIMEOUTS, VERSIONS, draw

from etcdscope.model.records import replace
from etcdscope_lab.faults import FAULTS as LAB_FAULTS

PLANS = [draw(seed) for seed in range(100)]


def test_a_seed_always_draws_the_same_plan():
    assert [draw(plan.seed) for plan in PLANS] == PLANS


def test_a_chosen_version_changes_nothing_else():
    assert draw(7, "3.6") == replace(draw(7), etcd="3.6")


def test_faults_share_no_member_and_a_link_has_two():
    for plan in PLANS:
        positions = [position for fault in plan.faults for position in fault.positions]

        assert len(set(positions)) == len(positions)
        assert set(positions) <= set(range(plan.members))
        for fault in plan.faults:
            assert len(fault.positions) == (2 if fault.kind in LINK_FAULTS else 1)


def test_the_seeds_vary_the_faults_and_the_cluster():
    assert {fault.kind for plan in PLANS for fault in plan.faults} == set(FAULTS)
    assert {(plan.members, len(plan.faults)) for plan in PLANS} == {
        (members, count) for members in (3, 5) for count in (1, 2, 3)
    }
    assert {plan.etcd for plan in PLANS} == set(VERSIONS)
    assert {(plan.heartbeat_ms, plan.election_ms) for plan in PLANS} == set(TIMEOUTS)
    assert {plan.rights for plan in PLANS} == set(RIGHTS)
    assert 0 < sum(plan.busy_core for plan in PLANS) < len(PLANS) / 3


def test_the_lab_and_the_judge_know_each_fault():
    assert set(FITTING) == set(FAULTS)
    for kind, choices in FAULTS.items():
        for options in choices:
            assert LAB_FAULTS[kind].read(options).items() >= options.items()
