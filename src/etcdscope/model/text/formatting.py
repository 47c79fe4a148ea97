"""Formats durations, sizes, numbers and names for people: 412 ms, 1.2 GiB, 60 %, m1."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import UTC, datetime, tzinfo
from math import isfinite

from etcdscope.model.finding import Evidence, Subject
from etcdscope.model.incident import Step
from etcdscope.model.runbook import labelled_steps
from etcdscope.model.text.evidence_phrases import (
    FAILING_METHOD,
    NAMED_IN_REMARK,
    PHRASES,
    RATES,
    SHORTAGE_REASON,
    SPELLINGS,
)

# Upper bound in seconds, seconds per unit, decimals, unit.
_DURATION_UNITS: tuple[tuple[float, float, int, str], ...] = (
    (0.00095, 1e-3, 1, "ms"),
    (0.9995, 1e-3, 0, "ms"),
    (9.95, 1.0, 1, "s"),
    (119.5, 1.0, 0, "s"),
    (7170.0, 60.0, 0, "min"),
    (48 * 3600.0, 3600.0, 1, "h"),
    (float("inf"), 86400.0, 0, "d"),
)
# A time below the first is an error of rounding. One below the second would read as 0.0 ms.
_ZERO_SECONDS, _LEAST_SECONDS = 1e-9, 0.00005
_BINARY_UNITS = ((2**40, "TiB"), (2**30, "GiB"), (2**20, "MiB"), (2**10, "KiB"))
_DECIMAL_UNITS = ((1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB"))


def duration(seconds: float) -> str:
    """Format seconds: 0.4 ms, 412 ms, 1.4 s, 38 s, 9 min, 3.5 h, 12 d."""
    if not isfinite(seconds):
        return "forever"
    if abs(seconds) < _LEAST_SECONDS:
        return "0 ms" if seconds < _ZERO_SECONDS else "< 0.1 ms"
    _, scale, digits, unit = next(span for span in _DURATION_UNITS if abs(seconds) < span[0])
    return f"{seconds / scale:.{digits}f} {unit}"


def elapsed(seconds: float) -> str:
    """Format an elapsed time in whole seconds or longer units: 8 s, 9 min, 3.5 h."""
    return f"{seconds:.0f} s" if seconds < 119.5 else duration(seconds)


def length(seconds: float) -> str:
    """Format a measured time so that it can be compared with a log: 14 s, 2 min 31 s, 1 h 5 min."""
    whole = max(round(seconds), 1)
    if whole < 120:
        return f"{whole} s"
    if whole < 3600:
        (first, rest), units = divmod(whole, 60), ("min", "s")
    elif whole < 2 * 86_400:
        (first, rest), units = divmod(round(whole / 60), 60), ("h", "min")
    else:
        (first, rest), units = divmod(round(whole / 3600), 24), ("d", "h")
    return f"{first} {units[0]} {rest} {units[1]}" if rest else f"{first} {units[0]}"


def ago(seconds: float) -> str:
    """Format how long ago something happened: just now, 8 s ago, 9 min ago."""
    return "just now" if seconds < 1 else f"{elapsed(seconds)} ago"


def rough_duration(seconds: float) -> str:
    """Format a duration with low precision, for forecasts and the age of backups: 14 h."""
    if seconds < 90:
        return f"{seconds:.0f} s"
    if seconds < 5400:
        return f"{seconds / 60:.0f} min"
    hours = seconds / 3600
    if hours < 10:
        return f"{hours:.1f} h".replace(".0 h", " h")
    return f"{hours:.0f} h" if hours < 72 else f"{hours / 24:.0f} days"


def size(size_bytes: float) -> str:
    """Format bytes in binary units, like etcd's own limits: 20 KiB, 1.5 MiB, 2.0 GiB."""
    for scale, unit in _BINARY_UNITS:
        if abs(size_bytes) >= scale * 1023.5 / 1024:
            digits = _short_number(size_bytes / scale)
            return f"{digits if scale >= 2**30 else digits.removesuffix('.0')} {unit}"
    return f"{size_bytes:.0f} B"


mib = size


def etcdctl_size(size_bytes: float) -> str:
    """Format bytes in decimal units, only to quote a pasted text as it reads: 20 kB, 1.2 GB."""
    for scale, unit in _DECIMAL_UNITS:
        if abs(size_bytes) >= scale * 0.9995:
            return f"{_short_number(size_bytes / scale)} {unit}"
    return f"{size_bytes:.0f} B"


def _short_number(number: float) -> str:
    return f"{number:.1f}" if abs(number) < 9.95 else f"{number:.0f}"


def count(number: float) -> str:
    """Format a number with separated thousands."""
    if not isfinite(number):
        return "infinite"
    if number != int(number) and abs(number) < 999.5:
        return f"{number:.3g}"
    return f"{round(number):,}".replace(",", " ")


