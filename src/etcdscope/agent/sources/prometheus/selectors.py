"""Builds the selectors of queries, and splits queries that are too long for a store."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.clients.prometheus.client import MAX_BYTES, PrometheusClient, Series, quoted
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.model.knowledge.scrape_labels import MEMBER_LABELS

IDENTIFIER: Final = re.compile(r"[a-zA-Z_]\w{0,63}", re.ASCII)
# By default VictoriaMetrics refuses more than 16,384 bytes.
MAX_QUERY_BYTES: Final = 16_000
# VictoriaMetrics looks this many alternatives up in its index. For more, it scans all values.
MAX_ALTERNATIVES: Final = 100
_REGEX_SYNTAX: Final = re.compile(r"[\\.+*?()|\[\]{}^$]")


class Scope(Struct, frozen=True):
    """The user's selection of series.

    ``selector`` has label matchers such as ``job="etcd"``. ``label`` is the label that holds the
    cluster name, and ``name`` replaces it where the series have none.
    """

    selector: str = ""
    label: str = ""
    name: str = ""

    @property
    def matchers(self) -> str:
        return self.selector.strip().removeprefix("{").removesuffix("}").strip(" ,")


def any_of(label: str, values: Iterable[str]) -> str:
    escaped = (_REGEX_SYNTAX.sub(r"\\\g<0>", value) for value in sorted(values))
    return f"{label}=~{quoted('|'.join(escaped))}"


def series_labels(targets: Iterable[Target]) -> list[Mapping[str, str]]:
    """Return, for each label set of the targets, the labels that all of its series have."""
    return [
        {name: value for name, value in labels.items() if name not in target.dropped}
        for target in targets
        for labels in target.label_sets
    ]


def matchers_for(label_sets: Sequence[Mapping[str, str]]) -> str:
    """Return matchers for the shared labels, for the members, and for their sites."""
    names = {*label_sets[0]}.intersection(*label_sets)
    values = {
        name: {labels[name] for labels in label_sets}
        for name in sorted(names)
        if IDENTIFIER.fullmatch(name)
    }
    varying = sorted((n for n in values if len(values[n]) > 1), key=lambda n: -len(values[n]))
    of_members = [name for name in varying if name in MEMBER_LABELS]
    of_sites = [name for name in varying if name not in MEMBER_LABELS]
    matchers = [f"{name}={quoted(*values[name])}" for name in values if name not in varying]
    matchers += [any_of(name, values[name]) for name in (*of_members[:1], *of_sites[:1])]
    return ",".join(matchers)


class SplittingClient:
    """Sends a query about many label sets in as many parts as the store needs."""

    def __init__(self, client: PrometheusClient) -> None:
        self._client = client
        self._max_query_bytes = MAX_QUERY_BYTES

    async def query(
        self,
        build: Callable[[str], str],
        label_sets: Sequence[Mapping[str, str]],
        at: float,
        max_bytes: int = MAX_BYTES,
    ) -> list[Series]:
        """Return each series of ``build(matchers)`` once. ``max_bytes`` is per label set."""
        by_names: dict[frozenset[str], list[Mapping[str, str]]] = {}
        for labels in label_sets:
            by_names.setdefault(frozenset(labels), []).append(labels)
        parts = [
            alike[first : first + MAX_ALTERNATIVES]
            for alike in by_names.values()
            for first in range(0, len(alike), MAX_ALTERNATIVES)
        ]
        answers = []
        while parts:
            part = parts.pop()
            answer = await self._attempt(build(matchers_for(part)), len(part), at, max_bytes)
            if answer is None:
                parts += part[: len(part) // 2], part[len(part) // 2 :]
            else:
                answers.append(answer)
        if len(answers) == 1:
            return [*answers[0]]
        return [*{tuple(s.metric.items()): s for answer in answers for s in answer}.values()]

    async def _attempt(
        self, query: str, label_sets: int, at: float, max_bytes: int
    ) -> Sequence[Series] | None:
        """Return the answer, or None if the query has to be split."""
        size = len(query.encode())
        if size > self._max_query_bytes and label_sets > 1:
            return None
        try:
            return await self._client.query(query, at, max_bytes * label_sets)
        except PrometheusError as error:
            if label_sets == 1 or not (error.too_long or error.too_much):
                raise
            if error.too_long:
                self._max_query_bytes = size - 1
            return None
