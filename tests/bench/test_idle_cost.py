import pytest
from bench.idle_cost import (
    BEFORE,
    CPU,
    ETCD_CPU,
    FURTHER,
    ONE,
    PROMETHEUS,
    PSS,
    RSS,
    THIS,
    WRITTEN,
    Comparison,
    EtcdCpu,
    compare,
    report,
)
from bench.kubernetes_cost import added

FIGURES = (CPU, ETCD_CPU, WRITTEN, PSS, RSS)


def test_each_further_cluster_excludes_the_cost_of_the_first():
    totals = {
        (THIS, 1): 8, (THIS, 11): 38,
        (BEFORE, 1): 12, (BEFORE, 11): 112,
        (PROMETHEUS, 1): 2, (PROMETHEUS, 11): 22,
    }  # fmt: skip
    costs = {run: dict.fromkeys(FIGURES, value) for run, value in totals.items()}

    lines = report(compare(costs, 11)).splitlines()

    assert lines[0] == "|  | this | before | Prometheus | this : before | this : Prometheus |"
    assert f"| {ONE}: {CPU} | 8.00 | 12.00 | 2.00 | 0.67 | 4.00 |" in lines
    assert f"| {FURTHER}: {CPU} | 3.00 | 10.00 | 2.00 | 0.30 | 1.50 |" in lines
    assert f"| all names: {CPU} | 38.00 | 112 | 22.00 | 0.34 | 1.73 |" in lines


@pytest.mark.parametrize("before", [0, -1], ids=["nothing was counted", "noise made it negative"])
def test_a_ratio_needs_a_measured_cost(before):
    assert Comparison(ONE, ETCD_CPU, {THIS: 1, BEFORE: before}).ratio(BEFORE) is None


def test_cpu_added_to_etcd_excludes_the_clusters_own_level_and_the_machines_drift():
    a_tenth_slower = [EtcdCpu(during=44, outside=40), EtcdCpu(during=33, outside=30)]

    assert EtcdCpu(during=62, outside=50).added(a_tenth_slower) == pytest.approx(7)


def test_cpu_added_in_a_turn_excludes_a_steady_drift():
    assert added({ETCD_CPU: 62}, {ETCD_CPU: 50}, {ETCD_CPU: 60}) == {ETCD_CPU: 7}
