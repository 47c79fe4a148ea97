"""The steps for a full database, by what fills it: live data, old revisions or free pages."""

from collections.abc import Iterator, Sequence
from typing import Final

from etcdscope.core.detect.facts.deletions import compacted_revision, is_data_loss, last_deletion
from etcdscope.core.detect.facts.old_revisions import describe_history
from etcdscope.core.detect.families.database.deletions import keys_deleted
from etcdscope.core.runbooks.live_data import estimate_live_bytes, latest_changes
from etcdscope.core.runbooks.space import filled_by_live_data, plan_reclaim, sufficient_quota
from etcdscope.model.changes.summary import ChangeRow, ChangeSummary
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.remedy import Procedure, Remedy, alternative, offer_fix, remedy, restart_each
from etcdscope.model.signal import DELETED_SCOPES
from etcdscope.model.text.formatting import mib
from etcdscope.model.text.printable import shell_word
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.deletion import SCOPES_ENDPOINT, DeletedScopes

# With this share of live data in its file, a database that is nearly full cannot be shrunk.
_MOSTLY_LIVE: Final = 0.9
_NOT_KNOWN: Final = (
    "It is not known yet whether old revisions fill the database. etcdscope fix measures that"
    " first, and changes nothing if live data fills it."
)
_LIST: Final = "to-delete.txt"
_SAVE: Final = "etcdscope backup save . --endpoints {endpoints}"
_FIND_AND_DELETE: Final = (
    Step("See what takes the space.", "etcdscope registry --endpoints {endpoints}"),
    Step("Delete what nobody needs, through the application that owns it.", destructive=True),
)
_RAISE: Final = (
    Step("If all of the data is needed, raise the quota instead:", heading=True),
    restart_each(
        "Check that each member has the disk space and the memory for it. Then restart one member"
        " at a time with a higher --quota-backend-bytes, the same on all, and 8 GiB at most."
    ),
)
_FIX: Final = "etcdscope fix --endpoints {endpoints}"
_DISARM: Final = Step("Let etcdscope disarm the alarm.", _FIX)
_DEFRAGMENT_LATER: Final = Step(
    "etcd reuses the space after its next compaction. Shrink the files then.",
    "etcdscope defrag --endpoints {endpoints}",
)


def for_full_database(
    window: Window, steps: tuple[Step, ...], cluster: ClusterState, *, direct: bool
) -> tuple[tuple[Step, ...], ClusterState]:
    """Return the steps for what fills the database, and the state from which to plan them.

    The runbooks of other causes stay as they are.
    ``direct``: etcdscope has a connection over which it can save a snapshot.
    """
    planned = {one.procedure for one in steps if isinstance(one, Remedy) and not one.alternative}
    alarmed = Procedure.RECLAIM_SPACE in planned
    fullest = max(cluster.voters, key=lambda one: one.db_bytes or 0, default=MemberFacts())
    if not (alarmed or Procedure.SHRINK in planned) or not fullest.db_bytes:
        return steps, cluster
    live = estimate_live_bytes(window, cluster)
    verification = [step for step in steps if step.verifies]
    estimated = replace(cluster, live_bytes=live)
    if alarmed and filled_by_live_data(estimated) and sufficient_quota(estimated):
        advice = plan_reclaim(estimated).refusal.replace("{", "{{").replace("}", "}}")
        return (restart_each(advice), _DISARM, *verification), cluster
    if live and (
        filled_by_live_data(estimated) if alarmed else live >= _MOSTLY_LIVE * fullest.db_bytes
    ):
        fault = (
            f"Live data fills the database, about {mib(live)}, and no compaction can free that."
            " Save a snapshot before you delete any of it."
        )
        deletion = _deletion(latest_changes(window, cluster))
        # The deletions make new revisions, which the compaction must include.
        afterwards = replace(cluster, revision=None)
        repair = (_save(fault, direct=direct), *deletion, *_after_deletion(alarmed))
        return (*repair, *verification), afterwards
    if not alarmed:
        return steps, cluster
    return tuple(_with_fault(steps, _fault(window, fullest, live), cluster, direct)), cluster


def with_deleted_keys_saved(window: Window, steps: Sequence[Step], *, direct: bool) -> list[Step]:
    """Warn right before a compaction that would make a reported deletion final."""
    compacting = (Procedure.RECLAIM_SPACE, Procedure.SHRINK, Procedure.COMPACT)
    first = next((s for s in steps if isinstance(s, Remedy) and s.procedure in compacting), None)
    revision = first and _last_revision_with_lost_keys(window)
    if first is None or not revision:
        return [*steps]
    say = (
        f"Keys were deleted after revision {revision}, and the compaction that follows makes that"
        " final. Save a new snapshot, from which `etcdscope undelete --from-snapshot` can bring"
        " them back."
    )
    position = steps.index(first)
    save = replace(_save(say, direct=direct), alternative=first.alternative)
    return [*steps[:position], save, *steps[position:]]


