"""Whether the cluster, its members and its data are still those that they were."""

import pytest
from tests.core.detect.windows import NOW, Signals, ago, found, refused, window

from etcdscope.core.detect.facts.restores import RESTORE_REPORTED_SECONDS
from etcdscope.core.detect.families.database.identity import (
    data_dir_empty,
    identity_changed,
    revision_rewound,
)
from etcdscope.model.persisted import (
    UNSEEN,
    HighWaterMark,
    IdentityChange,
    KnownMember,
    PersistedState,
)
from etcdscope.model.records import replace
from etcdscope.model.signal import CLUSTER_ID, COMMITTED_INDEX, LINEARIZABLE_OK, REVISION
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import BackupSnapshot


def remembering(*changes: IdentityChange) -> Window:
    return replace(window(), persisted=PersistedState(cluster="c1", changes=changes))


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param((), [], id="nothing"),
        pytest.param(
            (IdentityChange("revision", NOW - 5, "", 900.0, 100.0),),
            [("cluster", "critical")],
            id="lower",
        ),
        pytest.param(
            (IdentityChange("index", NOW - 5, "", 900.0, 20.0),),
            [("cluster", "info")],
            id="only the raft index began anew, as with --bump-revision",
        ),
        pytest.param(
            (IdentityChange("revision", NOW - RESTORE_REPORTED_SECONDS - 1, "", 900.0, 100.0),),
            [],
            id="long ago",
        ),
    ],
)
def test_rewound_revision_is_reported_for_an_hour(
    changes: tuple[IdentityChange, ...], expected: list[tuple[str, str]]
) -> None:
    assert found(revision_rewound, remembering(*changes)) == expected


@pytest.mark.parametrize(
    ("revision", "index", "restores_again"),
    [
        pytest.param(950, 860, True, id="writes have repeated the lost revisions"),
        pytest.param(1e9, 12, False, id="restored again with a bump"),
    ],
)
def test_a_second_restore_is_advised_only_until_it_was_done(revision, index, restores_again):
    changes = (IdentityChange("revision", NOW - 50, "", 900.0, 100.0),)
    marks = {"revision": HighWaterMark(revision), "index": HighWaterMark(index)}
    seen = replace(window(), persisted=PersistedState(cluster="c1", changes=changes, **marks))

    (finding,) = revision_rewound(seen)

    advice = revision_rewound.about(finding.subject, finding.variant)
    assert any(step.say.startswith("Then restore") for step in advice.runbook) == restores_again
    assert ("ahead of the cluster" in advice.impact) == restores_again
    assert str(finding.severity) == ("critical" if restores_again else "info")


def test_restore_reports_the_new_cluster_id() -> None:
    (finding,) = revision_rewound(
        remembering(
            IdentityChange("cluster", NOW - 5, "", "c1", "c2"),
            IdentityChange("revision", NOW - 3, "", 900.0, 100.0),
        )
    )

    assert finding.summary.endswith("3 s ago: revision fell from 900 to 100, new cluster id c2")


@pytest.mark.parametrize(
    ("fell_to", "revision", "index", "expected"),
    [
        pytest.param(1, 1, 4, ["data-dir-empty"], id="wiped"),
        pytest.param(300, 900, 950, ["data-dir-empty"], id="wiped, and clients write at once"),
        pytest.param(300, 900, 610, ["revision-rewound"], id="a very old snapshot"),
        pytest.param(8000, 8000, 8100, ["revision-rewound"], id="an older data directory"),
        pytest.param(1, 8000, 9, ["revision-rewound"], id="wiped, then restored without a bump"),
        pytest.param(1, 1e9, 9, [], id="wiped, then restored with a bump"),
        pytest.param(1, 9000, 9100, [], id="the volume is mounted again"),
    ],
)
def test_a_wipe_is_told_from_a_restore(fell_to, revision, index, expected):
    changes = (
        IdentityChange("revision", NOW - 5, "", 9000.0, float(fell_to)),
        IdentityChange("index", NOW - 5, "", 9090.0, 4.0),
    )
    marks = {"revision": HighWaterMark(revision), "index": HighWaterMark(index)}
    seen = replace(window(), persisted=PersistedState(cluster="c1", changes=changes, **marks))

    assert [f.detector for f in (*data_dir_empty(seen), *revision_rewound(seen))] == expected


