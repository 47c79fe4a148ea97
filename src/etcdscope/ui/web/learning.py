"""Routes for manual pages, the catalogue of causes, and benchmark results."""

from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Final

from msgspec import Meta, Struct

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import Detector
from etcdscope.core.reference import places
from etcdscope.model.incident import Step
from etcdscope.model.public.reshaping import reshape
from etcdscope.tools.explain import alike
from etcdscope.tools.explain.answers import answer_text
from etcdscope.tools.explain.causes import contents
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, NoQuery, Route

# In a checkout, and in a wheel.
_BENCHMARKS: Final = (
    Path(__file__).parents[4] / "docs" / "benchmarks.md",
    Path(__file__).with_name("benchmarks.md"),
)
# By package of ``detect.families``.
_TOPICS = {
    "agent": "etcdscope itself",
    "consensus": "Quorum, leadership and membership",
    "database": "Data, space and backups",
    "disks": "Disks",
    "kubernetes": "Kubernetes",
    "links": "Network",
    "members": "Members and their hosts",
    "workload": "Clients and requests",
}


class ExplainQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``q``: a cause, signal, metric, etcd error, term, or a whole log line."""

    # A request line has up to 8190 bytes, and a character takes up to twelve of them.
    q: Annotated[str, Meta(min_length=1, max_length=600)]


class PageObject(Struct, frozen=True, kw_only=True):
    """One manual page. ``because``: reasons, the likeliest first. ``instead``: look-alikes.

    ``lines``: those of a pasted text that show the trouble. ``cause``: the id of its fault.
    """

    name: str
    kind: str
    family: str
    says: str
    facts: dict[str, str]
    impact: str
    runbook: tuple[Step, ...]
    explains: tuple[str, ...]
    explained_by: tuple[str, ...]
    needs: tuple[str, ...]
    used_by: tuple[str, ...]
    because: tuple[str, ...]
    isnt: str
    causes: tuple[str, ...]
    instead: dict[str, str]
    see: tuple[str, ...]
    lines: tuple[str, ...]
    cause: str


class CauseObject(Struct, frozen=True, kw_only=True):
    """One cause. ``topic``: a heading for people. ``limits``: the default thresholds by name."""

    id: str
    family: str
    topic: str
    summary: str
    planned: bool
    limits: dict[str, float]
    impact: str


class CatalogueObject(Struct, frozen=True, kw_only=True):
    """All causes that etcdscope can detect, and the ways to run etcd that it has commands for."""

    causes: tuple[CauseObject, ...]
    places: tuple[str, ...]


class BenchmarksObject(Struct, frozen=True, kw_only=True):
    """The benchmark results in Markdown."""

    markdown: str


async def _explain(call: Call[ExplainQuery]) -> PageObject:
    page = answer_text(call.query.q)
    if page is None:
        similar = ", ".join(alike(call.query.q[:100]))
        raise Refusal(404, f"Not found. Similar: {similar}." if similar else "Not found.")
    return reshape(PageObject, page, facts=dict(page.facts), instead=dict(page.instead))


async def _catalogue(_: Call[NoQuery]) -> CatalogueObject:
    causes = (
        reshape(CauseObject, d, topic=_topic(d), summary=summary, limits=dict(d.limits.values))
        for d, (_, _, summary) in zip(DETECTORS, contents(), strict=True)
    )
    return CatalogueObject(causes=tuple(causes), places=tuple(sorted(places())))


def _topic(detector: Detector) -> str:
    return _TOPICS[detector.function.__module__.split(".")[-2]]


def _read() -> str:
    found = next((path for path in _BENCHMARKS if path.is_file()), None)
    return found.read_text() if found else ""


def routes() -> Iterator[Route]:
    markdown, missing = _read(), "This build does not include the benchmark results."

    async def benchmarks(_: Call[NoQuery]) -> BenchmarksObject:
        if not markdown:
            raise Refusal(404, missing)
        return BenchmarksObject(markdown=markdown)

    yield Route(
        "/explain",
        "The explanation of a cause, signal, metric, error, log message or term.",
        _explain,
        PageObject,
        ExplainQuery,
        missing="There is no such entry.",
    )
    yield Route("/catalogue", "All causes.", _catalogue, CatalogueObject)
    results = "Benchmark results in Markdown."
    yield Route("/benchmarks", results, benchmarks, BenchmarksObject, missing=missing)
