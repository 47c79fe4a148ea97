"""Pages of metrics."""

from collections.abc import Iterable

from etcdscope.core.reference import brief, metrics, steps
from etcdscope.model.incident import Step
from etcdscope.model.signal import BY_METRIC
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.page import ManualPage, entry_page, releases

_NAME = regex(r"\b(?:etcd|grpc|os|process|apiserver|watch_cache)_\w+")
# As dashboards and people call the two that matter most.
_SHORT = regex(r"\b(wal_fsync|backend_commit)(?:_duration\w*)?\b")
# How to read a program's metrics.
_READ = {
    "etcd": "curl -s ENDPOINT/metrics",
    "kube-apiserver": "kubectl get --raw /metrics",
}
# Suffixes of a histogram's series.
_SUFFIXES = ("_bucket", "_sum", "_count")
# A query names a few metrics; a piece of /metrics would bury the page.
_MOST_OTHERS = 8
_RENAME = Step("Change dashboards and alert rules to the newest name that this prints.")


def metric_page(text: str) -> ManualPage | None:
    """Return the page of a metric, or of a query that begins with one and its labels."""
    return _first_page((text.partition("{")[0].strip(),), text)


def quoted_metric_page(text: str) -> ManualPage | None:
    """Return the page of the first metric in a text, such as a PromQL query."""
    return _first_page(_names(text), text)


def _first_page(names: Iterable[str], text: str) -> ManualPage | None:
    """Return the page of the first known name, with a sentence for the text's other metrics."""
    first = next(filter(None, map(_known, names)), None)
    if first is None:
        return None
    others = dict(one for one in map(_known, _names(text)) if one and one != first)
    said = [f"{name}: {brief(metrics()[key])}." for name, key in others.items()]
    return _page(*first, said[:_MOST_OTHERS])


def _names(text: str) -> list[str]:
    short = (f"etcd_disk_{name}_duration_seconds" for name in _SHORT.findall(text))
    return [*_NAME.findall(text), *short]


def _known(series: str) -> tuple[str, str] | None:
    """Return the name of a series' metric, and that of its entry."""
    spellings = [series, *(series.removesuffix(s) for s in _SUFFIXES if series.endswith(s))]
    known = next((name for name in (*spellings, f"{series}_total") if name in metrics()), None)
    if known:
        return known, known
    return next(((name, group) for name in spellings if (group := _group(name))), None)


def _group(name: str) -> str | None:
    """Return the longest entry with a wildcard, such as ``go_gc_*``, that matches a name."""
    if not name.replace("_", "").isalnum():
        return None
    fits = [key for key in metrics() if key.endswith("*") and name.startswith(key[:-1])]
    return max(fits, key=len, default=None)


def _page(name: str, key: str, others: Iterable[str]) -> ManualPage:
    entry, signal = metrics()[key], BY_METRIC.get(name)
    facts = {
        "Kind": entry.type,
        "Unit": signal.unit.value if signal else "",
        "Pitfall": entry.trap,
        "Healthy": entry.healthy,
        "etcd" if entry.of == "etcd" else "Kubernetes": releases(entry.since, entry.until),
        "Replaced by": ", ".join(map(_dated, entry.replaced_by)),
        "Signal": signal.name if signal else "",
        "Group": key if key != name else "",
        **{f"Metric {number}": said for number, said in enumerate(others, 2)},
    }
    names = "|".join((name, *entry.replaced_by))  # whichever this release has
    search = f"grep -E '^({names})'" if entry.replaced_by else f"grep '^{name}'"
    read = Step("Read the metric.", f"{_READ[entry.of]} | {search}")
    query = (Step("Query Prometheus.", entry.query),) if entry.query else ()
    rename = (_RENAME,) if entry.replaced_by else ()
    return entry_page(
        entry,
        name,
        "metric",
        f"{entry.of} /metrics",
        facts,
        runbook=(read, *rename, *query, *steps(entry.steps)),
        causes=(),
        used_by=tuple(sorted(entry.causes)),  # the page of its signal lists every detector
    )


def _dated(name: str) -> str:
    entry = metrics()[name]
    notes = (entry.since and f"since {entry.since}", entry.type.partition("; ")[2])
    said = "; ".join(filter(None, notes))
    return f"{name} ({said})" if said else name