def _last_revision_with_lost_keys(window: Window) -> int:
    """Return the revision before the earliest deletion that the history can still undo, or 0."""
    deletion = last_deletion(window)
    scopes = window.typed_value(SCOPES_ENDPOINT, DELETED_SCOPES, DeletedScopes) or DeletedScopes()
    revisions = [scope.revision for scope in scopes.scopes if scope.protected]
    if deletion and is_data_loss(deletion, keys_deleted.limits):
        revisions.append(deletion.revision)
    return min((one for one in revisions if one >= compacted_revision(window)), default=0)


def _fault(window: Window, member: MemberFacts, live: int | None) -> str:
    size, in_use = member.db_bytes or 0, member.db_in_use_bytes
    if in_use is None:
        return ""
    if in_use < size / 2:
        return f"Free pages fill the database: {mib(size - in_use)} of {mib(size)}."
    mostly_old = describe_history(window, member.id) if live is None else live < in_use / 2
    if mostly_old:
        return "Old revisions fill the database."
    return _NOT_KNOWN if live is None else ""


def _with_fault(
    steps: Sequence[Step], fault: str, cluster: ClusterState, direct: bool
) -> Iterator[Step]:
    plan = plan_reclaim(cluster)
    discards = not plan.refusal and any(action.destroys_data for action in plan.actions)
    for step in steps:
        if not (isinstance(step, Remedy) and step.automatic):
            yield step
        elif discards and not direct:
            yield _save(f"{fault} Save a snapshot first.".lstrip(), direct=False)
            yield replace(step, saved=True)
        else:
            yield replace(step, say=fault)


def _save(say: str, *, direct: bool) -> Step:
    return Step(say, _SAVE) if direct else remedy(Procedure.SAVE_SNAPSHOT, say)


def _after_deletion(alarmed: bool) -> tuple[Step, ...]:
    if not alarmed:
        return (_DEFRAGMENT_LATER, *alternative(*_RAISE))
    return (
        replace(offer_fix(Procedure.RECLAIM_SPACE), saved=True),
        remedy(Procedure.RECLAIM_SPACE),
        *alternative(*_RAISE, _DISARM),
    )


def _deletion(changes: ChangeSummary | None) -> tuple[Step, ...]:
    """Name the keys only if most of the latest writes have created them."""
    row = changes.loudest if changes else None
    if not (changes and row) or 2 * row.created <= row.writes or 2 * row.bytes <= changes.bytes:
        return _FIND_AND_DELETE
    return (_delete_objects(row) if row.resource else _delete_keys(row)) or _FIND_AND_DELETE


def _delete_keys(row: ChangeRow) -> tuple[Step, ...]:
    if not (prefix := shell_word(row.prefix)).strip("/"):
        return ()
    etcdctl = "etcdctl --endpoints {endpoints} --command-timeout=5m"
    return (
        Step(
            f"The latest writes have created keys under {prefix}. List the keys there.",
            f"{etcdctl} get --prefix {prefix} --keys-only --limit 20",
        ),
        Step(
            f"Only if nobody needs them, delete ALL keys under {prefix}, also the older ones. To"
            " keep some, use a longer prefix.",
            f"{etcdctl} del --prefix {prefix}",
            destructive=True,
        ),
    )


def _delete_objects(row: ChangeRow) -> tuple[Step, ...]:
    """List into a file, so that exactly what the reader has seen is deleted.

    The writer is the field manager. It is unknown for encrypted objects.
    """
    resource, namespace, writer = map(shell_word, (row.resource, row.namespace, row.writer))
    unsafe = (writer, namespace) != (row.writer, row.namespace)
    if not resource or unsafe or not (writer or namespace):
        return ()
    scope = f" -n {namespace}" if namespace else ""
    columns = "NAME:.metadata.name,WRITER:.metadata.managedFields[0].manager"
    fields, each = "$1", ""
    if row.namespaces:
        scope, columns, fields = " -A", f"{columns},NAMESPACE:.metadata.namespace", '$1, "-n", $3'
        each = " -L1"
    # Two braces stand for one, as in every runbook.
    selection = f'$2 == "{writer}" ' * bool(writer) + f"{{{{print {fields}}}}}"
    which = f"that {writer} has created" if writer else f"in {namespace}"
    return (
        Step(
            f"List the {resource} {which}. This also writes them to {_LIST}.",
            f"kubectl get {resource}{scope} --no-headers -o 'custom-columns={columns}'"
            f" | awk '{selection}' | tee {_LIST}",
        ),
        Step(
            f"Take those that must stay out of {_LIST}. This deletes all others.",
            f"xargs -r{each} kubectl delete {resource}{'' if each else scope} --wait=false"
            f" --ignore-not-found < {_LIST}",
            destructive=True,
        ),
    )
