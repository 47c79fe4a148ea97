"""Pages of causes and signals."""

from collections.abc import Callable, Iterable
from functools import cache
from itertools import filterfalse, islice
from types import CodeType, FunctionType

from rich.text import Text

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.scrape_catalog import AGENT_FAMILIES, required_flags
from etcdscope.core.diagnose.causes import TABLE as CAUSES
from etcdscope.core.diagnose.placeholders import fill_step
from etcdscope.core.reference.lookalikes import look_alikes
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState
from etcdscope.model.remedy import Remedy
from etcdscope.model.signal import Signal
from etcdscope.model.text.formatting import count
from etcdscope.model.text.regex import regex
from etcdscope.output.terminal.columns import columns
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, line
from etcdscope.tools.explain.page import ManualPage

_FIELD = regex(r"^(Signal|Source|Means|Not|Next):\s+")


def contents() -> list[tuple[str, str, str]]:
    """Return (family, cause id, summary) of every cause."""
    return [(d.family, d.id, _manual(d)[0]) for d in DETECTORS]


def index(width: int | None = None) -> list[Text]:
    lines: list[WrappedLine] = []
    family = ""
    causes = contents()
    rows = columns((cause[1:] for cause in causes), indent=2, wrap_from=1)
    for (group, _, _), row in zip(causes, rows, strict=True):
        if group != family:
            lines += [EMPTY] * bool(lines) + [line("", (group, "bold"))]
            family = group
        lines.append(row)
    return fold(lines, width)


def cause_page(text: str) -> ManualPage | None:
    wanted = text.lower().replace("_", "-").replace(" ", "-")
    return next((cause(d) for d in DETECTORS if d.id == wanted), None)


def cause(known: Detector) -> ManualPage:
    says, facts = _manual(known)
    limits = ", ".join(f"{name} {count(value)}" for name, value in known.limits.values.items())
    if limits:
        facts["Limits"] = limits
    if known.opens_after:
        facts["Reported"] = f"after {count(known.opens_after)} s"
    if known.planned:
        facts["Planned"] = "expected during maintenance; its effects are reported as info"
    if known.family not in AGENT_FAMILIES:
        flags = required_flags(known)
        facts["Prometheus"] = f"not enough; needs {flags}" if flags else "enough, with --prometheus"
    return ManualPage(
        known.id,
        "cause",
        known.family,
        says,
        facts,
        known.general_impact,
        runbook(known),
        explains=_sorted(row.effect for row in CAUSES if row.cause == known.id),
        explained_by=_sorted(row.cause for row in CAUSES if row.effect == known.id),
        needs=tuple(need.name for need in known.needs),
        instead=look_alikes(known.id),
    )


def signal_page(signal: Signal) -> ManualPage:
    from etcdscope.core.reference import signals  # the page of a cause does not need them

    facts = {"Unit": signal.unit.value or "none", "Kind": _kind(signal), "Source": signal.source}
    if signal.metrics:
        facts["Metric"] = ", older: ".join(signal.metrics)
    if signal.by:
        facts["By"] = f"label {signal.by}" if signal.metrics else signal.by
    if signal.first:
        facts["etcd"] = f"since {'.'.join(map(str, signal.first))}"
    return ManualPage(
        signal.name,
        "signal",
        signal.source,
        signals()[signal.name],
        facts,
        used_by=users(signal),
    )


def users(*signals: Signal) -> tuple[str, ...]:
    """Return the detectors that use one of the signals."""
    return _sorted(d.id for d in DETECTORS if not _signals(d.function).isdisjoint(signals))


@cache
def _signals(judge: Callable[..., object]) -> frozenset[Signal]:
    """Return the signals that a detector's function, or any function that it calls, refers to."""
    found: set[Signal] = set()
    visited: set[object] = set()
    pending: list[object] = [judge]
    while pending:
        function = pending.pop()
        if not isinstance(function, FunctionType) or function in visited:
            continue
        visited.add(function)
        used = [function.__globals__.get(name) for name in _names(function.__code__)]
        found.update(value for value in used if isinstance(value, Signal))
        pending += [
            v for v in used if getattr(v, "__module__", "").startswith("etcdscope.core.detect")
        ]
    return frozenset(found)


def _names(code: CodeType) -> Iterable[str]:
    yield from code.co_names
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from _names(inner)


def _kind(signal: Signal) -> str:
    misleading = signal.kind == "gauge" and any(m.endswith("_total") for m in signal.metrics)
    return f"{signal.kind}, despite its name" if misleading else str(signal.kind)


def _manual(known: Detector) -> tuple[str, dict[str, str]]:
    """Return the summary and the titled lines of a detector's docstring."""
    sentence, _, rest = known.manual.partition("\n\n")
    facts: dict[str, str] = {}
    title = ""
    for row in rest.splitlines():
        if found := _FIELD.match(row):
            title = found[1]
            facts[title] = row[found.end() :].strip()
        elif title:
            facts[title] += f" {row.strip()}"
    return " ".join(sentence.split()), facts


def runbook(known: Detector, place: str = "") -> tuple[Step, ...]:
    """Return the runbook with placeholders in capitals, such as MEMBER."""
    return cause_runbook(place, ClusterState(), known.runbook, {})


def runbook_in(place: str, cause: str) -> tuple[Step, ...]:
    """Return a cause's runbook with the commands of a place."""
    return next(runbook(known, place) for known in DETECTORS if known.id == cause)


def first_steps(causes: Iterable[str]) -> tuple[Step, ...]:
    by_id = {detector.id: detector for detector in DETECTORS}
    manual = (filterfalse(_is_offer, by_id[cause].runbook) for cause in causes)
    first = (step for steps in manual for step in islice(steps, 1))
    return tuple(step if isinstance(step, Remedy) else fill_step(step, {}) for step in first)


def _is_offer(step: Step) -> bool:
    return isinstance(step, Remedy) and step.automatic


def _sorted(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(set(names)))
