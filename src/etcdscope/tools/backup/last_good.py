"""Judges a snapshot by those before it, and finds the one to restore instead."""

from collections.abc import Awaitable, Callable, Sequence

from etcdscope.clients.etcd.snapshot_marks import Mark, mark_of, suspicion_of
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count
from etcdscope.tools.backup.naming import cluster_of, is_cluster_id
from etcdscope.tools.backup.results import SnapshotReport

Verify = Callable[[str], Awaitable[SnapshotReport]]


async def with_wipe_noticed(
    report: SnapshotReport, name: str, earlier: Sequence[str], verify: Verify
) -> SnapshotReport:
    """An empty snapshot after one with keys is suspect, whichever tool saved it."""
    if report.keys != 0 or report.status == "suspect" or mark_of(name) is Mark.ACCEPTED:
        return report
    for other in _of_same_cluster(name, earlier):
        before = await verify(other)
        if before.keys:
            problem = f"The cluster was empty, but {other} before it has {count(before.keys)} keys."
            return replace(report, status="suspect", problems=(*report.problems, problem))
        if mark_of(other) is Mark.ACCEPTED:
            break
    return report


async def with_last_good(
    report: SnapshotReport, name: str, earlier: Sequence[str], verify: Verify
) -> SnapshotReport:
    """Name the newest earlier snapshot that is sound, and say why any newer one is not."""
    candidates = _of_same_cluster(name, earlier)
    notes = [*report.notes]
    for index, other in enumerate(candidates):
        if suspicion_of(other):
            continue
        found = await with_wipe_noticed(await verify(other), other, candidates[index + 1 :], verify)
        said = " ".join((*found.problems, *found.notes))
        if found.status != "sound" and not (found.status == "unknown" and found.unchanged):
            word = "could not be verified" if found.status == "unknown" else "is not sound either"
            notes.append(f"{found.path} {word}. {said}")
            continue
        if said:
            notes.append(f"{other}: {said}")
        if cluster_of(name) and cluster_of(other) != cluster_of(name):
            notes.append(f"The name {other} does not show that it is of the same cluster.")
        notes.append(f"The last good snapshot is {found.path}")
        return replace(report, notes=tuple(notes), last_good=found.path)
    return replace(report, notes=(*notes, "No earlier snapshot there is known to be good."))


def _of_same_cluster(name: str, earlier: Sequence[str]) -> list[str]:
    """Return those with its name first, then those that only may be of its cluster.

    A wipe or a restore can change the id, and other tools choose their own names.
    """
    cluster = cluster_of(name)
    if cluster is None:
        return [*earlier]

    def may_be(other: str | None) -> bool:
        return other in (cluster, None) or is_cluster_id(cluster) or is_cluster_id(other)

    possible = (other for other in earlier if may_be(cluster_of(other)))
    return sorted(possible, key=lambda other: cluster_of(other) != cluster)
