"""Builds the four sections from the state of a cluster."""

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec import Struct, field

from etcdscope.core.detect.facts.flags import flags
from etcdscope.core.detect.facts.member_pods import pod_of
from etcdscope.core.detect.families.consensus.elections import DEFAULT_TIMEOUTS_MS
from etcdscope.core.diagnose.cluster_state import cluster_state
from etcdscope.core.diagnose.load import with_load
from etcdscope.core.diagnose.step import State
from etcdscope.model.finding import Finding
from etcdscope.model.knowledge.kept_flags import kept_flags
from etcdscope.model.public.audit import AuditLine, AuditSection, SectionId
from etcdscope.model.reading import Value
from etcdscope.model.records import replace
from etcdscope.model.signal import FLAGS, Signal
from etcdscope.model.timeseries.series import Columns, Point
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.audit.review.capacity import capacity_lines
from etcdscope.tools.audit.review.findings import not_seen
from etcdscope.tools.audit.review.lines import TO_ACT_ON, section_of
from etcdscope.tools.audit.review.recovery import recovery_lines
from etcdscope.tools.audit.review.restart import restart_lines
from etcdscope.tools.audit.review.settings import settings_lines

_SECTIONS: Final[tuple[SectionId, ...]] = ("restart", "recovery", "capacity", "settings")


class ReviewFacts(Struct, frozen=True, kw_only=True):
    """What an audit reads in addition to the monitor.

    ``settings``: by member id, all that its process was started with.
    ``changed``: the members whose configuration file has changed since.
    ``restored_at``: the last test restore; 0 if none is recorded, None if that is unknown.
    ``kubernetes``: its keys were found. ``how_to_change``: where the platform sets flags.
    """

    settings: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    changed: tuple[str, ...] = ()
    restored_at: float | None = None
    kubernetes: bool = False
    how_to_change: str = ""


def review(
    state: State, facts: ReviewFacts, history: State | None = None
) -> tuple[AuditSection, ...]:
    """``history``: the agent's state, if ``state`` is from a separate look at the members."""
    window, past = _with_settings(state.window, facts.settings), history or state
    if not window.members:
        unseen = (
            not_seen("restart-would-fail", "the members", "For the reason, run etcdscope check."),
        )
        return tuple(section_of(name, unseen, "") for name in _SECTIONS)
    kubernetes = facts.kubernetes or bool(cluster_state(window).kubernetes)
    lines: dict[SectionId, Iterable[AuditLine]] = {
        "restart": restart_lines(window),
        "recovery": recovery_lines(window, _findings(state), facts.restored_at),
        "capacity": capacity_lines(past.window, _findings(past)),
        "settings": settings_lines(
            window,
            _findings(state),
            state.limits,
            {*facts.settings},
            facts.changed,
            kubernetes=kubernetes,
        ),
    }
    accepted = {one.cause: one.accepted for one in past.incidents if one.accepted}
    how = facts.how_to_change
    return tuple(
        section_of(name, (_accepted(one, accepted) for one in own), how)
        for name, own in lines.items()
    )


def with_value(window: Window, subject: str, signal: Signal, value: Value) -> Window:
    """Return the window with a value that the audit has read itself."""
    newest = {"": Columns.of([Point(window.now, value)])}
    return replace(window, series={**window.series, (subject, signal): newest}, memo={})


def _with_settings(window: Window, settings: Mapping[str, Mapping[str, str]]) -> Window:
    """Give each member the fullest flags that are known: of its process, or else of its pod."""
    for member in window.members:
        if member.id in settings:
            found = DEFAULT_TIMEOUTS_MS | kept_flags(settings[member.id])
        elif flags(window, member.id) is None and (pod := pod_of(window, member)):
            found = {"config-file": "given"} if pod.flag("config-file") else {}
            found |= kept_flags(dict(pod.flags))
        else:
            continue
        window = with_value(window, member.id, FLAGS, tuple(found.items()))
    return replace(window, memo={})


def _findings(state: State) -> tuple[Finding, ...]:
    return with_load(state.window, state.tracking.tracks, state.judged.findings)


def _accepted(line: AuditLine, reasons: Mapping[str, str]) -> AuditLine:
    if line.level not in TO_ACT_ON or line.id not in reasons:
        return line
    return replace(line, level="fine", basis=f"Accepted: {reasons[line.id]}", change="")
