"""What fills the database, by its keys."""

from datetime import UTC, datetime

import pytest
from tests.core.detect.windows import NOW, ago, window
from tests.tools.registry.states import cell, key

from etcdscope.core.detect.facts.keyspace import top_resource_evidence
from etcdscope.core.detect.families.agent.monitor import registry_uncounted
from etcdscope.core.detect.families.database.registry import (
    events_flood,
    keys_orphaned,
    objects_giant,
    registry_growing,
)
from etcdscope.core.detect.families.database.space import quota_near
from etcdscope.model.finding import BlindSpot, Finding, Severity, Subject
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import DB_BYTES, DB_IN_USE_BYTES, QUOTA_BYTES, REGISTRY
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import (
    MAX_REQUEST_BYTES,
    REGISTRY_ENDPOINT,
    Cell,
    CountHistory,
    KeySize,
    KeyspaceCount,
    Orphan,
)

HOUR, MIB = 3600.0, 2**20
NAMESPACES = cell("namespaces", "", 30, 12_000)
PODS = cell("pods", "shop", 3000, 20 * MIB)
INFO, WARNING = Severity.INFO, Severity.WARNING
COUNTED = f"counted at {datetime.fromtimestamp(NOW - 60.0, UTC):%H:%M} UTC"


def keyspace(*cells: Cell, age: float = 0.0, **more: object) -> KeyspaceCount:
    found = KeyspaceCount(NOW - 60.0 - age, "m2", 1000, cells=(NAMESPACES, *cells), orphans=())
    return replace(found, **more)  # type: ignore[arg-type]


def counted(
    *keyspaces: KeyspaceCount, quota: float = 2048 * MIB, size: float = 100 * MIB
) -> Window:
    """Return a window in which these counts were made; the newest a minute ago."""
    seen = {REGISTRY_ENDPOINT: {REGISTRY: ago((60.0, CountHistory(keyspaces)))}}
    members = {m: {QUOTA_BYTES: quota, DB_BYTES: size} for m in ("m1", "m2", "m3")}
    return window({**seen, **members})


def severities(found: list[Finding]) -> list[Severity]:
    return [finding.severity for finding in found]


# --- events --------------------------------------------------------------------------------------


def events(keys: int, size: int, namespace: str = "ci") -> Cell:
    return cell("events", namespace, keys, size)


def hours(*numbers: int) -> list[KeyspaceCount]:
    """Return counts with so many events, an hour apart; events are a third of the bytes."""
    return [
        keyspace(PODS, events(n, 10 * MIB), age=(len(numbers) - i) * HOUR)
        for i, n in enumerate(numbers)
    ]


@pytest.mark.parametrize(
    ("keyspaces", "expected"),
    [
        pytest.param(
            [keyspace(PODS, events(30_000, 30 * MIB))], [WARNING], id="half of everything"
        ),
        pytest.param(
            [*hours(900, 1_100, 1_000), keyspace(PODS, events(30_000, 10 * MIB))],
            [INFO],
            id="thirty times as many as usual",
        ),
        pytest.param([keyspace(PODS, events(8_206, 5_525_623))], [], id="the recorded cluster"),
        pytest.param(
            [keyspace(PODS, events(30_000, 10 * MIB))], [], id="what is usual is not known"
        ),
        pytest.param(
            [*hours(28_000, 33_000, 30_000), keyspace(PODS, events(31_000, 10 * MIB))],
            [],
            id="a CI cluster that always has so many",
        ),
        pytest.param([keyspace(events(19_999, 30 * MIB))], [], id="few, in an empty cluster"),
        pytest.param([], [], id="nothing was counted"),
    ],
)
def test_events_flood_is_reported_by_share_and_by_what_is_usual(
    keyspaces: list[KeyspaceCount], expected: list[Severity]
) -> None:
    found = events_flood(counted(*keyspaces))
    assert severities(found) == expected
    assert all(finding.subject == Subject("resource", "events") for finding in found)


def test_a_flood_names_its_namespace() -> None:
    one = keyspace(PODS, events(30_000, 30 * MIB), events(100, 90_000, "shop"))
    (found,) = events_flood(counted(*hours(900, 1000, 1100), one))
    assert found.summary == (
        "30100 events take 61% of the live data (31 MiB), 30 times the usual number, 100% in"
        f" namespace ci ({COUNTED})"
    )


