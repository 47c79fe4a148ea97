"""Several processes with one member id."""

import pytest
from tests.core.detect.windows import NOW, Signals, ago, found, window

from etcdscope.core.detect.families.database.copies import clusters_separate, member_id_duplicate
from etcdscope.core.detect.families.database.identity import revision_rewound
from etcdscope.model.cluster import Member
from etcdscope.model.persisted import IdentityChange, PersistedState
from etcdscope.model.records import replace
from etcdscope.model.signal import LONE_MEMBER_AT, PROCESS_AT


def processes(*seen: tuple[str, float, float]) -> Signals:
    """Return processes by endpoint: when each started and was last heard, in seconds ago."""
    return {PROCESS_AT: {url: ago((heard, NOW - started)) for url, started, heard in seen}}


@pytest.mark.parametrize(
    ("told", "expected"),
    [
        pytest.param(processes(("a", 900, 1)), [], id="one"),
        pytest.param(
            processes(("a", 900, 1), ("b", 900, 2)), [], id="two addresses of one process"
        ),
        pytest.param(
            processes(("a", 900, 5), ("b", 60, 5)), [("m1", "critical")], id="two processes at once"
        ),
        pytest.param(processes(("a", 900, 70), ("b", 60, 1)), [], id="it moved to another address"),
        pytest.param(
            processes(("a", 900, 61), ("b", 60, 1)), [], id="within what clocks may be apart"
        ),
    ],
)
def test_two_processes_with_one_id_are_not_one_process_with_two_addresses(
    told: Signals, expected: list[tuple[str, str]]
) -> None:
    assert found(member_id_duplicate, window({"m1": told})) == expected


def lone(url):
    return Member("m1", "default", client_urls=(url,))


@pytest.mark.parametrize(
    ("seen", "separate"),
    [
        pytest.param(processes(("a", 900, 5), ("b", 60, 5)), True, id="started apart"),
        pytest.param(processes(("a", 900, 1), ("b", 900.02, 1.1)), True, id="started together"),
        pytest.param(processes(("a", 900, 1), ("b", 900, 1.1)), False, id="two addresses"),
        pytest.param(processes(("a", 900, 1), ("b", 901, 1.1)), False, id="its clock was set"),
        pytest.param(processes(("a", 900, 200), ("b", 800, 200)), False, id="long ago"),
        pytest.param(
            {PROCESS_AT: {"a": ago((65, 1.0), (1, NOW - 30)), "b": ago((60, 1.0))}},
            False,
            id="two addresses and a restart",
        ),
        pytest.param(
            {
                LONE_MEMBER_AT: {
                    "a": ago((35, lone("a")), (5, lone("a"))),
                    "b": ago((20, lone("b"))),
                }
            },
            True,
            id="other client URLs, without metrics",
        ),
        pytest.param(
            {LONE_MEMBER_AT: {"a": ago((35, lone("a"))), "b": ago((20, lone("b")))}},
            False,
            id="it moved",
        ),
    ],
)
def test_the_only_voter_at_several_endpoints_is_separate_clusters(seen, separate):
    alone = window({"m1": seen}, members="m1")

    assert found(clusters_separate, alone) == [("cluster", "critical")] * separate
    assert not member_id_duplicate(alone)


def test_the_lower_revision_of_another_cluster_is_no_restore():
    fell = PersistedState(changes=(IdentityChange("revision", NOW - 5, "", 900.0, 100.0),))
    seen = window({"m1": processes(("a", 900, 5), ("b", 60, 5))}, members="m1")

    assert not revision_rewound(replace(seen, persisted=fell))
