"""Finds which configured receiver continues which queue, after a restart or a reload.

Queue names are numbered by position, so that removing the first of two Slack channels renames the
second. Its queue, and the ends that it is owed, must follow it.
"""

import hashlib
from collections.abc import Collection, Mapping

from etcdscope.agent.sinks.deliver import ReceiverQueue


def fingerprint(receiver: ReceiverQueue) -> str:
    """Return an identity of the receiver's kind and destination that reveals no secret."""
    kind = receiver.sink.name.split()[0]
    return hashlib.sha256(f"{kind} {receiver.destination}".encode()).hexdigest()


def successors(
    old: Mapping[str, str], new: Mapping[str, str], replaceable: Collection[str]
) -> dict[str, str]:
    """Return new queue names by old ones. ``old``, ``new``: fingerprints by name.

    A ``replaceable`` queue also passes to another destination under the same name, as when a wrong
    URL is corrected.
    """
    renamed = {name: name for name in old if new.get(name) == old[name]}
    for old_name in [name for name in old if name not in renamed]:
        same = (name for name in new if new[name] == old[old_name] and name not in renamed.values())
        if new_name := next(same, None):
            renamed[old_name] = new_name
    for name in replaceable:
        if name not in renamed and name in new and name not in renamed.values():
            renamed[name] = name
    return renamed
