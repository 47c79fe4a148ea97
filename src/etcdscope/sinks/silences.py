"""Silences: for a limited time, matching incidents are not sent to receivers."""

import logging
import re
from collections.abc import Iterable
from typing import Final, Literal

from msgspec import Struct

from etcdscope.inputs.errors import SettingsError
from etcdscope.model.public.reshaping import moment
from etcdscope.model.records import replace
from etcdscope.model.text.printable import one_line
from etcdscope.sinks.matchers import CAUSE_LABELS, LabelMatcher, all_match, parse_matchers
from etcdscope.sinks.queue import Queue

log = logging.getLogger(__name__)

MAX_SILENCES: Final = 1_000
# Expired silences are listed for as long as in Alertmanager.
RETENTION_SECONDS: Final = 120 * 3600.0
_RECORD: Final = "silence"

SilenceState = Literal["pending", "active", "expired"]


class Silence(Struct, frozen=True, kw_only=True):
    """One silence as it is stored. Times are unix seconds."""

    id: str
    matchers: tuple[LabelMatcher, ...]
    starts_at: float
    ends_at: float
    comment: str
    created_by: str = ""
    updated_at: float = 0.0

    def state(self, now: float) -> SilenceState:
        if now >= self.ends_at:
            return "expired"
        return "active" if now >= self.starts_at else "pending"

    def unnamed_causes(self, causes: Iterable[str]) -> set[str]:
        """Return the causes that no matcher spells out. A wildcard or a negation names none."""
        return set(causes) - {
            word
            for matcher in self.matchers
            if matcher.name in CAUSE_LABELS and matcher.operator.startswith("=")
            for word in re.findall(r"[\w-]+", matcher.value)
        }


class SilenceStore:
    """The silences of one agent, which are saved with its queue. ``changes``: in this run."""

    def __init__(self, queue: Queue) -> None:
        self.changes = 0
        self._queue = queue
        self._silences = queue.load_records(_RECORD, Silence)

    def all(self) -> list[Silence]:
        """Return the silences, ordered by their end."""
        oldest = self._queue.clock.now() - RETENTION_SECONDS
        kept = (one for one in self._silences.values() if one.ends_at > oldest)
        return sorted(kept, key=lambda one: (one.ends_at, one.id))

    def active(self) -> list[Silence]:
        now = self._queue.clock.now()
        return [one for one in self._silences.values() if one.state(now) == "active"]

    def add(self, silence: Silence) -> None:
        """Add a silence, or replace the one with its id. Errors: ``SettingsError``."""
        now = self._queue.clock.now()
        _require_value(silence.matchers)
        if silence.ends_at <= max(now, silence.starts_at):
            raise SettingsError("A silence must end in the future, and after its start.")
        if not silence.comment.strip():
            raise SettingsError("A silence needs a comment that says why it exists.")
        if silence.id not in self._silences and len(self._silences) >= MAX_SILENCES:
            self._evict(now)
        self._change(silence)
        description = (
            f"{', '.join(map(str, silence.matchers))} by {silence.created_by or 'anonymous'}"
        )
        log.info(
            "silence %s until %s: %s", silence.id, moment(silence.ends_at), one_line(description)
        )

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
                _require_value(parse_matchers(map(str, new.matchers)))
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
        self._queue.save_record(_RECORD, oldest.id, None)

    def _save(self, silence: Silence) -> None:
        self.changes += 1
        self._silences[silence.id] = silence
        self._queue.save_record(_RECORD, silence.id, silence)


def _require_value(matchers: Iterable[LabelMatcher]) -> None:
    if all_match(matchers, {}):
        raise SettingsError(
            'At least one matcher must require a value. For all clusters, use cluster=~".+".'
        )
