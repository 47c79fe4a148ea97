"""The rules that decide whether a thread ends, once its incident is over."""

from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.policy.kinds import MEASURED, is_part_of_outage, is_urgent
from etcdscope.core.diagnose.policy.repair import CLIENT_RESTART_SECONDS, FORCED, REPAIR_SECONDS
from etcdscope.core.diagnose.policy.thread import SUCCESSION_SECONDS, Thread, has_recovered
from etcdscope.core.diagnose.recurrence import RECURRENCE_WINDOW_SECONDS, Recurrence
from etcdscope.model.decision import Action, Decision

MIN_QUIET_SECONDS: Final = 300.0
# A fault with longer pauses has no third episode within the window.
MAX_QUIET_SECONDS: Final = RECURRENCE_WINDOW_SECONDS / 2


class ThreadEnd(Struct, frozen=True, kw_only=True):
    """A thread whose incident is over.

    ``merged``: into one that has its own thread. ``goes_on``: an open incident without a thread
    belongs to the same problem. ``half_replaced``: a chat waits for a new member to vote.
    ``two_voters``: it is the thread of a chat, and the cluster has two voters.
    """

    thread: Thread
    recurrence: Recurrence
    merged: bool
    goes_on: bool
    half_replaced: bool = False
    two_voters: bool = False
    in_chat: bool = False
    now: float

    @property
    def may_return(self) -> bool:
        needed = min(max(2 * self.recurrence.longest_pause, MIN_QUIET_SECONDS), MAX_QUIET_SECONDS)
        return self.thread.quiet_seconds(self.now) < needed


def merged(end: ThreadEnd) -> Decision | None:
    if end.merged:
        return Decision(Action.SEND, "it continues in another thread")
    return None


def problem_goes_on(end: ThreadEnd) -> Decision | None:
    if end.goes_on:
        return Decision(Action.WAIT, "another incident of this fault or outage is open")
    return None


def replacement_under_way(end: ThreadEnd) -> Decision | None:
    if end.half_replaced and end.thread.latest.ended_by == "removal":
        return Decision(Action.WAIT, "its member was removed, and the new one does not vote yet")
    return None


def regrowth_under_way(end: ThreadEnd) -> Decision | None:
    is_recent = end.thread.quiet_seconds(end.now) < REPAIR_SECONDS
    if end.two_voters and end.thread.latest.cause == FORCED and is_recent:
        return Decision(Action.WAIT, "a cluster that was forced down to one has two members so far")
    return None


def restore_under_way(end: ThreadEnd) -> Decision | None:
    is_recent = end.thread.quiet_seconds(end.now) < CLIENT_RESTART_SECONDS
    if end.in_chat and end.thread.ended_by_restore and is_recent:
        return Decision(Action.WAIT, "etcd was restored, and its clients are restarted next")
    return None


def ended_by_people(end: ThreadEnd) -> Decision | None:
    if is_urgent(end.thread.told) or not has_recovered(end.thread.latest):
        return Decision(Action.SEND, "a repair of data, a removal or a setting has ended it")
    return None


def may_return(end: ThreadEnd) -> Decision | None:
    if end.thread.state.brief and end.may_return:
        return Decision(Action.WAIT, "it keeps returning, and has not been away for long")
    return None


def may_hover(end: ThreadEnd) -> Decision | None:
    if end.thread.told.cause in MEASURED and end.may_return:
        return Decision(Action.WAIT, "its value has not been below the threshold for long")
    return None


def outage_just_ended(end: ThreadEnd) -> Decision | None:
    thread = end.thread
    if is_part_of_outage(thread.told) and thread.quiet_seconds(end.now) < SUCCESSION_SECONDS:
        return Decision(Action.WAIT, "a member that is still missing may get its own incident")
    return None


def over(_: ThreadEnd) -> Decision:
    return Decision(Action.SEND, "the cluster has recovered")


# The first rule that applies decides.
RULES: Final = (
    merged,
    problem_goes_on,
    replacement_under_way,
    regrowth_under_way,
    restore_under_way,
    ended_by_people,
    may_return,
    may_hover,
    outage_just_ended,
    over,
)
