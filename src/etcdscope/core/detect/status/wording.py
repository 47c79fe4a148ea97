"""Says in a clause what the members' statuses mean for their clients."""

from collections.abc import Iterable, Sequence
from typing import Final

from etcdscope.core.detect.status.direct import is_freeze_proven
from etcdscope.core.detect.status.members import status
from etcdscope.model.status import Condition, Indication, Service
from etcdscope.model.timeseries.window import Window

NO_MEMBER_SERVES: Final = "No member completes requests"
MOST_REQUESTS_FAIL: Final = "Most requests fail"
NO_MEMBER_SERVES_WELL: Final = "Requests through every member stall or fail"
OF_ALL_CLIENTS: Final = (NO_MEMBER_SERVES, MOST_REQUESTS_FAIL, NO_MEMBER_SERVES_WELL)
# The variant of a finding that names several candidates. Its title then claims none of them.
UNCONFIRMED: Final = "unconfirmed"

# For one member, and for several.
_PREDICATES: Final = {
    Condition.LEADERLESS: ("has no leader", "have no leader"),
    Condition.ISOLATED: ("does not hear the leader", "do not hear the leader"),
    Condition.STALLED: ("writes nothing to its disk", "write nothing to their disks"),
    Condition.NEVER_STARTED: ("has never started", "have never started"),
    Condition.JOINING: ("is joining", "are joining"),
    Condition.DRAINING: ("is shutting down", "are shutting down"),
    Condition.STOPPED: ("was shut down", "were shut down"),
    Condition.STARTING: ("is starting", "are starting"),
    Condition.FROZEN: ("is frozen", "are frozen"),
    Condition.DOWN: ("is down", "are down"),
}
_BY_INDICATION: Final = {
    Indication.HEARS_NOBODY: ("is cut off from its peers", "are cut off from each other"),
    Indication.LOST_BY_PEERS: ("is down, frozen or cut off", "are down, frozen or cut off"),
}


def describe(window: Window, members: Iterable[str]) -> list[str]:
    """Return clauses such as "m1 and m2 are frozen", for members that fail their clients."""
    alike: dict[tuple[str, str], list[str]] = {}
    for member in sorted(members, key=window.label):
        alike.setdefault(_predicate(window, member), []).append(member)
    return [f"{window.labels(ids)} {forms[len(ids) > 1]}" for forms, ids in alike.items()]


def cut_off_or_no_quorum(
    window: Window,
    asked: Sequence[str],
    unseen: Iterable[str],
    why: str = "cannot be asked from here",
) -> str:
    """Return the sentence for members without a leader, if the others may have one."""
    names, (verb, has) = window.labels(asked), ("is", "has") if len(asked) == 1 else ("are", "have")
    return (
        f"Quorum lost, or {names} {verb} cut off: {names} {has} no working leader, and"
        f" {window.labels(unseen)} {why}"
    )


def describe_condition(name: str, condition: Condition) -> str:
    return f"{name} {_PREDICATES[condition][0]}"


def _predicate(window: Window, member: str) -> tuple[str, str]:
    one = status(window, member)
    if one.condition is Condition.FROZEN and not is_freeze_proven(window, member):
        return "does not answer", "do not answer"
    if one.indication in _BY_INDICATION:
        return _BY_INDICATION[one.indication]
    if one.condition is Condition.ISOLATED and one.stale:
        return "was cut off, and has no leader", "were cut off, and have no leader"
    if one.condition in _PREDICATES:
        return _PREDICATES[one.condition]
    if one.service is Service.BADLY:
        return "stalls or fails requests", "stall or fail requests"
    return "completes no request", "complete no request"