def test_events_of_no_kubernetes_are_nobodys_flood() -> None:
    one = replace(keyspace(), cells=(events(90_000, 90 * MIB),))
    assert events_flood(counted(one)) == []


# --- orphans -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("orphans", "expected"),
    [
        pytest.param((Orphan("acme.io/widgets", 41_000, 1200 * MIB),), [WARNING], id="many"),
        pytest.param((Orphan("acme.io/widgets", 10, 200 * MIB),), [WARNING], id="large ones"),
        pytest.param((Orphan("acme.io/widgets", 9_999, MIB),), [INFO], id="some"),
        pytest.param(
            (Orphan("a.io/xs", 1, 9), Orphan("b.io/ys", 1, 9)), [INFO, INFO], id="of two kinds"
        ),
        pytest.param((), [], id="none"),
        pytest.param(None, [], id="could not be told"),
    ],
)
def test_orphans_are_graded_by_what_they_take(
    orphans: tuple[Orphan, ...] | None, expected: list[Severity]
) -> None:
    assert severities(keys_orphaned(counted(keyspace(PODS, orphans=orphans)))) == expected


# --- giants --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("largest", "expected"),
    [
        pytest.param([key("/registry/configmaps/a/b", 1_500_000)], [WARNING], id="near 1.5 MiB"),
        pytest.param([key("/registry/configmaps/a/b", 1_048_577)], [INFO], id="over 1 MiB"),
        pytest.param([key("/registry/configmaps/a/b", 1_048_576)], [], id="at 1 MiB"),
        pytest.param([key("/registry/configmaps/a/b", 1_020_220)], [], id="the recorded cluster"),
        pytest.param([], [], id="not looked at"),
    ],
)
def test_giants_are_graded_by_what_etcd_takes(
    largest: list[KeySize], expected: list[Severity]
) -> None:
    assert severities(objects_giant(counted(keyspace(PODS, largest=tuple(largest))))) == expected


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        pytest.param(20 * MIB, [], id="a small database"),
        pytest.param(100 * MIB, [], id="a tenth of a large one"),
        pytest.param(4 * MIB, [], id="most of a small one"),
    ],
)
def test_a_few_objects_matter_where_they_are_most_of_a_large_database(
    pods: int, expected: list[Severity]
) -> None:
    twenty = tuple(key(f"/registry/configmaps/a/{n}", 600_000) for n in range(20))
    rest = cell("configmaps", "a", 20, 12_000_000)
    one = keyspace(cell("pods", "a", 10, pods), rest, largest=twenty)
    assert severities(objects_giant(counted(one))) == expected


def test_twenty_that_are_most_of_a_large_database_are_reported() -> None:
    twenty = tuple(key(f"/registry/configmaps/a/{n}", 1_000_000) for n in range(20))
    heavy = cell("configmaps", "a", 120, 106 * MIB)
    one = keyspace(heavy, largest=tuple(replace(k, value_bytes=4 * MIB) for k in twenty))
    assert severities(objects_giant(counted(one))) == [WARNING]
    assert MAX_REQUEST_BYTES < 4 * MIB


# --- growth --------------------------------------------------------------------------------------


