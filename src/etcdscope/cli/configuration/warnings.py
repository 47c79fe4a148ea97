"""Settings that are valid, but can never take effect. They do not keep the agent from starting."""

import re
import time
import tomllib
from collections.abc import Iterator, Sequence
from typing import Final

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.matchers import BUILT_IN_LABELS, LabelMatcher, selects_cluster
from etcdscope.agent.sinks.named import NamedReceiver
from etcdscope.agent.sinks.receivers import ReceiverOptions
from etcdscope.cli.configuration.file import Configuration
from etcdscope.cli.configuration.file_sd import FILE_SD
from etcdscope.cli.configuration.matcher_warnings import KnownCluster, matcher_warnings
from etcdscope.cli.configuration.tables import Keys
from etcdscope.cli.configuration.thresholds import threshold_warnings
from etcdscope.core.diagnose.causes import PAST_EVENTS
from etcdscope.model.finding import Severity
from etcdscope.model.public.reshaping import moment
from etcdscope.runtime.clock import SystemClock

# The placeholders of shells, Kubernetes, and templates such as Helm's or Ansible's.
PLACEHOLDER: Final = re.compile(
    r"\$\{\w[^{}]*+\}|\$\(\w++\)|(?:^|[/:=])\$[A-Z][A-Z0-9_]++(?:$|[/:@])|\{\{[^{}]++\}\}"
)


def file_warnings(file: Configuration) -> Iterator[str]:
    """Yield the warnings about placeholders, labels, thresholds, accepted causes and silences."""
    for keys in dict.fromkeys(_with_placeholder(tomllib.loads(file.text), ())):
        yield (
            f"{'.'.join(keys)} contains a placeholder such as ${{VARIABLE}}, which is used as it is"
            " and not expanded. Write the value, or use a file or an ETCDSCOPE_* variable."
        )
    tables = {f"clusters.{name}": table for name, table in file.tables.items()}
    tables |= {f"{FILE_SD}.{name}": source.defaults for name, source in file.sources.items()}
    for where, table in {"defaults": file.defaults, **tables}.items():
        for label in table.cluster().labels or ():
            if label in BUILT_IN_LABELS:
                yield f"{where}.labels.{label}: the built-in label overrides it; use another name."
    yield from (f"limits.{warning}" for warning in threshold_warnings(file.limits, {}))
    for where, table in tables.items():
        inherited = file.table_of(where.removeprefix("clusters.")).limits
        yield from (f"{where}.limits.{one}" for one in threshold_warnings(table.limits, inherited))
    yield from _acceptance_warnings(file)
    yield from _silence_warnings(file)


def _silence_warnings(file: Configuration) -> Iterator[str]:
    clusters = [KnownCluster(name, one.labels or {}) for name, one in file.clusters.items()]
    for name, silence in file.silences.items():
        for warning in matcher_warnings(silence.matchers, clusters or None):
            yield f"silences.{name}: {warning}"


def _acceptance_warnings(file: Configuration) -> Iterator[str]:
    clusters = [KnownCluster(name, one.labels or {}) for name, one in file.clusters.items()]
    for name, acceptance in file.acceptances.items():
        if acceptance.until is not None and acceptance.until <= time.time():
            yield f"accept.{name} ended at {moment(acceptance.until)}; remove or extend it."
        if acceptance.severity < Severity.CRITICAL and acceptance.causes <= PAST_EVENTS:
            yield (
                f"accept.{name} has no effect on messages, because such an incident is either a"
                ' note or critical. Set severity = "critical", or close single incidents with'
                " `etcdscope silence close`."
            )
        matchers = [one for one in acceptance.matchers if isinstance(one, LabelMatcher)]
        for warning in matcher_warnings(matchers, clusters or None):
            yield f"accept.{name}: {warning}"


def discovery_warnings(file: Configuration) -> Iterator[str]:
    found = file.discovery.clusters
    for name in sorted(file.sources.keys() - {one.source for one in found.values()}):
        yield f"{FILE_SD}.{name} finds no cluster."
    for name in sorted(file.tables.keys() - file.clusters.keys()):
        yield f"clusters.{name} has no endpoints, and {FILE_SD} finds no cluster of that name."
    for name, one in found.items():
        if at := one.remove_at:
            yield f"{name} has left {min(one.files)}, and will be removed at {moment(at)}."


def _with_placeholder(value: object, keys: Keys) -> Iterator[Keys]:
    """Yield only the keys, because a value may be a secret."""
    if isinstance(value, dict):
        for key, one in value.items():
            yield from _with_placeholder(one, (*keys, key))
    elif isinstance(value, list):
        for one in value:
            yield from _with_placeholder(one, keys)
    elif isinstance(value, str) and PLACEHOLDER.search(value):
        yield keys


def routing_warnings(
    file: Configuration, receivers: Sequence[ReceiverOptions], *, syntax_only: bool = False
) -> Iterator[str]:
    """Yield what leaves somebody unnotified. ``syntax_only``: no other file is read."""
    named = [one for one in receivers if isinstance(one, NamedReceiver)]
    if not named:
        return
    clusters = [KnownCluster(name, one.labels or {}) for name, one in file.clusters.items()]
    # Without clusters in the file, flags or a Prometheus provide them.
    known = clusters or [KnownCluster("", file.defaults.cluster().labels or {})]
    undiscovered = syntax_only and file.sources
    queues = [] if syntax_only else _incident_queues(receivers)
    for receiver in named:
        severities = (
            queue.effective_min_severity for queue in queues if queue.group == receiver.name
        )
        lowest = min(severities, default=Severity.INFO)
        for warning in matcher_warnings(receiver.matchers, None if undiscovered else known, lowest):
            yield f"receivers.{receiver.name}: {warning}"
    unrouted = [
        one.name
        for one in clusters
        if not any(selects_cluster(queue.matchers, one.name, one.labels) for queue in queues)
    ]
    if unrouted and not syntax_only:
        yield f"no receiver gets the incidents of {', '.join(unrouted)}."


def _incident_queues(receivers: Sequence[ReceiverOptions]) -> list[ReceiverQueue]:
    return [queue for one in receivers for queue in one.queues(SystemClock()) if queue.wants]
