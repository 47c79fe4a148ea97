"""Silences: for a time, or in recurring windows, matching incidents are not sent to receivers."""

import logging
import re
from collections.abc import Iterable
from typing import Final, Literal

from msgspec import Struct

from etcdscope.agent.sinks.matchers import CAUSE_LABELS, LabelMatcher, all_match, parse_matchers
from etcdscope.agent.sinks.queue import Queue
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.weekly_windows import WeeklyWindows, parse_weekly_windows
from etcdscope.model.public.reshaping import moment
from etcdscope.model.records import replace
from etcdscope.model.text.printable import one_line

log = logging.getLogger(__name__)

MAX_SILENCES: Final = 1_000
# Expired silences are listed for as long as in Alertmanager.
RETENTION_SECONDS: Final = 120 * 3600.0
# The end of a recurring silence that has none: the year 2200.
NO_END: Final = 7_258_118_400.0
# No id that the API accepts has a colon.
CONFIGURED_PREFIX: Final = "config:"
SILENCE_RECORD: Final = "silence"

SilenceState = Literal["pending", "active", "expired"]


class SilenceWindows(Struct, frozen=True):
    """The windows of a silence, as the user wrote them."""

    every: str
    timezone: str

    def windows(self) -> WeeklyWindows:
        """Errors: ``SettingsError``."""
        return parse_weekly_windows(self.every, self.timezone)

    def __str__(self) -> str:
        return f"every {self.every} ({self.timezone})"


class Silence(Struct, frozen=True, kw_only=True):
    """One silence as it is stored. Times are unix seconds.

    With a ``recurrence``, it applies only in the windows between ``starts_at`` and ``ends_at``.
    """

    id: str
    matchers: tuple[LabelMatcher, ...]
    starts_at: float
    ends_at: float
    comment: str
    created_by: str = ""
    updated_at: float = 0.0
    recurrence: SilenceWindows | None = None

    def span(self, now: float) -> tuple[float, float]:
        """Return its start and end; while it recurs, those of the current or next window."""
        if self.recurrence is None or now >= self.ends_at:
            return self.starts_at, self.ends_at
        start, end = self.recurrence.windows().current_or_next(max(now, self.starts_at))
        if start >= self.ends_at:
            return min(self.starts_at, now), now
        return max(start, self.starts_at), min(end, self.ends_at)

    def state(self, now: float) -> SilenceState:
        start, end = self.span(now)
        if now >= end:
            return "expired"
        return "active" if now >= start else "pending"

    def unnamed_causes(self, causes: Iterable[str]) -> set[str]:
        """Return the causes that no matcher spells out. A wildcard or a negation names none."""
        return set(causes) - {
            word
            for matcher in self.matchers
            if matcher.name in CAUSE_LABELS and matcher.operator.startswith("=")
            for word in re.findall(r"[\w-]+", matcher.value)
        }


class SilenceStore:
    """The silences of one agent, which are saved with its queue. ``changes``: in this run.

    ``configured``: those of the configuration file, which are neither saved nor shared.
    """

    def __init__(self, queue: Queue) -> None:
        self.changes = 0
        self.configured: tuple[Silence, ...] = ()
        self._queue = queue
        self._silences: dict[str, Silence] = {}
        for silence in queue.load_records(SILENCE_RECORD, Silence).values():
            try:
                _require_windows(silence)
            except SettingsError as error:  # this host may lack its time zone
                log.warning("the saved silence %s is ignored: %s", silence.id, error)
            else:
                self._silences[silence.id] = silence

    def all(self) -> list[Silence]:
        """Return the silences, ordered by their end."""
        now = self._queue.clock.now()
        silences = (*self._silences.values(), *self.configured)
        kept = (one for one in silences if one.ends_at > now - RETENTION_SECONDS)
        return sorted(kept, key=lambda one: (one.span(now)[1], one.id))

    def shared(self) -> list[Silence]:
        """Return the silences that the partner copies."""
        return [one for one in self.all() if one.id in self._silences]

    def active(self) -> list[Silence]:
        now = self._queue.clock.now()
        silences = (*self._silences.values(), *self.configured)
        return [one for one in silences if one.state(now) == "active"]

    def add(self, silence: Silence) -> None:
        """Add a silence, or replace the one with its id. Errors: ``SettingsError``."""
        now = self._queue.clock.now()
        require_value(silence.matchers)
        _require_windows(silence)
        if silence.ends_at <= max(now, silence.starts_at):
            raise SettingsError("A silence must end in the future, and after its start.")
        if silence.state(now) == "expired":
            raise SettingsError("The silence would end before its first window opens.")
        if not silence.comment.strip():
            raise SettingsError("A silence needs a comment that says why it exists.")
        if silence.id not in self._silences and len(self._silences) >= MAX_SILENCES:
            self._evict(now)
        self._change(silence)
        description = (
            f"{', '.join(map(str, silence.matchers))} by {silence.created_by or 'anonymous'}"
        )
        when = str(silence.recurrence or f"until {moment(silence.ends_at)}")
        log.info("silence %s %s: %s", silence.id, one_line(when), one_line(description))

    def expire(self, silence_id: str) -> Silence | None:
        """End a silence now and return it; None if the id is unknown."""
        silence, now = self._silences.get(silence_id), self._queue.clock.now()
        if silence and silence.ends_at > now:
            silence = replace(silence, starts_at=min(silence.starts_at, now), ends_at=now)
            self._change(silence)
            log.info("silence %s was expired", silence.id)
        return silence

    def merge(self, silences: Iterable[Silence]) -> None:
        """Take the partner's silences. The later change wins, and in a tie the earlier end."""
        for new in silences:
            old = self._silences.get(new.id)
            if old and (old.updated_at, -old.ends_at) >= (new.updated_at, -new.ends_at):
                continue
            try:
                require_value(parse_matchers(map(str, new.matchers)))
                _require_windows(new)
                if old is None and len(self._silences) >= MAX_SILENCES:
                    self._evict(min(new.ends_at, self._queue.clock.now()))
            except SettingsError as error:
                log.warning("the partner's silence %s is ignored: %s", one_line(new.id), error)
            else:
                self._save(new)

    def _change(self, silence: Silence) -> None:
        """A change supersedes what it has changed, even if the partner's clock is ahead."""
        before = self._silences.get(silence.id, silence).updated_at
        self._save(replace(silence, updated_at=max(self._queue.clock.now(), before + 0.001)))

    def _evict(self, now: float) -> None:
        oldest = min(self._silences.values(), key=lambda one: one.ends_at)
        if oldest.ends_at > now:
            raise SettingsError(f"There are {MAX_SILENCES} silences already. Expire some of them.")
        del self._silences[oldest.id]
        self._queue.save_record(SILENCE_RECORD, oldest.id, None)

    def _save(self, silence: Silence) -> None:
        self.changes += 1
        self._silences[silence.id] = silence
        self._queue.save_record(SILENCE_RECORD, silence.id, silence)


def _require_windows(silence: Silence) -> None:
    if silence.recurrence:
        silence.recurrence.windows()
        if not (0 <= silence.starts_at <= NO_END and silence.ends_at <= NO_END):
            raise SettingsError("A recurring silence must lie between the years 1970 and 2200.")


def require_value(matchers: Iterable[LabelMatcher]) -> None:
    """Errors: ``SettingsError``."""
    if all_match(matchers, {}):
        raise SettingsError(
            'At least one matcher must require a value. For all clusters, use cluster=~".+".'
        )
