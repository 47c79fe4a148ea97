"""Reads how much the CPU limits of a cgroup and of its parents throttle it."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from etcdscope.agent.sources.procfs.cgroup_paths import Cgroups, directories_of
from etcdscope.agent.sources.procfs.files import Files, parse_counters
from etcdscope.model.reading import Observation
from etcdscope.model.signal import CPU_LIMIT, CPU_PERIODS, CPU_PERIODS_THROTTLED, CPU_THROTTLED


class _Counters(NamedTuple):
    seconds: float = 0.0
    periods: float = 0.0
    throttled: float = 0.0

    def since(self, before: "_Counters") -> "_Counters":
        """The counters begin anew with the cgroup, as when its unit restarts."""
        increase = _Counters(*(now - then for now, then in zip(self, before, strict=True)))
        return self if min(increase) < 0 else increase


_ZERO: Final = _Counters()


class Throttling:
    """Follows the limits of one member.

    Each limit has counters of its own. Every poll adds the increase of the one that has throttled
    most, so that the sums do not jump when that becomes another one.
    """

    def __init__(self) -> None:
        self._before: dict[str, _Counters] | None = None
        self._totals = _ZERO
        self._tightest = ""

    def observations(self, files: Files, cgroups: Cgroups) -> Iterator[Observation]:
        cores = {
            directory: limit
            for directory in directories_of(cgroups, "cpu")
            if (limit := _limit(files, directory, is_v1="cpu" in cgroups))
        }
        counters = {directory: _counters(files, directory) for directory in cores}
        before, self._before = self._before, counters
        if not cores:
            return
        increases = {
            directory: now if before is None else now.since(before.get(directory, now))
            for directory, now in counters.items()
        }

        def tightness(directory: str) -> tuple[float, bool, float]:
            share = increases[directory].throttled / max(increases[directory].periods, 1.0)
            return share, directory == self._tightest, -cores[directory]

        self._tightest = max(cores, key=tightness)
        added = zip(self._totals, increases[self._tightest], strict=True)
        self._totals = _Counters(*(total + increase for total, increase in added))
        yield Observation(CPU_LIMIT, cores[self._tightest])
        yield Observation(CPU_THROTTLED, self._totals.seconds)
        yield Observation(CPU_PERIODS, self._totals.periods)
        yield Observation(CPU_PERIODS_THROTTLED, self._totals.throttled)


def _limit(files: Files, directory: str, *, is_v1: bool) -> float:
    """Return the cores that a cgroup may use, or 0. No limit is "max" in v2, and -1 in v1."""
    names = ("cpu.cfs_quota_us", "cpu.cfs_period_us") if is_v1 else ("cpu.max",)
    words = [word for name in names for word in files.read(f"{directory}/{name}").split()]
    numbers = [int(word) for word in words if word.isdigit()]
    return numbers[0] / numbers[1] if len(numbers) == 2 and numbers[1] else 0.0


def _counters(files: Files, directory: str) -> _Counters:
    stat = dict(parse_counters(files.read(f"{directory}/cpu.stat")))
    seconds = stat.get("throttled_usec", 0) / 1e6 + stat.get("throttled_time", 0) / 1e9
    return _Counters(seconds, float(stat.get("nr_periods", 0)), float(stat.get("nr_throttled", 0)))
