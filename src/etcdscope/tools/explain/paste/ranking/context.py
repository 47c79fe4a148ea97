"""Lets the rest of a text choose the reason for a failure that its own line leaves open.

The typed commands, their order, and the members' addresses each can select a situation of
``core/reference/situations/``, whose steps then replace those of the failure.
"""

from collections.abc import Sequence
from itertools import takewhile
from typing import Final, Literal, NamedTuple

from etcdscope.model.incident import Step
from etcdscope.model.text.addresses import (
    host_of,
    host_port,
    hosts,
    is_address,
    is_local,
    split_url,
)
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.matching.situations import Match
from etcdscope.tools.explain.paste.outputs.rows import EtcdctlOutput, Row, rows_of
from etcdscope.tools.explain.paste.outputs.transcripts import outputs_in
from etcdscope.tools.explain.paste.ranking.ranks import ACTIONABLE_RANK, RankedProblem
from etcdscope.tools.explain.paste.reading.commands import TypedCommand, typed_commands

_OUTAGE: Final = regex(
    r"(?m)^Error: .*(?:deadline exceeded|timed out)|^cluster is unhealthy|\"health\": ?\"false"
    r"|:6443\b.{0,200}refused|etcdserver: request timed out"
)
_WORKS: Final = regex(r'(?m) is healthy|[|│,] ++true\b|"[rR]aftTerm"|"health": ?"true|^OK$| Ready ')
_ONE_ENDPOINT: Final = regex(r"--endpoints?[= ][^\s,]++(?!\S)|\bcurl ")
_REFUSED: Final = regex(r"(?mi)^error\b")
_ADDS: Final = regex(r"\bmember add\b(?!.*--learner)")
_DELETES_NODE: Final = regex(r"\bkubectl\s+delete\s+nodes?\b")
_STOPS: Final = regex(
    r"\bkubeadm reset\b|\b(?:systemctl|docker) (?:stop|kill) (?:etcd|k3s|rke2)\S*"
)
_STARTS: Final = regex(r"\bkubeadm (?:init|join)\b|\b(?:systemctl|docker) (?:re)?start\b")
_REMOVES: Final = regex(r"\bmember remove\b")
_SCALES: Final = regex(r"\b(?:kubectl|oc)\b.{0,80} scale ")
_MAJORITY_ANSWERS: Final = "endpoint-down"


class Reason(NamedTuple):
    """A situation that the context selects. ``summary`` replaces its explanation."""

    problem: RankedProblem
    summary: str
    confidence: Literal["likely", "possible"] = "possible"
    first_steps: tuple[Step, ...] = ()


def reason_in_context(
    main: RankedProblem, text: str, outputs: Sequence[EtcdctlOutput]
) -> Reason | None:
    """Return a better reason than the top-ranked problem, if the rest of the text shows one."""
    if main.rank < ACTIONABLE_RANK:
        return None
    return (
        _moved_member(main, rows_of(outputs, "members"))
        or _only_client_fails(main, outputs)
        or _scaled_without_members(main, text)
        or _from_commands(main, text)
    )


def _selected(name: str, main: RankedProblem, **values: str) -> RankedProblem:
    return RankedProblem(main.rank, Match(name, tuple(main.lines), values), main.lines)


def _moved_member(main: RankedProblem, members: Sequence[Row]) -> Reason | None:
    """A member publishes its client URL at every start, but its peer URL stays as it was stored."""
    announced = {row["id"]: row for row in members if row["client_addrs"]}
    odd = [
        row
        for row in announced.values()
        if hosts(row["peer_addrs"].split(",")).isdisjoint(hosts(row["client_addrs"].split(",")))
    ]
    if len(odd) != 1 or len(announced) == 1:  # the cluster may have a separate network for peers
        return None
    (member,) = odd
    stored = member["peer_addrs"]
    clients = hosts(url for url in member["client_addrs"].split(",") if not is_local(url))
    old, url = host_of(stored), split_url(stored)
    is_dialed = any(f"dial tcp {url.netloc}: " in line.full_text for line in main.lines)
    if not is_dialed or len(clients) != 1 or not all(map(is_address, (old, *clients))):
        return None
    (new,) = clients
    peer_url = f"{url.scheme}://{host_port(new, url.port)}"
    return Reason(
        _selected("member-has-moved", main, member_id=member["id"], peer_url=peer_url),
        f"The address of {member['name']} has probably changed: it serves clients at {new}, but"
        f" the member list has the peer URL {stored}, which the others cannot reach.",
        "likely",
        (Step(f"If you can, give the host its old address {old} again, and stop here."),),
    )