def share(part: float, total: float) -> str:
    percent = 100 * part / total
    return "< 1 %" if 0 < percent < 0.5 else f"{percent:.0f} %"


def value(number: float | str, unit: str, zone: tzinfo | None = None) -> str:
    """Format a measured value with its unit."""
    if isinstance(number, str):
        return number or "none"
    if unit == "unix s":
        return f"{moment(number, zone):%Y-%m-%d %H:%M}"
    if unit in _FORMATS:
        return _FORMATS[unit](number)
    return f"{count(number)} {unit}"


_FORMATS: Mapping[str, Callable[[float], str]] = {
    "s": duration,
    "B": size,
    "ratio": lambda number: share(number, 1),
    "": count,
    "count": count,
}


def format_evidence(evidence: Evidence, names: Mapping[str, str]) -> str:
    """Format evidence: m1: WAL fsync p99 412 ms (limit 100 ms), it leads."""
    measurement, says = evidence.value, evidence.says
    if evidence.signal == "voters_counting" and evidence.limit is not None:
        voters = "1 voter is" if measurement == 1 else f"{value(measurement, '')} voters are"
        return f"{voters} up, and the quorum needs {count(evidence.limit)}"
    prefix = f"{member_name(evidence.member, names)}: " if evidence.member else ""
    if evidence.signal == "errors_a_second" and (failing := FAILING_METHOD.fullmatch(says)):
        method, code, percent = failing.groups()
        rate = value(measurement, "")
        return f"{prefix}{percent} % of {method} requests fail ({code}), {rate}/s"
    if SHORTAGE_REASON.fullmatch(evidence.signal):
        return f"{prefix}{measurement} {says}".rstrip()
    if isinstance(measurement, str):
        measurement = names.get(measurement, measurement)
    amount = value(measurement, evidence.unit)
    if evidence.signal in RATES and "per second" in says:
        text, says = RATES[evidence.signal].format(amount), says.partition("per second")[2]
        if evidence.says.startswith("Txn"):
            text = text.replace("requests", "Txn requests")
    elif evidence.signal in PHRASES:
        text = PHRASES[evidence.signal].format(amount)
    elif evidence.signal in NAMED_IN_REMARK and says:
        text, says = says, ""
    elif evidence.unit == "ratio" and says.startswith("of the commit time"):
        text, says = f"{amount} {says}", ""
    else:
        text = f"{signal_label(evidence.signal)} {amount}"
    limit = "" if evidence.limit is None else f" (limit {value(evidence.limit, evidence.unit)})"
    remark = f", {says.lstrip(', ')}" if says else ""
    return f"{prefix}{text}{limit}{remark}"


def numbered_steps(steps: Iterable[Step], command: str = "   {}") -> Iterator[str]:
    """Yield the lines of a runbook as plain text. ``command`` is the format of a command line."""
    for label, step in labelled_steps(steps):
        yield f"{label} {step.say}"
        if step.run:
            yield command.format(step.run)


def certainty(confidence: float) -> str:
    if confidence >= 0.9:
        return "almost certain"
    return "likely" if confidence >= 0.7 else "one of several possible causes"


def moment(at: float, zone: tzinfo | None = None) -> datetime:
    """Convert unix seconds to a time in ``zone``, by default the local one."""
    return datetime.fromtimestamp(at, UTC).astimezone(zone)


def clock(at: float, zone: tzinfo | None = None) -> str:
    return f"{moment(at, zone):%H:%M:%S}"


def timestamp(at: float, zone: tzinfo) -> str:
    return f"{moment(at, zone):%Y-%m-%d %H:%M:%S}"


def zone_name(at: float, zone: tzinfo | None = None) -> str:
    """Return the name of the zone at that time, such as UTC or CEST."""
    return f"{moment(at, zone):%Z}"


def day(at: float, zone: tzinfo | None = None) -> str:
    return f"{moment(at, zone):%Y-%m-%d}"


def subject_label(subject: Subject, names: Mapping[str, str]) -> str:
    """Return the display name of a subject."""
    name = member_name(subject.name, names)
    labels = {
        "cluster": "the cluster",
        "self": "etcdscope",
        "member": name,
        "link": f"{name} → {member_name(subject.to, names)}",
        "endpoint": subject.name,
    }
    return labels.get(subject.kind) or f"{subject.kind} {subject.name}"


def member_name(member: str, names: Mapping[str, str]) -> str:
    """Return the name of a member, or its id if it is unknown."""
    return names.get(member) or member


def host(endpoint: str) -> str:
    return endpoint.removeprefix("https://").removeprefix("http://")


def join_with_and(words: Iterable[str]) -> str:
    """Return ``a, b and c``."""
    *leading, last = [*words] or [""]
    return f"{', '.join(leading)} and {last}" if leading else last


def signal_label(name: str) -> str:
    """Format the name of a signal: ``wal_fsync_p90`` becomes "WAL fsync p90"."""
    return " ".join(SPELLINGS.get(word, word) for word in name.split("_"))
