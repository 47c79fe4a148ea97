"""The rules that decide whether a fault that is due adds a message to an open thread."""

from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.causes import SYMPTOMS
from etcdscope.core.diagnose.lifecycle.notifying import SETTLED_SECONDS
from etcdscope.core.diagnose.lifecycle.severity import DOWNGRADE_AFTER_SECONDS
from etcdscope.core.diagnose.policy.kinds import MEASURED, is_urgent, urgent_causes
from etcdscope.core.diagnose.policy.repair import seconds_to_wait
from etcdscope.core.diagnose.policy.thread import Thread, next_step
from etcdscope.core.diagnose.recurrence import is_same_fault
from etcdscope.model.decision import Action, Decision
from etcdscope.model.incident import Incident


class ThreadUpdate(Struct, frozen=True, kw_only=True):
    """A thread, and an incident of its problem that is ``due``.

    ``brief``: it is due only because it keeps returning. ``changed_at``: the time of its last
    event. ``has_news``: that event was not considered yet. ``others``: the rest of its outage.
    ``beside_another``: the thread is that of another fault, which is still present.
    ``by_repair``: the repair of the fault that a chat was told of brings it on purpose.
    """

    thread: Thread
    due: Incident
    brief: bool
    in_chat: bool
    beside_another: bool = False
    by_repair: bool = False
    changed_at: float
    has_news: bool
    others: tuple[Incident, ...]

    @property
    def seen_at(self) -> float:
        return self.due.episode.span.seen_at if self.due.episode else inf

    @property
    def is_milder(self) -> bool:
        return self.due.severity < self.thread.told.severity

    @property
    def is_same_fault(self) -> bool:
        return is_same_fault(self.due.fault, self.thread.told.fault)


def more_severe(update: ThreadUpdate) -> Decision | None:
    if update.due.severity > update.thread.told.severity:
        return Decision(Action.SEND, "it has become critical")
    return None


def reported_as_over(update: ThreadUpdate) -> Decision | None:
    if not update.thread.state.past:
        return None
    if update.due.fault_is_present:
        return Decision(Action.SEND, "it was reported as over, and has returned")
    return Decision(Action.WITHHOLD, "it was reported as over, and still is")


def repair_under_way(update: ThreadUpdate) -> Decision | None:
    if update.by_repair and update.seen_at - update.changed_at < seconds_to_wait(update.due):
        return Decision(Action.WAIT, "the repair brings it, and has not stalled yet")
    return None


def new_alarm_or_data(update: ThreadUpdate) -> Decision | None:
    if urgent_causes(update.due) - urgent_causes(update.thread.told):
        return Decision(Action.SEND, "it has led to an alarm, or to lost or wrong data")
    return None


def another_episode(update: ThreadUpdate) -> Decision | None:
    if update.brief and (update.is_same_fault or update.thread.state.brief):
        return Decision(Action.WITHHOLD, "it has returned before its end was sent")
    return None


def now_lasting(update: ThreadUpdate) -> Decision | None:
    if update.thread.state.brief and update.is_same_fault:
        return Decision(Action.SEND, "it was reported as short, and now it lasts")
    return None


def recently_critical(update: ThreadUpdate) -> Decision | None:
    episodes = (one.episode for one in (update.due, update.thread.latest, *update.others))
    seen = (episode.critical.seen_at for episode in episodes if episode and episode.critical)
    if update.is_milder and update.seen_at - max(seen, default=-inf) < DOWNGRADE_AFTER_SECONDS:
        return Decision(Action.WAIT, "the problem was critical in the last 30 s")
    return None


def unchanged(update: ThreadUpdate) -> Decision | None:
    told, due = update.thread.told, update.due
    has_news = update.has_news and due.summary != told.summary
    if (due.fault, due.severity) == (told.fault, told.severity) and not has_news:
        return Decision(Action.WITHHOLD, "only its numbers have changed")
    return None


def unsettled(update: ThreadUpdate) -> Decision | None:
    if update.brief or is_urgent(update.due):
        return None
    if update.due.recovering or update.seen_at - update.changed_at < SETTLED_SECONDS:
        return Decision(Action.WAIT, "it is recovering, or its diagnosis is less than 10 s old")
    return None


def keeps_alert_current(update: ThreadUpdate) -> Decision | None:
    if not (update.in_chat or update.beside_another):
        return Decision(Action.SEND, "the receiver is no chat, and updates its alert in place")
    return None


def no_longer_critical(update: ThreadUpdate) -> Decision | None:
    may_hover = update.is_same_fault and update.due.cause in MEASURED
    if update.is_milder and not may_hover:
        return Decision(Action.SEND, "the worst is over, but the cluster is not whole yet")
    return None


def same_next_step(update: ThreadUpdate) -> Decision | None:
    is_symptom = update.due.cause in SYMPTOMS and bool(update.others)
    if is_symptom or next_step(update.due) in update.thread.state.steps:
        return Decision(Action.WITHHOLD, "the chat already knows what to do")
    return None


def new_next_step(_: ThreadUpdate) -> Decision:
    return Decision(Action.SEND, "there is something else to do, or on another member")


# The first rule that applies decides.
RULES: Final = (
    more_severe,
    reported_as_over,
    repair_under_way,
    new_alarm_or_data,
    another_episode,
    now_lasting,
    recently_critical,
    unchanged,
    unsettled,
    keeps_alert_current,
    no_longer_critical,
    same_next_step,
    new_next_step,
)