def _only_client_fails(main: RankedProblem, outputs: Sequence[EtcdctlOutput]) -> Reason | None:
    """A member list can rule out the other reasons for a quorum despite many failed endpoints."""
    members = rows_of(outputs, "members")
    if main.match.name != "minority-has-quorum" or not members:
        return None
    asked = {row["endpoint"] for row in rows_of(outputs, "health", "status")}
    asked.update(*(output.unreachable for output in outputs))
    listed = {url for row in members for url in row["client_addrs"].split(",")}
    if asked != listed or any(row["is_learner"] == "true" for row in members):
        return None
    return Reason(
        main,
        f"{main.resolve_entry()[1]['who']} gave no healthy response, yet the cluster has a quorum."
        " All members were asked and all vote, so etcdctl fails to reach a member that runs.",
    )


def _scaled_without_members(main: RankedProblem, text: str) -> Reason | None:
    if main.match.name != "name-not-in-initial-cluster":
        return None
    if not any(_SCALES.search(typed.command) for typed in typed_commands(text)):
        return None
    return Reason(
        main,
        "`kubectl scale` has added pods, but no members: the StatefulSet's --initial-cluster still"
        " lists only the old ones, so the new pods exit.",
        "likely",
        (
            Step(
                "Scale back to the number of members in `etcdctl member list`, and not below it.",
                "kubectl scale statefulset NAME --replicas=MEMBERS",
            ),
            Step(
                "Add one member at a time through the chart or the operator that installed etcd.",
                "helm upgrade RELEASE CHART --reuse-values --set replicaCount=COUNT",
            ),
            Step("Only without a chart or an operator:", branch="last-resort"),
        ),
    )


def _from_commands(main: RankedProblem, text: str) -> Reason | None:
    """Explain an outage by the commands before it."""
    commands = _until_outage(typed_commands(text))
    had_majority = main.match.name == _MAJORITY_ANSWERS
    if not commands or not (main.is_vague or had_majority):
        return None
    before = commands[:-1]
    for index, typed in reversed(list(enumerate(before))):
        if _WORKS.search(typed.output) or _REMOVES.search(typed.command):
            break  # what came earlier did no harm, or was completed
        if _REFUSED.search(typed.output):
            continue
        if _ADDS.search(typed.command):
            return Reason(
                _selected("added-member-not-started", main),
                "The failure follows `member add`. The new member counts for the quorum at once, so"
                " the cluster may have no majority until that member runs.",
            )
        if removal := _removal(typed, commands[index + 1 :]):
            return Reason(
                _selected("no-quorum", main),
                f"The failure follows {removal}. If a member of etcd ran there and is still in the"
                " member list, the cluster may have lost its quorum: one of two is no majority.",
            )
    since_success = takewhile(lambda typed: not _WORKS.search(typed.output), reversed(commands))
    if had_majority and any(map(_fails_for_cluster, since_success)):
        return Reason(
            _selected("no-quorum", main),
            "At first a majority of the members answered, but a later command failed. The cluster"
            " may have lost its quorum since, or that command asked only a member that is down.",
        )
    return None


def _fails_for_cluster(typed: TypedCommand) -> bool:
    """Return whether a command failed that neither asks one endpoint nor names those that fail."""
    is_of_endpoints = _ONE_ENDPOINT.search(typed.command) or outputs_in(typed.output)
    return bool(_OUTAGE.search(typed.output)) and not is_of_endpoints


def _until_outage(commands: list[TypedCommand]) -> list[TypedCommand]:
    """Return the commands up to the last one that failed, unless a later one shows a recovery."""
    for index, typed in reversed(list(enumerate(commands))):
        if _WORKS.search(typed.output):
            break
        if _OUTAGE.search(typed.output):
            return commands[: index + 1]
    return []


def _removal(typed: TypedCommand, later: Sequence[TypedCommand]) -> str:
    """Describe a command that took away another node than the one on which the failure shows."""
    if deleted := _DELETES_NODE.search(typed.command):
        return "" if any(_STARTS.search(one.command) for one in later) else f"`{deleted[0]}`"
    is_elsewhere = typed.host and later[-1].host not in ("", typed.host)
    undone = any(one.host == typed.host and _STARTS.search(one.command) for one in later)
    if not is_elsewhere or undone or not (stopped := _STOPS.search(typed.command)):
        return ""
    return f"`{stopped[0]}` on {typed.host}"
