"""Named receivers, which get only the incidents that their matchers select."""

from collections.abc import Iterator
from dataclasses import dataclass

from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.matchers import LabelMatcher
from etcdscope.sinks.receivers import ReceiverOptions


@dataclass(frozen=True, slots=True)
class NamedReceiver:
    """One ``[receivers.NAME]`` table, which may have several destinations."""

    name: str
    matchers: tuple[LabelMatcher, ...]
    options: tuple[ReceiverOptions, ...]

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:
        for options in self.options:
            for queue in options.queues(clock):
                yield replace(queue, group=self.name, matchers=self.matchers)