def empty(
    cluster: str = "c9", index: float = 4.0, listed: bool = False, alone: bool = False
) -> Window:
    """Return a window in which somebody else has answered at the URL of m3 for two seconds."""
    stranger: Signals = {CLUSTER_ID: ago((2, cluster), (0.1, cluster)), COMMITTED_INDEX: index}
    seen = window(
        {"m1": {CLUSTER_ID: "c1"}, "z": stranger},
        members="m1 m2 m3 z" if listed else "m1 m2 m3",
        away={"m1": refused(4), "m2": refused(4)} if alone else {},
    )
    before = KnownMember("m3", "m3", (), ("http://m3:2379",), index=500.0)
    return replace(
        seen,
        endpoints={**seen.endpoints, "http://m3:2379": "z"},
        persisted=PersistedState(cluster="c1", members=(before,)),
    )


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        pytest.param(empty(), [("m3", "critical")], id="a new cluster with a few entries"),
        pytest.param(empty(index=400.0), [], id="it has nearly as much: another cluster, not none"),
        pytest.param(empty(cluster="c1"), [], id="the same cluster: it was replaced"),
        pytest.param(empty(listed=True), [], id="the others know it"),
        pytest.param(empty(alone=True), [], id="the others were stopped before: a restore"),
        pytest.param(window(), [], id="nobody is remembered"),
    ],
)
def test_member_that_lost_its_data_is_named(seen: Window, expected: list[tuple[str, str]]) -> None:
    assert found(data_dir_empty, seen) == expected


@pytest.mark.parametrize(
    ("change", "summary"),
    [
        pytest.param(
            IdentityChange("cluster", NOW - 5, "", "c1", "c2"),
            "Cluster id changed from c1 to c2",
            id="cluster",
        ),
        pytest.param(
            IdentityChange("member", NOW - 5, "m2", "b1", "m2"),
            "Member id of m2 changed from b1 to m2",
            id="member",
        ),
        pytest.param(
            IdentityChange("certificate", NOW - 5, "m2", "a" * 64, "b" * 64, "peer"),
            "m2 has a new certificate on its peer port (bbbbbbbbbbbb, was aaaaaaaaaaaa)",
            id="certificate",
        ),
    ],
)
def test_change_of_identity_is_info(change: IdentityChange, summary: str) -> None:
    (finding,) = identity_changed(remembering(change))

    assert (finding.summary, str(finding.severity)) == (summary, "info")
    assert not identity_changed(remembering(replace(change, at=NOW - 61)))


OBSERVED_RESTORE = IdentityChange("revision", NOW - RESTORE_REPORTED_SECONDS - 1, "", 60.0, 30.0)


@pytest.mark.parametrize(
    ("revision", "cluster", "read_ago", "changes", "causes"),
    [
        pytest.param(1.0, "c1", 2, (), [data_dir_empty], id="wiped"),
        pytest.param(30.0, "c1", 2, (), [revision_rewound], id="rewound"),
        pytest.param(51.0, "c1", 2, (), [], id="level, as after --accept-new-state"),
        pytest.param(1.0, "c2", 2, (), [], id="the backup of another cluster"),
        pytest.param(30.0, "c1", 25, (), [], id="no read since the backup appeared"),
        pytest.param(30.0, "c1", 2, (OBSERVED_RESTORE,), [], id="a restore that was reported"),
    ],
)
def test_a_cluster_behind_its_own_backup_has_lost_data(
    revision, cluster, read_ago, changes, causes
):
    backup = BackupSnapshot("/b/1.db", NOW - 240, 1, whole=True, cluster=cluster, revision=51)
    member = {CLUSTER_ID: "c1", REVISION: revision, LINEARIZABLE_OK: ago((read_ago, 1.0))}
    seen = window({"m1": member, BACKUPS: {BACKUP: ago((20, backup))}}, members="m1")
    marks = {"revision": HighWaterMark(revision), "index": HighWaterMark(8)}
    seen = replace(seen, persisted=PersistedState(cluster="c1", changes=changes, **marks))

    assert [one for one in (data_dir_empty, revision_rewound) if found(one, seen)] == causes


@pytest.mark.parametrize(
    ("index", "key", "words"),
    [
        (8, "", "Cluster was restored from a backup 5 s ago: "),
        (8, UNSEEN, "Cluster was restored from a backup while etcdscope was not running: "),
        (
            310,
            "",
            "Cluster was reset 5 s ago, to an older copy of its data or to an empty database",
        ),
    ],
)
def test_only_a_short_raft_log_tells_a_restore_from_a_wipe_that_writes_followed(index, key, words):
    (finding,) = revision_rewound(
        remembering(
            IdentityChange("revision", NOW - 5, "", 900.0, 300.0, key),
            IdentityChange("index", NOW - 5, "", 950.0, float(index), key),
        )
    )

    assert finding.summary.startswith(words)
