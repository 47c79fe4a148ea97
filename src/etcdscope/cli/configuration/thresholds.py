"""The ``limits`` tables of the configuration: their units, and values that cannot be meant."""

import math
from collections.abc import Iterator, Mapping
from functools import cache
from itertools import combinations
from typing import Any, Final, Literal

from etcdscope.cli.configuration.tables import Keys, WrongKeyError, converted, require_among
from etcdscope.inputs.durations import duration_or_none
from etcdscope.inputs.numbers import split_quantity
from etcdscope.inputs.sizes import size_or_none

# The values by cause, and then by the name of the threshold.
Thresholds = Mapping[str, Mapping[str, float]]
Unit = Literal["ratio", "seconds", "hours", "days", "bytes"]

_SECONDS: Final = {"seconds": 1.0, "hours": 3600.0, "days": 86_400.0}
_SEVERITIES: Final = ("info", "warning", "critical")
# Milliseconds that are read as seconds, or megabytes as bytes, are off by at least this factor.
_IMPLAUSIBLE_FACTOR: Final = 100
# The words in the name of a threshold that give its unit. The first unit that fits applies.
_WORDS: Final[Mapping[Unit, str]] = {
    "bytes": "bytes from",
    "ratio": "share of use left fallback impatient busy growth pressure harmless harmful",
    "seconds": "seconds lasts round early says together single one all etcd leader",
    "hours": "hours",
    "days": "days",
}
# The causes whose thresholds info, warning and critical have a unit. The others are counts.
_CAUSES: Final[Mapping[Unit, str]] = {
    "bytes": "objects-giant",
    "ratio": "apiserver-writes-failing db-size-uneven quota-exceeds-disk quota-near",
    "seconds": """
        apiserver-etcd-slow backend-commit-slow clock-skewed cluster-unobserved disk-hung
        disk-shared failover-slow member-removed-running monitor-paused monitor-starved
        namespace-stuck proposals-piling read-index-slow sink-failing storage-override-sick
        storage-stalled-together store-failing wal-fsync-slow monitoring-gap partner-absent
    """,
}


def unit_of(cause: str, name: str) -> Unit | None:
    """Return the unit of a threshold; None for a count or a factor."""
    table, words = (_CAUSES, {cause}) if name in _SEVERITIES else (_WORDS, {*name.split("_")})
    return next((unit for unit, known in table.items() if words & {*known.split()}), None)


@cache
def default_thresholds() -> Thresholds:
    from etcdscope.core.detect.catalog import DETECTORS

    return {detector.id: detector.limits.values for detector in DETECTORS}


def overridden(base: Thresholds, own: Thresholds) -> Thresholds:
    return {cause: {**base.get(cause, {}), **own.get(cause, {})} for cause in {**base, **own}}


def read_thresholds(raw: object, where: Keys) -> Thresholds:
    """Read the ``limits`` table at these keys. Errors: WrongKeyError."""
    thresholds: dict[str, dict[str, float]] = {}
    for cause, table in converted(raw, dict[str, Any], where).items():
        keys = (*where, cause)
        require_among(f"{'.'.join(keys)}: there is no such cause", keys, default_thresholds())
        thresholds[cause] = {}
        for name, value in converted(table, dict[str, Any], keys).items():
            complaint = f"{'.'.join(keys)}.{name}: there is no such threshold"
            require_among(complaint, (*keys, name), default_thresholds()[cause])
            if value != "":
                thresholds[cause][name] = _number(value, unit_of(cause, name), (*keys, name))
    return thresholds


def _number(value: object, unit: Unit | None, keys: Keys) -> float:
    number = _from_text(value, unit) if isinstance(value, str) else converted(value, float, keys)
    if number is None or math.isnan(number):
        raise WrongKeyError(
            f"in {'.'.join(keys)}: {value} is not a threshold; write {_described(unit)}.", keys
        )
    return number


def _from_text(text: str, unit: Unit | None) -> float | None:
    if unit == "bytes":
        return size_or_none(text)
    if unit in _SECONDS and (seconds := duration_or_none(text)) is not None:
        return seconds / _SECONDS[unit]
    match split_quantity(text):
        case (number, "") if not (unit and "," in text):  # it may be a decimal comma
            return number
        case (number, "%") if unit == "ratio":
            return number / 100
    return None


def _described(unit: Unit | None) -> str:
    if unit == "ratio":
        return "a ratio from 0 to 1"
    return f"a number of {unit}" if unit else "a plain number"


def threshold_warnings(own: Thresholds, inherited: Thresholds) -> Iterator[str]:
    """Yield a sentence for each implausible value. Each begins with CAUSE.NAME."""
    for cause, values in own.items():
        defaults = default_thresholds()[cause]
        warnings = [
            f"{cause}.{name} = {value:g} {why}."
            for name, value in values.items()
            if (why := _implausible(value, defaults[name], unit_of(cause, name)))
        ]
        effective = {**defaults, **inherited.get(cause, {}), **values}
        yield from warnings or _out_of_order(cause, values, effective)


def _implausible(value: float, default: float, unit: Unit | None) -> str:
    if math.isinf(value):  # the explicit way to turn a threshold off
        return ""
    if value < 0:
        return f"is negative; write {_described(unit)}"
    if unit == "ratio":
        advice = f"for {value:g} %, write {value / 100:g}"
        return f"is not {_described(unit)}; {advice}" if value > 1 else ""
    too_small = unit == "bytes" and 0 < value * _IMPLAUSIBLE_FACTOR < default
    if too_small or (unit and value >= default * _IMPLAUSIBLE_FACTOR):
        return f"is {_described(unit)}, and far from the default of {default:.12g}"
    return ""


def _out_of_order(
    cause: str, own: Mapping[str, float], effective: Mapping[str, float]
) -> Iterator[str]:
    """Compare thresholds such as warning_days and critical_days, in the order of their defaults."""
    defaults = default_thresholds()[cause]
    graded = [name for severity in _SEVERITIES for name in defaults if name.startswith(severity)]
    for mild, severe in combinations(graded, 2):
        if unit_of(cause, mild) != unit_of(cause, severe):
            continue
        if math.isinf(effective[mild]) or not own.keys() & {mild, severe}:
            continue
        if (effective[severe] - effective[mild]) * (defaults[severe] - defaults[mild]) < 0:
            yield (
                f"{cause}.{mild} = {effective[mild]:g} never applies, because {severe} ="
                f" {effective[severe]:g} is reached first;"
                f" each is {_described(unit_of(cause, mild))}."
            )