def growing(*sizes: int, every: float = HOUR) -> list[KeyspaceCount]:
    return [
        keyspace(cell("configmaps", "shop", size // 1000, size), age=(len(sizes) - 1 - i) * every)
        for i, size in enumerate(sizes)
    ]


STEADY = [(100 + 20 * n) * MIB for n in range(9)]


@pytest.mark.parametrize(
    ("keyspaces", "size", "expected"),
    [
        pytest.param(growing(*STEADY), 300 * MIB, [INFO], id="the quota is far away"),
        pytest.param(growing(*STEADY), 1400 * MIB, [WARNING], id="full within three days"),
        pytest.param(growing(*STEADY[:5]), 1400 * MIB, [], id="four hours are a roll-out"),
        pytest.param(
            growing(*STEADY[:4], STEADY[2], *STEADY[4:8]), 1400 * MIB, [], id="it also shrinks"
        ),
        pytest.param(growing(*[200 * MIB] * 9), 1400 * MIB, [], id="nothing grows"),
        pytest.param(
            growing(*[(1000 + 5 * n) * MIB for n in range(9)]), 1400 * MIB, [], id="a few per cent"
        ),
        pytest.param(growing(*[(1 + n) * MIB for n in range(9)]), 50 * MIB, [], id="a few MiB"),
        pytest.param([], 100 * MIB, [], id="nothing was counted"),
    ],
)
def test_growth_is_reported_where_it_is_steady_and_large(
    keyspaces: list[KeyspaceCount], size: float, expected: list[Severity]
) -> None:
    found = registry_growing(counted(*keyspaces, size=size))
    assert severities(found) == expected


def test_growth_names_who_grows_and_when_the_quota_is_full() -> None:
    (found,) = registry_growing(counted(*growing(*STEADY), size=1400 * MIB))
    assert found.subject == Subject("resource", "configmaps")
    assert found.summary.startswith("configmaps grew by 125 MiB and")
    assert "the quota is full in 1.3 days at this rate" in found.summary
    assert "100% in namespace shop" in found.summary


# --- what others say of it -----------------------------------------------------------------------


def test_an_owner_is_named_with_his_share_and_growth() -> None:
    reported = {
        e.signal: (e.value, e.says) for e in top_resource_evidence(counted(*growing(*STEADY)))
    }
    assert reported["registry_owner"] == ("configmaps", f"100% of 270 MiB of live data, {COUNTED}")
    assert reported["registry_grew"] == ("configmaps", f"by 125 MiB in 6 h, {COUNTED}")


@pytest.mark.parametrize(
    ("in_use", "remark"), [(22, ""), (64, "; the database has grown by 43 MiB since then")]
)
def test_a_count_that_the_database_has_outgrown_says_so(in_use, remark):
    history = CountHistory((keyspace(PODS),))
    sizes = {DB_IN_USE_BYTES: ago((70.0, 21 * MIB), (0.5, in_use * MIB))}
    seen = window({REGISTRY_ENDPOINT: {REGISTRY: ago((60.0, history))}, "m1": sizes})

    (owner,) = top_resource_evidence(seen)

    assert owner.says == f"100% of 20 MiB of live data, {COUNTED}{remark}"


def test_a_count_just_after_the_database_filled_is_not_outdated():
    history = CountHistory((keyspace(PODS),))
    sizes = {DB_IN_USE_BYTES: ago((63.0, 1 * MIB), (61.0, 40 * MIB), (0.5, 40 * MIB))}
    seen = window({REGISTRY_ENDPOINT: {REGISTRY: ago((60.0, history))}, "m1": sizes})

    assert top_resource_evidence(seen)[0].says.endswith(COUNTED)


def test_sizes_from_the_index_are_called_estimates_and_objects_have_their_own_time():
    giant = key("/registry/configmaps/shop/a", MAX_REQUEST_BYTES)
    seen = counted(keyspace(PODS, largest=(giant,), sized_at=NOW - 60.0 - 24 * HOUR))
    yesterday = datetime.fromtimestamp(NOW - 60.0 - 24 * HOUR, UTC)

    assert top_resource_evidence(seen)[0].says.endswith(COUNTED.replace("counted", "estimated"))
    assert f"(counted on {yesterday:%F at %H:%M} UTC)" in objects_giant(seen)[0].summary


def test_a_quota_incident_names_the_owner_once() -> None:
    (found,) = quota_near(counted(*growing(*STEADY), size=1900 * MIB))
    assert [e.value for e in found.evidence if e.signal == "registry_owner"] == ["configmaps"]


def test_nobody_is_named_where_nothing_was_counted() -> None:
    assert top_resource_evidence(window()) == ()
    stale = {REGISTRY_ENDPOINT: {REGISTRY: ago((9000.0, CountHistory((keyspace(PODS),))))}}
    assert top_resource_evidence(window(stale)) == ()


@pytest.mark.parametrize("failure", [Failure.PERMISSION_DENIED, Failure.TIMEOUT, None])
def test_a_census_that_failed_is_a_blind_spot(failure: Failure | None) -> None:
    look = TargetHealth(SourceName.REGISTRY, REGISTRY_ENDPOINT, "", NOW, NOW, failure, "no", 1)
    found = [*registry_uncounted.evaluate(window(targets=[look]))]
    assert [spot.why for spot in found if isinstance(spot, BlindSpot)] == (
        ["no"] if failure else []
    )
