"""Compares outputs of etcdctl that each look healthy: of two moments, hosts or commands."""

from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Final

from etcdscope.model.formatting import listed
from etcdscope.model.numbers import whole
from etcdscope.model.regex import regex
from etcdscope.paste.outputs.rows import Kind, Printed
from etcdscope.paste.outputs.transcripts import by_host, outputs_in
from etcdscope.paste.outputs.verdicts import OutputFinding

# After such a command, two outputs differ for a good reason.
_CHANGES: Final = regex(
    r"\bmember (?:add|remove)|Member \w++ (?:added|removed)|kubeadm (?:join|reset)|delete node"
    r"|move-leader|systemctl (?:(?:re)?start|enable)|snapshot restore|etcd leave|--cluster-reset"
    r"|\| (?:\S++ ){0,6}?sh -|--server |k0s (?:start|install)"
)


def contradictions(outputs: Sequence[Printed], text: str) -> Iterator[OutputFinding]:
    """Yield what only several outputs together show."""
    if len(outputs) > 1 or by_host(text):
        pieces = ((one, outputs_in(one)) for one in reversed(_CHANGES.split(text)))
        since, later = next((one for one in pieces if one[1]), ("", []))
        yield from _rising_term(_whole(later, "status"))
        yield from _not_asked(_whole(later, "members"), _whole(later, "status"))
        yield from _strangers(_whole(later, "members"))
        yield from _lists_of_hosts(since)


def _whole(outputs: Sequence[Printed], kind: Kind) -> list[Printed]:
    return [one for one in outputs if one.kind == kind and one.rows and not one.cut]


def _rising_term(statuses: Sequence[Printed]) -> Iterator[OutputFinding]:
    """Find more elections between the last two than a restart of each member takes."""
    if len(statuses) < 2:
        return
    before, after = statuses[-2:]
    low, high = (max(whole(t) or 0 for t in one.column("raft_term")) for one in (before, after))
    same = all(before.column(name) == after.column(name) for name in ("id", "version"))
    if same and low and high - low > max(len(after.rows), 3):
        yield OutputFinding("term-rises", {"low": str(low), "high": str(high)})


def _not_asked(lists: Sequence[Printed], statuses: Sequence[Printed]) -> Iterator[OutputFinding]:
    """Find a member without a row. One row is no hint: etcdctl asks one endpoint by default."""
    if not (lists and statuses) or statuses[-1].unreached:
        return
    answered = statuses[-1].column("id")
    absent = [row["name"] for row in lists[-1].rows if row["name"] and row["id"] not in answered]
    if absent and len(answered) > 1 and answered < lists[-1].column("id"):
        yield OutputFinding("member-without-status", {"who": listed(absent)})


def _strangers(lists: Sequence[Printed]) -> Iterator[OutputFinding]:
    """Find two lists with a common peer URL and no common member, whoever printed them."""
    for one, other in combinations(lists, 2):
        related = one.column("peer_addrs") & other.column("peer_addrs")
        if related and one.column("id").isdisjoint(other.column("id")):
            yield OutputFinding("hosts-list-other-members")


def _lists_of_hosts(text: str) -> Iterator[OutputFinding]:
    """Find two hosts that list other members: with a common peer URL, or only themselves."""
    lists = {
        host: one
        for host, own in by_host(text).items()
        for one in _whole(outputs_in(own), "members")
        if "grep " not in own
    }
    for (host, one), (another, other) in combinations(lists.items(), 2):
        related = one.column("peer_addrs") & other.column("peer_addrs")
        alone = len(one.rows) == len(other.rows) == 1
        if (related or alone) and one.column("id") != other.column("id"):
            yield OutputFinding("hosts-list-other-members", {"who": listed((host, another))})
            return
