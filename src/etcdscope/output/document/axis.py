"""The axes of charts: where a value lies, and the labels at equal distances."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import tzinfo
from math import ceil, floor, log10
from typing import Final

from etcdscope.model.disruption import Interval
from etcdscope.model.text.formatting import moment

_DAY: Final = 86_400.0
_MOST_STEPS: Final = 6
_Label = Callable[[float], str]


@dataclass(frozen=True)
class ChartAxis:
    low: float
    high: float
    labels: Sequence[str]
    logarithmic: bool = False

    def percent(self, value: float) -> float:
        """Return the position of a value. One beyond the axis lies at its end."""
        value = min(max(value, self.low), self.high)
        if self.logarithmic:
            return 100 * log10(value / self.low) / log10(self.high / self.low)
        return 100 * (value - self.low) / (self.high - self.low)


def linear_axis(low: float, high: float, label: _Label, steps: int = 2) -> ChartAxis:
    return ChartAxis(low, high, [label(low + (high - low) * n / steps) for n in range(steps + 1)])


def time_axis(span: Interval, zone: tzinfo | None) -> ChartAxis:
    layout = "%H:%M:%S" if span[1] - span[0] < _DAY else "%b %d %H:%M"
    return linear_axis(*span, lambda at: moment(at, zone).strftime(layout))


def round_axis(highest: float, label: _Label) -> ChartAxis:
    """Return an axis from zero, with round numbers for labels."""
    decade = 10.0 ** floor(log10(highest / _MOST_STEPS))
    step = next(n * decade for n in (1, 2, 5, 10) if _MOST_STEPS * n * decade >= highest)
    steps = ceil(highest / step)
    return linear_axis(0.0, steps * step, label, steps)


def logarithmic_axis(lowest: float, highest: float, label: _Label) -> ChartAxis:
    """Return an axis of whole decades."""
    ticks = [10.0**decade for decade in range(floor(log10(lowest)), floor(log10(highest)) + 2)]
    return ChartAxis(ticks[0], ticks[-1], [*map(label, ticks)], logarithmic=True)
