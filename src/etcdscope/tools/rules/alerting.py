"""The detectors that metrics alone can stand in for, as alerting rules."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from string import Template
from types import MappingProxyType

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import Detector
from etcdscope.core.diagnose.causes import TABLE
from etcdscope.core.reference import rules
from etcdscope.core.reference.entries import RuleEntry
from etcdscope.model.knowledge.scrape_labels import RULE_CLUSTER_LABELS, RULE_SELECTOR
from etcdscope.model.text.formatting import numbered_steps
from etcdscope.tools.explain.causes import runbook
from etcdscope.tools.rules.members import REPLICAS, without_replicas

SEVERITIES = ("info", "warning", "critical")
# Some set-ups drop the label `instance`.
_MEMBER = "{{ or $labels.instance $labels.pod }}"


@dataclass(frozen=True, slots=True)
class RuleSettings:
    """How rules find the members.

    ``selector``: matchers of their series, as in PromQL's braces. ``cluster``: the labels that all
    members of a cluster have in common, and that together tell clusters apart. ``runbook_url``:
    what comes before a cause in the link to its runbook; empty for no links.
    ``object_labels``: of the PrometheusRule, by which a Prometheus selects it.
    """

    selector: str = RULE_SELECTOR
    cluster: tuple[str, ...] = RULE_CLUSTER_LABELS
    runbook_url: str = ""
    object_labels: Mapping[str, str] = field(default_factory=dict)

    def filled(self, expr: str, limits: Mapping[str, str] = MappingProxyType({})) -> str:
        """Return PromQL without its blanks."""
        blanks = {"etcd": self.selector, "cluster": ", ".join(self.cluster)}
        template = Template(expr.replace('"$1"', '"$$1"'))  # that one is label_replace's own
        return template.substitute(limits, replicas=REPLICAS, **blanks)


@dataclass(frozen=True, slots=True)
class AlertingRule:
    """One rule, in the terms of Prometheus."""

    alert: str
    expr: str
    hold: str
    labels: Mapping[str, str]
    annotations: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Inhibition:
    """While the alert ``source`` fires, Alertmanager mutes ``targets`` with the same labels."""

    source: str
    targets: tuple[str, ...]
    equal: tuple[str, ...]


def alert_name(cause: str) -> str:
    """Return the alert of a cause: EtcdMemberDown of member-down."""
    words = cause.removeprefix("etcd-").split("-")
    return "Etcd" + "".join(word.capitalize() for word in words)


def alerting_rules(settings: RuleSettings) -> list[AlertingRule]:
    known = {detector.id: detector for detector in DETECTORS}
    return [_rule(known[cause], entry, settings) for cause, entry in rules().items()]


def _rule(detector: Detector, entry: RuleEntry, settings: RuleSettings) -> AlertingRule:
    limits = {name: f"{value:g}" for name, value in detector.limits.values.items()}
    annotations = {
        "summary": entry.summary,
        "description": entry.description.replace("{{ $labels.instance }}", _MEMBER),
        "impact": detector.general_impact if entry.has_impact else "",
        "runbook": "\n".join(numbered_steps(runbook(detector))),
    }
    if settings.runbook_url:
        annotations["runbook_url"] = settings.runbook_url + detector.id
    of_member = "$labels.instance" in entry.description
    return AlertingRule(
        alert_name(detector.id),
        settings.filled(without_replicas(entry.expr) if of_member else entry.expr, limits),
        entry.hold,
        {"severity": entry.severity},
        {name: text for name, text in annotations.items() if text},
    )


def inhibitions(settings: RuleSettings) -> list[Inhibition]:
    """Return which alerts mute their effects; a warning never mutes a critical alert."""
    entries = rules()
    return [
        Inhibition(alert_name(cause), tuple(map(alert_name, effects)), settings.cluster)
        for cause, entry in entries.items()
        if (effects := _effects(cause, entry, entries))
    ]


def _effects(cause: str, entry: RuleEntry, entries: Mapping[str, RuleEntry]) -> Sequence[str]:
    rank = SEVERITIES.index
    effects = {row.effect for row in TABLE if row.cause == cause and row.effect in entries}
    return sorted(e for e in effects if rank(entries[e].severity) <= rank(entry.severity))
