"""A cluster's state and history for the web server, without access to the engine."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from etcdscope.agent.store.bench_records import BenchRecords
from etcdscope.agent.store.reader import HistoryReader
from etcdscope.agent.views.incident_history import IncidentHistory
from etcdscope.core.diagnose.step import State
from etcdscope.model.changes.summary import ChangeQuery, ChangeSummary
from etcdscope.model.closure import Closure
from etcdscope.model.public.audit import AuditSection
from etcdscope.tools.report.request import ReportRequest

if TYPE_CHECKING:
    from etcdscope.tools.audit.report import AuditReport

# (member, lines of its log) → number of accepted lines, None if the log cannot be accepted.
Take = Callable[[str, bytes], int | None]
ONLY = "default"  # the key of a cluster without a name


@dataclass(frozen=True, slots=True)
class ClusterHandle:
    """One monitored cluster.

    ``key``: its name in URLs. ``stored_as``: its names in the history, the newest first.
    ``trouble``: why it cannot be monitored; empty while it can.
    ``close_event``: passes a closure to the next evaluation, and returns whether there will be one.
    ``view_keys``: tells the agent that somebody looks at its count of the keys.
    ``is_override``: it was found beside a main etcd, which the routes without a key still mean.
    ``service_seconds``: counters by service and state, such as ("etcd", "available").
    """

    key: str
    state: Callable[[], State]
    name: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    archive: HistoryReader | None = None
    stored_as: Callable[[], tuple[str, ...]] = tuple
    trouble: Callable[[], str] = str
    take: Take | None = None
    audit: "Callable[[], Awaitable[AuditReport]] | None" = None
    audit_sections: Callable[[], tuple[AuditSection, ...]] = tuple
    bench_records: BenchRecords = field(default_factory=BenchRecords)
    changes: Callable[[ChangeQuery], Awaitable[ChangeSummary]] | None = None
    view_keys: Callable[[], None] = lambda: None
    report: Callable[[ReportRequest], str] | None = None  # it blocks
    former_names: tuple[str, ...] = ()
    close_event: Callable[[Closure], bool] = lambda _: False
    is_override: bool = False
    availability_target: Callable[[], float | None] = lambda: None
    service_seconds: Callable[[], Mapping[tuple[str, str], float]] = dict

    def new_incident_history(self) -> IncidentHistory:
        return IncidentHistory(self.state, self.archive, self.stored_as)
