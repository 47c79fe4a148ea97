"""Named receivers, which get only the incidents that their matchers select."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.matchers import LabelMatcher
from etcdscope.agent.sinks.receivers import ReceiverOptions
from etcdscope.agent.sinks.receivers.notify_after import NotifyAfterOptions
from etcdscope.agent.sinks.receivers.repeat import RepeatOptions
from etcdscope.model.episode import DEFAULT_WAITS, Waits
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace


@dataclass(frozen=True, slots=True)
class NamedReceiver:
    """One ``[receivers.NAME]`` table, which may have several destinations."""

    name: str
    matchers: tuple[LabelMatcher, ...]
    options: tuple[ReceiverOptions, ...]

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:
        for queue in _queues_of_table(self.options, clock):
            yield replace(queue, group=self.name, matchers=self.matchers)


def queues_of(agent: Sequence[ReceiverOptions], clock: Clock) -> Iterator[ReceiverQueue]:
    """Yield all queues of an agent. Those that reach people inherit its waits; programs do not."""
    waits = _waits_in(agent) or DEFAULT_WAITS
    for queue in _queues_of_table(agent, clock):
        inherits = queue.notify_after is None and (queue.pages or queue.alerts)
        yield replace(queue, notify_after=waits) if inherits else queue


def _queues_of_table(table: Sequence[ReceiverOptions], clock: Clock) -> Iterator[ReceiverQueue]:
    """Yield the queues of ``[agent]`` or of a named receiver, with its interval and its waits."""
    interval = next((one.seconds() for one in table if isinstance(one, RepeatOptions)), 0.0)
    waits = _waits_in(table)
    for options in table:
        for queue in options.queues(clock):
            has_own_interval = queue.group or queue.resend_seconds or queue.repeat_seconds
            yield replace(
                queue,
                repeat_seconds=queue.repeat_seconds if has_own_interval else interval,
                notify_after=waits if waits and not queue.group else queue.notify_after,
            )


def _waits_in(table: Sequence[ReceiverOptions]) -> Waits | None:
    return next((one.waits() for one in table if isinstance(one, NotifyAfterOptions)), None)
