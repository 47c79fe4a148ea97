"""What the restore of a snapshot would lose, and which procedures may lose less."""

import shlex
from collections.abc import Iterator
from typing import Final

from etcdscope.core.detect.facts.restores import MAX_LOST_REVISIONS
from etcdscope.core.runbooks.chosen_snapshot import ChosenSnapshot
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.version import USUAL_BUMP
from etcdscope.model.plan import ClusterState
from etcdscope.tools.backup.restoring.results import RestoreRequest

_START: Final = Step(
    "If a majority of the members still has its data directories, start these members. That loses"
    " nothing."
)
_INSPECT: Final = Step(
    "If any data directory is left, even a damaged one, inspect it on its host. It is usually"
    " newer than a backup.",
    "etcdscope inspect DATA_DIR",
)
_MOUNT: Final = Step(
    "If a volume was only not mounted, or --data-dir is wrong, start the members on their old data."
)
_REPAIR: Final = Step(
    "Members still run with their data. To repair the cluster from them, follow the steps of"
    " `check`.",
    "etcdscope check --verbose",
)


def loss_of(snapshot: ChosenSnapshot, live: ClusterState, request: RestoreRequest) -> str:
    reached = max(live.revision or 0, request.last_revision)
    later = reached - snapshot.revision
    if later >= USUAL_BUMP - MAX_LOST_REVISIONS:
        loss = f"A restore loses every write since that backup{_after_bump(later, reached)}"
    elif later > 0:
        loss = (
            f"A restore loses every write since that backup: {later} revisions or more, since the"
            f" cluster has reached revision {reached}."
        )
    elif live.revision == snapshot.revision:
        loss = "A restore loses no revision so far, but every write until the members stop."
    else:
        loss = "A restore loses every write since that backup. It is unknown how many there were."
    if live.revision is None:
        return f"No member answers. {loss}"
    if live.revision < snapshot.revision:
        return (
            f"etcd is running at revision {live.revision}, below that of the backup, so it has lost"
            f" its data. {loss} It also discards what clients have written to the present database."
        )
    return f"etcd is running, and has its data. {loss}"


def _after_bump(later: int, reached: int) -> str:
    """The bump of an earlier restore has raised the revision without any writes."""
    written = later % USUAL_BUMP
    if 0 < written < MAX_LOST_REVISIONS:
        return (
            f": {written} revisions or more. The cluster has reached revision {reached}, but"
            f" {later - written} of these look like the bump of an earlier restore."
        )
    return (
        f". It is unknown how many there were: the cluster has reached revision {reached}, but that"
        " seems to include the bump of an earlier restore."
    )


def alternatives(
    snapshot: ChosenSnapshot, live: ClusterState, request: RestoreRequest
) -> Iterator[Step]:
    if live.revision is None:
        yield from (_START, _INSPECT)
    elif live.revision < snapshot.revision:
        yield from (_MOUNT, _INSPECT)
    elif not live.leader_id:
        yield _REPAIR
    else:
        selection = "--namespace NAMESPACE" if snapshot.kubernetes else "--prefix PREFIX"
        is_local = "://" not in snapshot.address
        file = shlex.join((snapshot.address, *request.access)) if is_local else "FILE"
        yield Step(
            "If keys or objects were only deleted, bring them back while etcd runs. That keeps all"
            " other writes." + " FILE is a downloaded copy of the snapshot." * (not is_local),
            f"etcdscope undelete {selection} --from-snapshot {file}",
        )
        if live.alarms or not all(one.healthy and one.sound for one in live.voters):
            yield _REPAIR
