"""The number and size of a cluster's keys, for ``top``."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from etcdscope.model.timeseries.window import Window
from etcdscope.tools.registry import view
from etcdscope.tools.registry.objects import DiffObject, RegistryObject

NOT_COUNTED = (
    "Keys are not counted here. An agent counts them once an hour; top --agent URL shows its"
    " counts. This command counts them once, slowly enough not to disturb etcd:"
)
COUNTED_LATER = (
    "top has only the latest count of the keys, which is from after the selected time. The web UI"
    " has earlier ones."
)


@dataclass(frozen=True, slots=True)
class KeyspaceStatus:
    """A key count and the growth since, or ``why`` there is none and the command to run."""

    counted: RegistryObject | None = None
    grown: DiffObject | None = None
    why: str = ""
    run: str = ""


KeyspaceQuery = Callable[[], Awaitable[KeyspaceStatus]]


def latest_count(window: Window | None, command: str) -> KeyspaceStatus:
    """Return the last count in a window, or the command that counts."""
    if window is None:
        return KeyspaceStatus(why=NOT_COUNTED, run=command)
    try:
        counts = view.counts_of(window)
    except view.NotCounted:  # its message is only right for an agent
        return KeyspaceStatus(why=NOT_COUNTED, run=command)
    latest = view.latest(counts)
    try:
        return KeyspaceStatus(latest, view.compared(counts))
    except view.NotCounted:
        return KeyspaceStatus(latest)
