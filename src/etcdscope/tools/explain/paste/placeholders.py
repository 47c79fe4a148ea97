"""Replaces the placeholders in commands, such as ENDPOINTS, with values from the pasted text.

A placeholder stays if the text has several candidates for it. The ID in `member remove` always
stays: a member that runs on a copied data directory logs the ID of a healthy one.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from etcdscope.model.incident import Step
from etcdscope.model.text.addresses import hosts, is_loopback
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import FATAL_LEVELS
from etcdscope.tools.explain.paste.outputs.rows import EtcdctlOutput, healthy_rows, rows_of
from etcdscope.tools.explain.paste.ports import USUAL_PORT, ports_in
from etcdscope.tools.explain.paste.ranking.ranks import RankedProblem
from etcdscope.tools.explain.paste.reading.evidence import PastedText

_PLACEHOLDER: Final = regex(r"(?<![\w$])(?:member (?:add|update|promote) )?[A-Z][A-Z_]++(?![\w=])")
# Only such values are inserted: a placeholder may be inside quotes, where quoting would not work.
_LITERAL: Final = regex(r"[\w/][\w.:/,@\-]*+")
_DATA_DIR: Final = regex(
    r"(?:\bdata-dir[= ]|ETCD_DATA_DIR=\"?|^data dir = )(/[\w.@/\-]++)(?=$|[,\"]| -| [\w\-]++=)"
    r"|(?<=[\s=(\"])(/[\w.@/\-]{1,200}?)/member/snap\b"
)
_JOINS: Final = regex(r"member add NAME|member promote \$")
_DIALED: Final = regex(r"dial tcp ([\w.\-]{1,255}+):(\d{1,5})\b")
_URL: Final = regex(r"https?://(?!localhost|127\.|0\.)[\w.\-]{1,255}+:2379\b")
_ENDPOINT: Final = regex(r"^(?:https?://)?[\w.\-]++:\d++")
_OWN_NAME: Final = regex(r"^starting an etcd server.*? name=(\S++)")
_OWN_PEER_URL: Final = regex(r"^starting an etcd server.*? initial-advertise-peer-urls=(\S++)")
# On other platforms the log shows a container path, but commands need the host path.
_ON_HOST: Final = ("", "systemd", "external")


def values_in(
    text: PastedText, outputs: Sequence[EtcdctlOutput], problem: RankedProblem, platform: str
) -> dict[str, str]:
    """Return the value of each placeholder that the text determines."""
    found = [
        _values_from_error(problem),
        _values_from_outputs(outputs),
        _values_from_member(outputs, problem),
        ports_in(text, outputs, problem),
    ]
    if platform in _ON_HOST:
        found.append(_values_from_log(text, problem))
    return {
        name: value for part in found for name, value in part.items() if _LITERAL.fullmatch(value)
    }


def with_values(steps: Iterable[Step], values: Mapping[str, str]) -> tuple[Step, ...]:
    """Return the steps with the values in their commands."""
    return tuple(step.reworded(step.say, _fill_command(step, values)) for step in steps)


def _fill_command(step: Step, values: Mapping[str, str]) -> str:
    def value(placeholder: str) -> str:
        verb, space, name = placeholder.rpartition(" ")
        explained = name in step.say  # the sentence says which value to choose
        is_other_url = name == "PEER_URL" and not _JOINS.search(step.run)
        if placeholder not in values or explained or is_other_url:
            return placeholder
        return verb + space + values[placeholder]

    run = USUAL_PORT.sub(lambda port: values.get(port[0], port[0]), step.run)
    return _PLACEHOLDER.sub(lambda found: value(found[0]), run)


def _unique(candidates: Iterable[str]) -> str:
    distinct = set(filter(None, candidates))
    return distinct.pop() if len(distinct) == 1 else ""


def _values_from_error(problem: RankedProblem) -> dict[str, str]:
    """Return the placeholder values for the target of a failed connection."""
    lines = "\n".join(line.full_text for line in problem.lines)
    dialed = [(host, port) for host, port in _DIALED.findall(lines) if not is_loopback(host)]
    etcd_targets = [(host, port) for host, port in dialed if port in ("2379", "2380")]
    peer = _unique(host for host, port in dialed if port == "2380")
    return {
        "HOST": _unique(host for host, _ in etcd_targets),
        "PORT": _unique(port for _, port in etcd_targets),
        "PEER_HOST": peer,
        "OTHER_MEMBER": peer,
        "ENDPOINT": _unique(_URL.findall(lines)),
    }


def _values_from_outputs(outputs: Sequence[EtcdctlOutput]) -> dict[str, str]:
    members, queried = rows_of(outputs, "members"), rows_of(outputs, "status", "health", "hashkv")
    endpoints = [row["client_addrs"].split(",")[0] for row in members if row["client_addrs"]]
    responded = [row["endpoint"] for row in queried]
    endpoints = endpoints or [
        *responded,
        *(endpoint for output in outputs for endpoint in output.unreachable),
    ]
    if not all(map(_ENDPOINT.fullmatch, endpoints)):  # talosctl prints nodes
        return {}
    leader = _unique(row["endpoint"] for row in healthy_rows(outputs) if row["is_leader"] == "true")
    only_member = members[0] if len(members) == 1 else {}
    return {
        "ENDPOINTS": ",".join(dict.fromkeys(endpoints)) if members or len(endpoints) > 1 else "",
        "ENDPOINT": _unique(endpoints),
        "ONE_ENDPOINT": _unique(endpoints) if only_member else "",
        "HEALTHY_NODE": only_member.get("name", ""),
        "LEADER_URL": leader,
        "member promote LEARNER_ID": _unique(
            row["id"] for row in members if row["is_learner"] == "true"
        ),
    }


def _values_from_member(outputs: Sequence[EtcdctlOutput], problem: RankedProblem) -> dict[str, str]:
    """Return the values of the one member that a finding in etcdctl's output is about."""
    subject = problem.resolve_entry()[1].get("who")
    rows = rows_of(outputs, "members", "status", "health")
    member_rows = [
        row
        for row in rows
        if subject and subject in (row["name"], row["endpoint"], row["peer_addrs"])
    ]
    return {
        "member update MEMBER_ID": _unique(row["id"] for row in member_rows),
        "ENDPOINT": _unique(row["endpoint"] for row in member_rows if ":" in row["endpoint"]),
    }


def _values_from_log(text: PastedText, problem: RankedProblem) -> dict[str, str]:
    """Return the settings of the member that wrote the log."""
    lines = [line.full_text for line in text.lines if not line.is_prose]
    if len(text.names) > 1:
        return {}
    crashed = any(line.parsed.level in FATAL_LEVELS for line in problem.lines)
    if problem.is_destructive and not crashed:  # the member to replace may be another one
        return {}
    paths = ("".join(value).rstrip("/") for line in lines for value in _DATA_DIR.findall(line))
    values = {"DATA_DIR": _unique(paths)}
    url = _unique(value for line in lines for value in _OWN_PEER_URL.findall(line))
    if crashed and url and not any(map(is_loopback, hosts(url.split(",")))):
        name = _unique(value for line in lines for value in _OWN_NAME.findall(line))
        values |= {"member add NAME": name, "PEER_URL": url}
    return values
