"""References from runbooks to shared procedures, which ``runbooks.advice`` expands into steps."""

from enum import StrEnum

from etcdscope.model.incident import Step
from etcdscope.model.records import replace


class Procedure(StrEnum):
    """The names of the procedures. TOML entries refer to them as "@name"."""

    RECLAIM_SPACE = "reclaim-space"  # under a NOSPACE alarm
    SHRINK = "shrink"  # compact and defragment while clients still write
    COMPACT = "compact"
    DEFRAGMENT = "defragment"
    DEFRAGMENT_MEMBER = "defragment-member"  # even if it has no free pages
    DISARM = "disarm"  # NOSPACE
    DISARM_CORRUPT = "disarm-corrupt"
    SAVE_SNAPSHOT = "save-snapshot"
    SAVE_MEMBER = "save-member"
    SAVE_ALL_MEMBERS = "save-all-members"
    SAVE_ENDPOINTS = "save-endpoints"  # of processes that share a member ID
    MOVE_LEADER = "move-leader"
    MOVE_LEADER_AWAY = "move-leader-away"  # only if the member is the leader
    REPLACE_MEMBER = "replace-member"
    REPLACE_MACHINE = "replace-machine"  # the member's host is lost too
    REPLACE_DIVERGED = "replace-diverged"  # after save-all-members
    REJOIN_MEMBER = "rejoin-member"  # for a member that was already removed
    RESTORE = "restore"
    RESTORE_FILE = "restore-file"
    RECOVER_QUORUM = "recover-quorum"
    # The parts of a replacement, which are also needed alone.
    OTHERS_HEALTHY = "others-healthy"
    KEEP_DATA = "keep-data"
    REMOVE_NODE = "remove-node"  # with the platform's own tools
    REMOVE_MEMBER = "remove-member"
    REMOVE_LEARNER = "remove-learner"
    JOIN_MEMBER = "join-member"
    ADD_LEARNER = "add-learner"
    PROMOTE = "promote"
    # These two are empty, unless the platform joins whole nodes.
    DELETE_NODE = "delete-node"  # its member has been removed
    ADD_NODE = "add-node"

    @property
    def destructive(self) -> bool:
        """Return whether the procedure is part of deleting data or removing a member."""
        return self not in {
            Procedure.DEFRAGMENT,
            Procedure.DISARM,
            Procedure.SAVE_SNAPSHOT,
            Procedure.SAVE_MEMBER,
            Procedure.SAVE_ALL_MEMBERS,
            Procedure.SAVE_ENDPOINTS,
            Procedure.MOVE_LEADER,
            Procedure.MOVE_LEADER_AWAY,
            Procedure.OTHERS_HEALTHY,
            Procedure.PROMOTE,
            Procedure.ADD_NODE,
        }


class Remedy(Step, frozen=True, kw_only=True):
    """A runbook step that is a placeholder for the steps of a procedure.

    ``say``: when or why to run the procedure. If the plan has only one action, this text replaces
        the action's description, unless it is a ``heading``.
    ``argument``: a member's ID, the name of a snapshot, or URLs as words of a shell.
    ``platform``: the platform to which the advice applies.
    ``automatic``: offer the etcdscope command that runs the plan. ``say`` then states the fault.
    ``saved``: an earlier step has saved what that command discards.
    """

    procedure: Procedure
    argument: str = ""
    platform: str = ""
    automatic: bool = False
    saved: bool = False


def remedy(
    procedure: Procedure, say: str = "", argument: str = "", *, heading: bool = False
) -> Remedy:
    return Remedy(say, procedure=procedure, argument=argument, heading=heading)


def offer_fix(procedure: Procedure) -> Remedy:
    """Return the step that offers ``etcdscope fix``. It is left out if that would do nothing."""
    return Remedy("", procedure=procedure, automatic=True)


def alternative(condition: Step, *steps: Step) -> tuple[Step, ...]:
    """Return steps that are shown as one line until the reader asks: the sentence of the first."""
    return tuple(replace(step, alternative=condition.say) for step in (condition, *steps))
