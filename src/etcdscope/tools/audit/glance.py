"""The audit of a cluster as the fleet shows it, without a request to etcd."""

import logging
from collections.abc import Iterator
from math import inf
from typing import TYPE_CHECKING, Final

from etcdscope.core.diagnose.step import State
from etcdscope.model.public.audit import AuditLine, AuditSection
from etcdscope.model.records import replace
from etcdscope.tools.audit.review.lines import TO_ACT_ON, section_of
from etcdscope.tools.audit.review.sections import ReviewFacts, review

if TYPE_CHECKING:
    from etcdscope.tools.audit.report import AuditReport

log = logging.getLogger(__name__)

# A review takes some milliseconds. It runs more often while the first answers arrive.
_EVERY_SECONDS, _AT_FIRST_SECONDS = 60.0, 10.0
# What only a whole audit checks is shown for so long after it.
_KEPT_SECONDS: Final = 86_400.0


class AuditGlance:
    """Keeps the level and the summary of each section."""

    def __init__(self) -> None:
        self.sections: tuple[AuditSection, ...] = ()
        self._reviewed_at = self._audited_at = -inf
        self._audited: tuple[AuditSection, ...] = ()

    def take(self, state: State) -> None:
        now, age = state.window.now, state.window.now - state.window.began
        every = _AT_FIRST_SECONDS if age < _EVERY_SECONDS else _EVERY_SECONDS
        if age < _AT_FIRST_SECONDS or 0 <= now - self._reviewed_at < every:
            return
        try:
            self._show(self._review(state), now)
        except Exception:  # it runs within the evaluation, which must go on
            log.exception("the audit's sections could not be computed")
            self._show((), now)

    def _review(self, state: State) -> tuple[AuditSection, ...]:
        audited = self._audited if state.window.now - self._audited_at < _KEPT_SECONDS else ()
        kept = {one.id: one.lines for one in audited}
        reviewed = (
            section_of(one.id, (*one.lines, *kept[one.id]), "") if kept.get(one.id) else one
            for one in review(state, ReviewFacts())
        )
        return *reviewed, *(one for one in audited if one.id == "security")

    def remember(self, report: "AuditReport", state: State) -> None:
        """Keep what the agent cannot find by itself, such as a setting in a member's file."""
        seen = (line for one in review(state, ReviewFacts()) for line in one.lines)
        own = {line.id for line in seen if line.level in TO_ACT_ON}
        self._audited = tuple(
            replace(one, lines=tuple(line for line in _worth_keeping(one) if line.id not in own))
            for one in report.sections
        )
        self._audited_at = state.window.now
        self._show(report.sections, state.window.now)

    def _show(self, sections: tuple[AuditSection, ...], now: float) -> None:
        self.sections = tuple(replace(one, lines=(), how_to_change="") for one in sections)
        self._reviewed_at = now


def _worth_keeping(section: AuditSection) -> Iterator[AuditLine]:
    return (line for line in section.lines if line.level in TO_ACT_ON or line.id == "restore-test")
