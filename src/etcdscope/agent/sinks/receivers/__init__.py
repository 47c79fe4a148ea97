"""The kinds of receivers: one file for each, which also declares its options.

The options are the fields of a frozen dataclass. ``webhook`` is the flag ``--webhook`` of `serve`,
the key ``webhook`` under ``[agent]`` of its file, and the variable ``ETCDSCOPE_WEBHOOK``. The text
in ``metadata["help"]`` describes all three. An option with ``metadata["secret"]`` has no flag.

A ``[receivers.NAME]`` table has the same keys. It takes those with ``metadata["inherited"]`` from
``[agent]``, unless it sets the first of them, which is the address of the server.
"""

from collections.abc import Iterable
from importlib import import_module
from pkgutil import iter_modules
from typing import Protocol, TypeVar

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.model.protocols import Clock


class ReceiverOptions(Protocol):
    """The user's settings for one kind of receiver."""

    def queues(self, clock: Clock) -> Iterable[ReceiverQueue]:
        """Return a queue for each configured receiver. Errors: ``SettingsError``."""


Declared = TypeVar("Declared", bound=ReceiverOptions)
_declared: list[type[ReceiverOptions]] = []


def receiver(options: type[Declared]) -> type[Declared]:
    """Register a kind of receiver by its options."""
    _declared.append(options)
    return options


def receivers() -> tuple[type[ReceiverOptions], ...]:
    """Return the options of all kinds of receivers, sorted by file name."""
    for module in iter_modules(__path__, f"{__name__}."):
        import_module(module.name)
    return tuple(sorted(_declared, key=lambda options: options.__module__))
