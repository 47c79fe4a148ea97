"""Which files a stage of the Makefile collects, and in which order its workers take them."""

import re
from functools import cache

# The markers that select a stage, and how a file with such tests spells them.
SPELLINGS = {
    "browser": r"mark\.browser",
    "exhaustive": r"mark\.exhaustive",
    "live": r"mark\.live|\bexact\b",
    "nightly": r"mark\.(nightly|sampled)",
    "quick": r"mark\.quick",
    "replay": r"mark\.replay",
    "sampled": r"mark\.sampled",
    "system": r"mark\.(system|etcd|browser)",
}
# The system tests that take minutes. Started last, one would keep all other workers idle.
LONGEST_FIRST = (
    "tests/system/tools/undelete/test_real_kubernetes.py",
    "tests/system/live/test_operations.py",
    "tests/system/drill/test_drill.py",
    "tests/system/ui/web/test_views.py",
    "tests/system/e2e/test_bad_input.py",
    "tests/system/e2e/test_api.py",
    "tests/system/live/test_deletions.py",
    "tests/system/e2e/test_on_call.py",
    "tests/system/e2e/test_top.py",
    "tests/system/tools/undelete/test_plain_etcd.py",
    "tests/system/tools/backup/test_live.py",
    "tests/system/e2e/test_bench.py",
    "tests/system/e2e/test_missing_evidence.py",
    "tests/system/e2e/test_from_prometheus.py",
    "tests/system/live/test_upgrade.py",
    "tests/system/e2e/test_kubernetes.py",
    "tests/system/tools/backup/test_bad_days.py",
    "tests/system/ui/web/test_notifications.py",
    "tests/system/agent/sources/registry/changes/test_under_kubernetes.py",
    "tests/system/e2e/test_discovery.py",
    "tests/system/tools/rules/test_alerting.py",
    "tests/system/setups/test_real_etcd.py",
    "tests/system/docs/test_tutorial.py",
)
# `make test-live` has longer ones, and starts those before all others.
LIVE_FIRST = (
    "tests/system/drill/test_drill.py",
    "tests/system/setups/test_real_etcd.py",
    "tests/system/live/test_client_faults.py",
    "tests/system/live/test_impact.py",
    "tests/system/live/test_stops.py",
    "tests/system/live/test_faults.py",
    "tests/system/monitoring_stacks/test_stacks.py",
    "tests/system/live/test_overlap.py",
    "tests/system/live/test_messages.py",
    "tests/system/lab/test_faults_on_a_cluster.py",
    "tests/system/live/test_space.py",
    "tests/system/live/test_authentication.py",
    "tests/system/e2e/test_through_pods.py",
    "tests/system/live/test_benchmark.py",
    "tests/system/live/test_network.py",
    "tests/system/live/test_data.py",
    "tests/system/live/test_host.py",
    "tests/system/live/test_logs.py",
)


def required_markers(expression):
    """Return the stage markers that every test selected by ``-m expression`` has."""
    if re.search(r"\bor\b|\(", expression):
        return set()
    return {term.strip() for term in expression.split(" and ")} & SPELLINGS.keys()


@cache
def mentions(path, marker):
    return re.search(SPELLINGS[marker], path.read_text(encoding="utf-8")) is not None


def start_order(item):
    file = item.nodeid.partition("::")[0]
    files = (*LIVE_FIRST, *LONGEST_FIRST) if item.get_closest_marker("live") else LONGEST_FIRST
    return files.index(file) if file in files else len(files)
