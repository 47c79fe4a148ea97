"""Decides when keys are counted out of turn, because the database is running out of space.

The count of the last hour does not show what has filled a database within minutes.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

from etcdscope.model.finding import Finding, Severity
from etcdscope.model.signal import DB_IN_USE_BYTES, KEYS
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import DAY_SECONDS

# Beyond the daily budget, all values are read again until such reads add up to this in a day.
EXTRA_BYTES: Final = 256 << 20
# The keys are counted again when their number or the size in use has changed by this share.
_CHANGED_RATIO: Final = 0.05
# The pause doubles with each count, so that a lasting shortage causes no lasting load.
FIRST_PAUSE_SECONDS, LAST_PAUSE_SECONDS = 2.0, 900.0
_FULL, _NEAR, _FORECAST = "quota-exhausted", "quota-near", "quota-forecast"


class _Usage(NamedTuple):
    """``causes``: the findings about the quota that are at least a warning."""

    causes: frozenset[str] = frozenset()
    keys: float = 0.0
    in_use_bytes: float = 0.0

    def differs_from(self, other: "_Usage") -> bool:
        pairs = (self.keys, other.keys), (self.in_use_bytes, other.in_use_bytes)
        return any(one and abs(one - two) > _CHANGED_RATIO * max(one, two) for one, two in pairs)


class QuotaShortage:
    """Compares the use of the database with that at the last count."""

    def __init__(self, now: float) -> None:
        self._usage = self._counted = _Usage()
        self._counted_at, self._pause = now, FIRST_PAUSE_SECONDS
        self._extra_reads: list[tuple[float, int]] = []  # when, and how many bytes

    def observe(self, window: Window, findings: Iterable[Finding]) -> None:
        causes = frozenset(
            finding.detector
            for finding in findings
            if finding.detector in (_FULL, _NEAR, _FORECAST) and finding.severity > Severity.INFO
        )
        if causes or self._counted.causes:
            keys, in_use = (
                max((window.number(m.id, signal) or 0.0 for m in window.members), default=0.0)
                for signal in (KEYS, DB_IN_USE_BYTES)
            )
            self._usage = _Usage(causes, keys, in_use)
        else:
            self._usage = _Usage()

    @property
    def is_small(self) -> bool:
        """Return whether all values can be read within the extra budget."""
        return 0 < self._usage.in_use_bytes <= EXTRA_BYTES

    def due_at(self) -> float | None:
        """Return when the keys should be counted again, None if the last count still fits."""
        if _FULL in self._usage.causes - self._counted.causes:
            return self._counted_at + FIRST_PAUSE_SECONDS
        return self._counted_at + self._pause if self._usage.differs_from(self._counted) else None

    def needs_all_values(self, now: float) -> bool:
        """Estimates from the number of keys miss objects that are larger than the earlier ones."""
        self._extra_reads = [(at, size) for at, size in self._extra_reads if now - at < DAY_SECONDS]
        spent = sum(size for _, size in self._extra_reads)
        is_short = bool(self._usage.causes & {_FULL, _NEAR})
        return is_short and self.due_at() is not None and spent < EXTRA_BYTES

    def spend(self, now: float, read_bytes: int) -> None:
        self._extra_reads.append((now, read_bytes))

    def count_begins(self) -> None:
        is_new = self._usage.causes - self._counted.causes
        lasts = self._usage.causes and _FULL not in is_new
        self._pause = min(2 * self._pause, LAST_PAUSE_SECONDS) if lasts else FIRST_PAUSE_SECONDS
        if not self._usage.causes:  # this count shows what is left after the shortage
            self._usage = _Usage()
        self._counted = self._usage

    def count_ends(self, now: float) -> None:
        self._counted_at = now
