"""The chart of what an incident's culprit has used, which stands below etcd's latency."""

from typing import Final

from etcdscope.agent.views.cause_chart import CauseChart
from etcdscope.agent.views.chart_data import Draw, TimeSpan
from etcdscope.agent.views.charts import BY_ID, Chart
from etcdscope.agent.views.shapes import UnitWord
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace
from etcdscope.model.signal import NEIGHBOUR_USE
from etcdscope.model.usage import CPU, DISK, LISTS, MEMORY

_MEASURES: Final[dict[str, tuple[str, UnitWord]]] = {
    CPU: ("CPU cores used by", "count"),
    MEMORY: ("Memory held by", "B"),
    DISK: ("Disk writes of", "B/s"),
    LISTS: ("Lists in progress of", "count"),
}


async def culprit_chart(incident: Incident, span: TimeSpan, draw: Draw) -> CauseChart | None:
    """Return None if the incident names no culprit, or its use was not stored."""
    for evidence in incident.evidence:
        resource = evidence.signal.removesuffix("_neighbour")
        if resource == evidence.signal or resource not in _MEASURES:
            continue
        (measure, unit), signal = _MEASURES[resource], NEIGHBOUR_USE[resource]
        title = f"{measure} {evidence.value}"
        (drawn,) = await draw(
            [Chart(signal.name, "process", title, unit, signal, "max", True)], span
        )
        lines = tuple(
            (name, "", values)
            for member, name, values in drawn.lines
            if name == evidence.value and evidence.member in ("", member)
        )
        return CauseChart(replace(drawn, lines=lines), None, lines[0][0]) if lines else None
    return None


async def latency_chart(incident: Incident, span: TimeSpan, draw: Draw) -> CauseChart | None:
    """Return the latency of reads, for an incident whose own evidence has no series."""
    (drawn,) = await draw([BY_ID["linearizable-read"]], span)
    return CauseChart(drawn, None, incident.subject.name) if drawn.lines else None
