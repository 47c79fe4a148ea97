"""Explains why the matchers of a receiver or a silence select no incident."""

import difflib
import re
from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec import Struct

from etcdscope.agent.sinks.matchers import (
    BUILT_IN_LABELS,
    CAUSE_LABELS,
    LabelMatcher,
    all_match,
)
from etcdscope.model.finding import Severity


class KnownCluster(Struct, frozen=True):
    """``members``, ``cluster_id``: empty until an agent has reached the cluster."""

    name: str
    labels: Mapping[str, str]
    members: tuple[str, ...] = ()
    cluster_id: str = ""

    def satisfies(self, matchers: Sequence[LabelMatcher]) -> bool:
        """Return whether an incident of it can match. What is not known yet may be anything."""
        return all(
            self._has_value(name, [one for one in matchers if one.name == name])
            for name in dict.fromkeys(one.name for one in matchers)
        )

    def values_of(self, label: str) -> Sequence[str]:
        """Return the values that the label can have in its incidents; none if they are unknown."""
        if label == "member":
            return (*self.members, "") if self.members else ()
        if label in ("cluster", "cluster_id"):
            value = self.name if label == "cluster" else self.cluster_id
            return (value,) if value else ()
        return (self.labels.get(label, ""),)

    def _has_value(self, label: str, matchers: Sequence[LabelMatcher]) -> bool:
        values = self.values_of(label) or [one.value for one in matchers if one.operator == "="]
        return not values or any(all_match(matchers, {label: value}) for value in values)


def matcher_warnings(
    matchers: Sequence[LabelMatcher],
    clusters: Sequence[KnownCluster] | None,
    lowest: Severity = Severity.INFO,
) -> Iterator[str]:
    """``clusters``: None if they are unknown. ``lowest``: the lowest severity that is sent."""
    of_cause = [one for one in matchers if one.name in CAUSE_LABELS]
    of_severity = [one for one in matchers if one.name == "severity"]
    of_cluster = [one for one in matchers if one.name not in (*CAUSE_LABELS, "severity")]
    if clusters is not None:
        yield from _cluster_warnings(of_cluster, clusters)
    if of_cause:
        yield from _cause_warnings(of_cause, clusters or ())
    severities = [one for one in Severity if all_match(of_severity, {"severity": str(one)})]
    if not severities:
        yield f"no severity satisfies {_joined(of_severity)}; write info, warning or critical."
    elif max(severities) < lowest:
        yield f"{_joined(of_severity)} selects nothing, because its destinations start at {lowest}."


def _cluster_warnings(
    matchers: Sequence[LabelMatcher], clusters: Sequence[KnownCluster]
) -> list[str]:
    warnings = []
    for matcher in matchers:
        name = matcher.name
        if name not in BUILT_IN_LABELS and not any(name in one.labels for one in clusters):
            warnings.append(f"no cluster has the label {name}.")
        elif not any(one.satisfies([matcher]) for one in clusters):
            values = {value for one in clusters for value in one.values_of(name) if value}
            what = "member" if name == "member" else "cluster"
            warnings.append(f"no known {what} satisfies {matcher}{_hint(matcher, values)}.")
    if warnings or not matchers or any(one.satisfies(matchers) for one in clusters):
        return warnings
    return [f"no known cluster satisfies all of {_joined(matchers)}."]


def _cause_warnings(
    matchers: Sequence[LabelMatcher], clusters: Sequence[KnownCluster]
) -> list[str]:
    from etcdscope.core.detect.catalog import DETECTORS

    causes, names = {detector.id for detector in DETECTORS}, {one.name for one in clusters}
    warnings = [
        f"there is no cause {word}" + (f"; write cluster={word}." if word in names else ".")
        for matcher in matchers
        for word in _literals(matcher)
        if word not in causes
    ]
    if warnings or any(all_match(matchers, dict.fromkeys(CAUSE_LABELS, one)) for one in causes):
        return warnings
    return [f"no cause satisfies {_joined(matchers)}{_hint(matchers[0], ())}."]


def _literals(matcher: LabelMatcher) -> list[str]:
    """Return the value, or the alternatives of an expression such as a|b."""
    if "~" not in matcher.operator:
        return [matcher.value] if matcher.value else []
    return matcher.value.split("|") if re.fullmatch(r"[\w|-]+", matcher.value) else []


def _hint(matcher: LabelMatcher, values: Collection[str]) -> str:
    if matcher.operator.startswith("!"):
        return ""
    if re.search(r"[;&]", matcher.value):
        return "; separate matchers with commas"
    meant = LabelMatcher(matcher.name, "=~", re.sub(r"(?<![.)\]])\*", ".*", matcher.value))
    if meant != matcher and re.search(r"[*|]", matcher.value):
        return f"; for a pattern, write {meant}"
    if near := difflib.get_close_matches(matcher.value, values, 1, cutoff=0.5):
        return f"; {near[0]} may be meant"
    return f"; write a name, such as {min(values)}" if matcher.name == "member" and values else ""


def _joined(matchers: Sequence[LabelMatcher]) -> str:
    return ", ".join(map(str, matchers))
