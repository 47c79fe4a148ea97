"""Compares etcdctl outputs that each look healthy with each other, and with etcd's settings."""

from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Final

from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.matching.settings import founding_members
from etcdscope.tools.explain.paste.outputs.rows import EtcdctlOutput, Kind
from etcdscope.tools.explain.paste.outputs.transcripts import outputs_in, split_by_host
from etcdscope.tools.explain.paste.outputs.verdicts import OutputFinding
from etcdscope.tools.explain.paste.reading.evidence import PastedText

# After such a command, two outputs differ for a good reason.
_CLUSTER_CHANGE: Final = regex(
    r"\bmember (?:add|remove)|Member \w++ (?:added|removed)|kubeadm (?:join|reset)|delete node"
    r"|move-leader|systemctl (?:(?:re)?start|enable)|snapshot restore|etcd leave|--cluster-reset"
    r"|\| (?:\S++ ){0,6}?sh -|--server |k0s (?:start|install)"
)
_DEFAULT_PEER_URL: Final = "http://localhost:2380"


def contradictions(outputs: Sequence[EtcdctlOutput], text: str) -> Iterator[OutputFinding]:
    """Yield the findings that require more than one output."""
    if len(outputs) > 1 or split_by_host(text):
        pieces = ((piece, outputs_in(piece)) for piece in reversed(_CLUSTER_CHANGE.split(text)))
        text_since_change, recent_outputs = next((pair for pair in pieces if pair[1]), ("", []))
        yield from _rising_term(_complete_outputs(recent_outputs, "status"))
        yield from _members_without_status(
            _complete_outputs(recent_outputs, "members"),
            _complete_outputs(recent_outputs, "status"),
        )
        yield from _disjoint_member_lists(_complete_outputs(recent_outputs, "members"))
        yield from _hosts_disagree(text_since_change)


def ignored_settings(
    outputs: Sequence[EtcdctlOutput], paste: PastedText
) -> Iterator[OutputFinding]:
    """Report a member that lists only itself, although its settings found a cluster of several."""
    lists = _complete_outputs(outputs, "members")
    founders = max(founding_members(paste), key=len, default=set[str]())
    was_changed = _CLUSTER_CHANGE.search(paste.head.decode(errors="replace"))
    if len(founders) < 2 or not lists or any(len(output.rows) > 1 for output in lists):
        return
    (member,) = lists[-1].rows
    if member["peer_addrs"] == _DEFAULT_PEER_URL:
        yield OutputFinding("alone-with-default-identity")
    elif not was_changed:
        values = {"who": member["name"], "count": str(len(founders))}
        yield OutputFinding("alone-despite-settings", values)


def _complete_outputs(outputs: Sequence[EtcdctlOutput], kind: Kind) -> list[EtcdctlOutput]:
    return [
        output for output in outputs if output.kind == kind and output.rows and not output.truncated
    ]


def _rising_term(statuses: Sequence[EtcdctlOutput]) -> Iterator[OutputFinding]:
    """Report if the term rose more between the last two outputs than a rolling restart explains."""
    if len(statuses) < 2:
        return
    before, after = statuses[-2:]
    low, high = (
        max(parse_uint(term) or 0 for term in output.column("raft_term"))
        for output in (before, after)
    )
    same_members = all(before.column(name) == after.column(name) for name in ("id", "version"))
    if same_members and low and high - low > max(len(after.rows), 3):
        yield OutputFinding("term-rises", {"low": str(low), "high": str(high)})


def _members_without_status(
    lists: Sequence[EtcdctlOutput], statuses: Sequence[EtcdctlOutput]
) -> Iterator[OutputFinding]:
    """Report members without a status row. A single row is etcdctl's default, and is ignored."""
    if not (lists and statuses) or statuses[-1].unreachable:
        return
    responded = statuses[-1].column("id")
    absent = [row["name"] for row in lists[-1].rows if row["name"] and row["id"] not in responded]
    if absent and len(responded) > 1 and responded < lists[-1].column("id"):
        yield OutputFinding("member-without-status", {"who": join_with_and(absent)})


def _disjoint_member_lists(lists: Sequence[EtcdctlOutput]) -> Iterator[OutputFinding]:
    """Report two member lists that share a peer URL but no member ID."""
    for output, other in combinations(lists, 2):
        related = output.column("peer_addrs") & other.column("peer_addrs")
        if related and output.column("id").isdisjoint(other.column("id")):
            yield OutputFinding("hosts-list-other-members")


def _hosts_disagree(text: str) -> Iterator[OutputFinding]:
    """Report two hosts whose member lists differ, and share a peer URL or have one member each."""
    lists = {
        host: output
        for host, transcript in split_by_host(text).items()
        for output in _complete_outputs(outputs_in(transcript), "members")
        if "grep " not in transcript
    }
    for (host, output), (other_host, other) in combinations(lists.items(), 2):
        related = output.column("peer_addrs") & other.column("peer_addrs")
        both_single = len(output.rows) == len(other.rows) == 1
        if (related or both_single) and output.column("id") != other.column("id"):
            yield OutputFinding(
                "hosts-list-other-members", {"who": join_with_and((host, other_host))}
            )
            return
