"""Panels and variables that the dashboards share. ``IDS`` are the labels of a cluster."""

from collections.abc import Mapping, Sequence
from typing import Final, TypeVar

from grafana_foundation_sdk.builders import common, dashboard, prometheus, stat, timeseries
from grafana_foundation_sdk.models.common import (
    BigValueColorMode,
    BigValueGraphMode,
    GraphTresholdsStyleMode,
    LegendDisplayMode,
    LegendPlacement,
    TooltipDisplayMode,
)
from grafana_foundation_sdk.models.dashboard import (
    DashboardCursorSync,
    DashboardLinkType,
    DataSourceRef,
    Threshold,
    ThresholdsMode,
    ValueMap,
    ValueMappingResult,
    VariableHide,
    VariableRefresh,
    VariableSort,
)

from etcdscope.tools.rules.alerting import RuleSettings

SOURCE: Final = DataSourceRef("prometheus", "$datasource")
IDS: Final = RuleSettings().cluster
CLUSTER: Final = ", ".join(f'{name}="${name}"' for name in IDS)
MEMBER: Final = f'{CLUSTER}, instance="$instance"'
GREEN, YELLOW, RED = "green", "yellow", "red"
Steps = Sequence[tuple[float | None, str]]
AnyPanel = TypeVar("AnyPanel", stat.Panel, timeseries.Panel)
# A dashboard's links stand here until `etcdscope dashboard --runbook-url` fills them in.
RUNBOOK: Final = "runbook:"


def board(name: str, title: str, about: str) -> dashboard.Dashboard:
    """Return an empty dashboard that keeps variables and time when it leads to another one."""
    return (
        dashboard.Dashboard(title)
        .uid(f"etcdscope-{name}")
        .description(about)
        .tags(["etcd", "etcdscope"])
        .time("now-1h", "now")
        .refresh("30s")
        .tooltip(DashboardCursorSync.CROSSHAIR)
        .link(
            dashboard.DashboardLink("etcd")
            .type(DashboardLinkType.DASHBOARDS)
            .tags(["etcdscope"])
            .include_vars(include_vars=True)
            .keep_time(keep_time=True)
        )
        .with_variable(dashboard.DatasourceVariable("datasource").type("prometheus"))
    )


def variable(name: str, metric: str, *wider: str) -> dashboard.QueryVariable:
    """Return a variable with the values of a label; ``wider`` are variables that narrow it down."""
    within = ", ".join(f'{one}="${one}"' for one in wider)
    return (
        dashboard.QueryVariable(name)
        .datasource(SOURCE)
        .query({"query": f"label_values({metric}{{{within}}}, {name})", "refId": name})
        .refresh(VariableRefresh.ON_TIME_RANGE_CHANGED)
        .sort(VariableSort.ALPHABETICAL_ASC)
        .hide(VariableHide.DONT_HIDE)
    )


def query(expr: str, legend: str = "{{instance}}") -> prometheus.Dataquery:
    return prometheus.Dataquery().expr(expr).legend_format(legend).datasource(SOURCE)


def thresholds(steps: Steps) -> dashboard.ThresholdsConfig:
    found = [Threshold(value=at, color=colour) for at, colour in steps]
    return dashboard.ThresholdsConfig().mode(ThresholdsMode.ABSOLUTE).steps(found)


def number(
    title: str,
    expr: str,
    steps: Steps,
    *,
    unit: str = "short",
    cause: str = "",
    words: Mapping[str, tuple[str, str]] | None = None,
) -> stat.Panel:
    """Return one big number. ``words``: what is shown in place of a value, and its colour."""
    texts = {
        value: ValueMappingResult(text=text, color=colour)
        for value, (text, colour) in (words or {}).items()
    }
    return (
        _about(stat.Panel(), title, "", cause)
        .with_target(query(expr, title).instant())
        .unit(unit)
        .thresholds(thresholds(steps))
        .mappings([ValueMap(options=texts)] if texts else [])
        .color_mode(BigValueColorMode.BACKGROUND)
        .graph_mode(BigValueGraphMode.NONE)
        .height(4)
        .span(4)
    )


def chart(
    title: str,
    *queries: prometheus.Dataquery,
    unit: str = "short",
    about: str = "",
    limit: float | None = None,
    cause: str = "",
    width: int = 12,
) -> timeseries.Panel:
    """Return lines over time; above ``limit`` something is wrong, and ``cause`` explains it."""
    panel = (
        _about(timeseries.Panel(), title, about, cause)
        .unit(unit)
        .min(0)
        .fill_opacity(8)
        .legend(
            common.VizLegendOptions()
            .show_legend(show_legend=True)
            .display_mode(LegendDisplayMode.TABLE)
            .placement(LegendPlacement.BOTTOM)
            .calcs(["lastNotNull", "max"])
        )
        .tooltip(common.VizTooltipOptions().mode(TooltipDisplayMode.MULTI))
        .height(8)
        .span(width)
    )
    for one in queries:
        panel = panel.with_target(one)
    if limit is None:
        return panel
    return panel.thresholds(thresholds([(None, GREEN), (limit, RED)])).thresholds_style(
        common.GraphThresholdsStyleConfig().mode(GraphTresholdsStyleMode.DASHED)
    )


def _about(panel: AnyPanel, title: str, about: str, cause: str) -> AnyPanel:
    """Add title, description and the link to the runbook."""
    explained = f"What it means and what to do: `etcdscope explain {cause}`" if cause else ""
    panel = panel.title(title).datasource(SOURCE)
    panel = panel.description("\n\n".join(filter(None, (about, explained))))
    link = dashboard.DashboardLink("Runbook").url(RUNBOOK + cause).target_blank(target_blank=True)
    return panel.links([link]) if cause else panel
