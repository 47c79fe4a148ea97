"""The plans of the benchmark on a busy node, and one run of each kind."""

from collections import Counter

from bench.faults.busy_node.late_agent import PLAN, messages_about_etcd
from bench.faults.busy_node.plan import KINDS, draw, kind_of
from bench.faults.overlap.naming import FITTING_ON_A_BUSY_NODE
from bench.faults.overlap.run import Message, Run

from etcdscope_lab.faults import FAULTS


def test_twenty_seeds_have_each_kind_with_options_that_the_lab_knows():
    plans = [draw(seed) for seed in range(100, 120)]

    assert min(Counter(KINDS.index(kind_of(plan)) for plan in plans).values()) >= 3
    assert len({(plan.members, plan.busy_core) for plan in plans}) == 4
    assert {kind.fault for kind in KINDS} == FITTING_ON_A_BUSY_NODE.keys()
    for (planned,) in (plan.faults for plan in plans):
        assert FAULTS[planned.kind].read(planned.options).items() >= planned.options.items()


def test_only_messages_about_the_agent_itself_are_excused():
    texts = [f"Started 12:00 · cause={cause}" for cause in ("monitor-starved", "cpu-starved")]
    run = Run(PLAN, ("m1",), chat=[Message(1.0, "warning", text) for text in texts])

    assert messages_about_etcd(run) == texts[1:]
