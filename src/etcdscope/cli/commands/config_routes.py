"""config routes: passes invented incidents through the agent's router, and sends nothing."""

import os
import sys
from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from pathlib import Path
from typing import Annotated, Final

from cyclopts import Parameter
from msgspec import Struct

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.matchers import BUILT_IN_LABELS, CAUSE_LABELS, parse_matchers
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.cli import FAILED
from etcdscope.cli.configuration.file import Configuration, read
from etcdscope.cli.configuration.matcher_warnings import KnownCluster, matcher_warnings
from etcdscope.cli.configuration.receiver_settings import NONE_GIVEN, receivers_of, verify_receivers
from etcdscope.cli.configuration.thresholds import default_thresholds
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.core.diagnose.accepting import acceptance_of
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.acceptance import AcceptedCauses
from etcdscope.model.episode import NO_WAITS
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.incident_labels import AGENT_CAUSES, UNNAMED
from etcdscope.model.records import replace
from etcdscope.model.text.printable import one_line
from etcdscope.output.terminal.columns import columns
from etcdscope.runtime.clock import SystemClock

_CAUSES_SHOWN: Final = 3


class ReceiverRoute(Struct, frozen=True, kw_only=True):
    """``severities``, ``causes``: those for which it is notified, unless it is for all or none."""

    receiver: str
    matchers: tuple[str, ...]
    notified: bool
    severities: tuple[str, ...] = ()
    causes: tuple[str, ...] = ()


def routes(
    file: Annotated[Path, Parameter(help="The TOML file.")],
    /,
    *labels: Annotated[
        str, Parameter(help="Labels of the incident, such as cluster=prod severity=critical.")
    ],
    json: Annotated[bool, Parameter(negative="", help="Print JSON.")] = False,
) -> int:
    """Print who would be notified of an incident. Exit code 1 if nobody would.

    The incident also gets the labels of its cluster. Nothing is sent, and silences do not apply.
    """
    configuration = read(file)
    incident = _incident_labels(labels, configuration)
    receivers = receivers_of(NONE_GIVEN, configuration, os.environ)
    verify_receivers(receivers, configuration)
    queues = [queue for one in receivers for queue in one.queues(SystemClock()) if queue.wants]
    accepted = AcceptedCauses(
        tuple(configuration.acceptances.values()), incident["cluster"], incident
    )
    candidates = _candidates(incident, accepted)
    reasons = sorted({one.accepted for one in candidates if one.accepted})
    notice(*(f"No receiver gets what is accepted: {reason}" for reason in reasons))
    found = sorted(_routed(queues, incident, candidates), key=lambda route: not route.notified)
    if json:
        write_json({"labels": incident, "routes": found})
    else:
        sys.stdout.writelines(f"{one_line(line)}\n" for line in _lines(incident, found))
    return 0 if any(route.notified for route in found) else FAILED


def _incident_labels(words: Sequence[str], file: Configuration) -> dict[str, str]:
    matchers = parse_matchers(words)
    given = {"cause" if one.name in CAUSE_LABELS else one.name: one.value for one in matchers}
    if len(given) < len(matchers) or any(one.operator != "=" for one in matchers):
        raise SettingsError("An incident has one value for each label; write LABEL=VALUE.")
    clusters = [KnownCluster(name, one.labels or {}) for name, one in file.clusters.items()]
    if len(clusters) > 1 and "cluster" not in given:
        raise SettingsError(
            f"The file has several clusters; name one, as in cluster={clusters[0].name}."
        )
    warnings = (*file.discovery.problems, *matcher_warnings(matchers, clusters or None))
    notice(*(f"warning: {warning}" for warning in warnings))
    name = given.get("cluster") or next(iter(file.clusters), UNNAMED)
    configured = file.table_of(name).cluster().labels or {}
    own = {label: value for label, value in configured.items() if label not in BUILT_IN_LABELS}
    return {"cluster": name} | own | given


def _candidates(labels: Mapping[str, str], accepted: AcceptedCauses) -> list[Incident]:
    """Return an incident for every severity and cause that the labels leave open."""
    severities = [one for one in Severity if labels.get("severity") in (None, str(one))]
    causes = {labels["cause"]} if "cause" in labels else default_thresholds().keys() - AGENT_CAUSES
    return [_incident(labels, *pair, accepted) for pair in product(causes, severities)]


def _routed(
    queues: Sequence[ReceiverQueue], labels: Mapping[str, str], candidates: Sequence[Incident]
) -> Iterator[ReceiverRoute]:
    severities, causes = {one.severity for one in candidates}, {one.cause for one in candidates}
    outbox = Outbox((replace(one, notify_after=NO_WAITS) for one in queues), SystemClock())
    outbox.describe(ClusterLabels(labels["cluster"], labels, alone=True))
    outbox.put(Event(EventKind.OPENED, one.opened_at, one.cluster, one) for one in candidates)
    for queue in queues:
        sent = [notification.about for notification in outbox.router.sent_to(queue.name)]
        levels, names = sorted({one.severity for one in sent}), sorted({one.cause for one in sent})
        yield ReceiverRoute(
            receiver=queue.name,
            matchers=tuple(map(str, queue.matchers)),
            notified=bool(sent),
            severities=tuple(map(str, levels)) if len(levels) < len(severities) else (),
            causes=tuple(names) if len(names) < len(causes) else (),
        )


def _incident(
    labels: Mapping[str, str], cause: str, severity: Severity, accepted: AcceptedCauses
) -> Incident:
    incident = Incident(
        id=f"{cause}-{severity}",
        cluster=labels.get("cluster_id", ""),
        cause=cause,
        subject=Subject.member(labels["member"]) if "member" in labels else Subject(),
        severity=severity,
        summary=cause,
        confidence=1.0,
        since=0.0,
        opened_at=0.0,
    )
    now = SystemClock().now()
    acceptance = acceptance_of(incident, [incident.subject], accepted, now, quorum_lost=False)
    return replace(incident, accepted=acceptance.reason) if acceptance else incident


def _lines(labels: Mapping[str, str], found: Sequence[ReceiverRoute]) -> Iterator[str]:
    yield "Incident: " + " ".join(f"{name}={value}" for name, value in labels.items())
    if found:
        rows = [(one.receiver, _answer(one), ", ".join(one.matchers)) for one in found]
        table = columns([("RECEIVER", "NOTIFIED", "MATCHERS"), *rows])
        yield from (line.body.plain for line in table)
    if not any(route.notified for route in found):
        yield "Nobody would be notified."


def _answer(route: ReceiverRoute) -> str:
    conditions = [f"if {' or '.join(route.severities)}"] if route.severities else []
    if len(route.causes) > _CAUSES_SHOWN:
        conditions.append(f"for {len(route.causes)} causes")
    elif route.causes:
        conditions.append(f"for {' or '.join(route.causes)}")
    return ", ".join(conditions) or ("yes" if route.notified else "no")
