"""Old revisions, and who compacts them."""

import pytest
from tests.core.detect.windows import NOW, Signals, ago, found, look, window

from etcdscope.core.detect.families.database.history import compaction_stalled
from etcdscope.model.signal import (
    COMPACT_REVISION,
    COMPACT_REVISION_LONG,
    CURRENT_REVISION,
    CURRENT_REVISION_LONG,
    KEYS,
)
from etcdscope.model.signal_kubernetes import APISERVER_START, KUBE_PODS, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.values.kubernetes import APISERVER, StaticPod


def compacting(every: int, *, stopped: int = 0, rate: float = 20.0, begin: int = 60) -> Signals:
    """Return revisions at ``rate`` a second, compacted so often (minutes) until a while ago."""
    ages = range(begin, -1, -1)
    current = [(60.0 * m + 0.1, rate * 60 * (begin - m) + 1) for m in ages]
    compact, newest = [], 0.0
    for (age, revision), m in zip(current, ages, strict=True):
        if every and m >= stopped and (begin - m) % every == 0:
            newest = revision
        compact.append((age, newest))
    return {
        CURRENT_REVISION_LONG: ago(*current),
        COMPACT_REVISION_LONG: ago(*compact),
        CURRENT_REVISION: current[-1][1],
        COMPACT_REVISION: newest,
        KEYS: 1000.0,
    }


@pytest.mark.parametrize(
    ("told", "expected"),
    [
        pytest.param(compacting(5), [], id="every five minutes"),
        pytest.param(compacting(5, stopped=9), [], id="one was left out"),
        pytest.param(compacting(5, stopped=20), [("cluster", "warning")], id="it has stopped"),
        pytest.param(compacting(5, stopped=20, rate=0.2), [], id="idle: hardly any history"),
        pytest.param(compacting(20, stopped=30), [], id="a slow rhythm, not yet late"),
        pytest.param(compacting(5, stopped=50, rate=100.0), [("cluster", "info")], id="only two"),
        pytest.param(compacting(60, rate=100.0, begin=110), [], id="one of an hourly compactor"),
        pytest.param(compacting(0, rate=10.0), [], id="none seen, little history"),
        pytest.param(compacting(0, rate=100.0), [("cluster", "info")], id="none seen in an hour"),
        pytest.param(
            compacting(0, rate=100.0) | {KEYS: 90_000.0}, [], id="none seen, but mostly live keys"
        ),
    ],
)
def test_compaction_has_stalled_when_its_rhythm_has_stopped(
    told: Signals, expected: list[tuple[str, str]]
) -> None:
    seen = window({"m1": told, "m2": told, "m3": told})

    assert found(compaction_stalled, seen) == expected


def test_cluster_that_was_just_met_is_not_reported_never_to_compact() -> None:
    reported = compacting(0, rate=400.0, begin=10)

    assert found(compaction_stalled, window({"m1": reported})) == []


@pytest.mark.parametrize("seen", [0, 1, 2])
@pytest.mark.parametrize(
    ("minutes", "flag", "warns"),
    [(16, "", True), (14, "", False), (16, "0", False), (16, "1h", False)],
)
def test_api_servers_compact_every_five_minutes_by_default(seen, minutes, flag, warns):
    revisions = compacting(5, stopped=minutes, begin=minutes + 5 * seen)
    pod = StaticPod(APISERVER, "api", "cp", flags=(("etcd-compaction-interval", flag),))

    finds = found(compaction_stalled, window({"m1": revisions, KUBERNETES: {KUBE_PODS: (pod,)}}))

    assert finds == [("cluster", "warning")] * warns


@pytest.mark.parametrize(("uptimes", "warns"), [((3, 8), False), ((3, 16), True)])
def test_restarts_of_all_api_servers_postpone_the_compaction(uptimes, warns):
    polls = [look(SourceName.APISERVER, name) for name in ("api-1", "api-2")]
    servers = {
        poll.endpoint: {APISERVER_START: NOW - 60.0 * minutes}
        for poll, minutes in zip(polls, uptimes, strict=True)
    }

    seen = window({"m1": compacting(5, stopped=20), **servers}, targets=polls)

    assert found(compaction_stalled, seen) == [("cluster", "warning")] * warns
