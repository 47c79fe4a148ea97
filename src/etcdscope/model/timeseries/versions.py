"""Which release of etcd a member runs, and how that release behaves."""

from typing import TypeVar

from etcdscope.model.knowledge.behaviours import Behaviour
from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.model.signal import VERSION
from etcdscope.model.timeseries.window import Window, cached_per_window

T = TypeVar("T")


@cached_per_window
def member_version(window: Window, member: str) -> Version | None:
    """Return the version that the member has last reported, also if it is down by now."""
    if reported := window.string(member, VERSION, within=VERSION.keep):
        return version_of(reported)
    known = window.persisted.member(member)
    return version_of(known.version) if known else None


def holds(window: Window, member: str, behaviour: Behaviour[T]) -> bool:
    return behaviour.holds_for(member_version(window, member))
