"""Symbols and colours. Every state and member has both, so that colour is never the only cue."""

from collections.abc import Mapping

from msgspec import Struct

from etcdscope.model.cluster import Role
from etcdscope.model.finding import Severity
from etcdscope.model.high_value import Measure
from etcdscope.model.incident import Incident, Level, MemberState, Verdict


class Sign(Struct, frozen=True):
    """A character and its rich style.

    States use the sixteen colours of the terminal, which suit its background.
    """

    shape: str
    style: str


OK = Sign("✓", "green")
LEVELS: Mapping[Level, Sign] = {
    Level.OK: OK,
    Level.WARNING: Sign("△", "yellow"),
    Level.CRITICAL: Sign("✖", "red"),
    Level.UNKNOWN: Sign("▒", "bright_black"),
}
# The order of clusters in every list: a known trouble comes before a cluster without data.
WORST_FIRST = (Level.CRITICAL, Level.WARNING, Level.UNKNOWN, Level.OK)
SEVERITIES: Mapping[Severity, Sign] = {
    Severity.INFO: Sign("○", "cyan"),
    Severity.WARNING: LEVELS[Level.WARNING],
    Severity.CRITICAL: LEVELS[Level.CRITICAL],
}
BLIND = LEVELS[Level.UNKNOWN]
DIM = "dim"

# None is amber or red, which mean a warning and a failure. The shapes tell similar colours apart.
MARKS = (
    Sign("●", "#0072b2"),
    Sign("■", "#cc79a7"),
    Sign("▲", "#009e73"),
    Sign("◆", "#8c6fd9"),
    Sign("★", "#56b4e9"),
    Sign("✚", "#8091a0"),
    Sign("⬟", "#7f9c2e"),
)
CROWN = "♛"
# The symbols of roles in a chart over time.
ROLES: Mapping[str, str] = {
    Role.LEADER: CROWN,
    Role.FOLLOWER: "█",
    Role.CANDIDATE: "▒",
    Role.PRE_CANDIDATE: "░",
}
BARS = "▁▂▃▄▅▆▇█"
# A time without data.
GAP = "·"

# Replacements of the same width, for terminals without these characters.
ASCII: Mapping[str, str] = {
    **dict(zip("●■▲◆★✚⬟", "o#^x*+@", strict=True)),
    **dict(zip(BARS, "._-:=+*#", strict=True)),
    **dict(zip("✓△✖▒░○♛", "+!X?:i>", strict=True)),
    **dict(zip("·…−–→←≥≤×─│µ°“”’▸↑↓⏎◀▶", "-.--><>~x-|u'\"\"'>^v~<>", strict=True)),
}


def marks(verdict: Verdict) -> Mapping[str, Sign]:
    """Return every member's symbol, by id."""
    return {member: MARKS[mark % len(MARKS)] for member, mark in verdict.marks.items()}


def number_style(member: MemberState, measure: Measure | None) -> str:
    """Return the style of a member's number. It has a colour only while an incident reports it."""
    high = next((one for one in member.high_values if one.measure == measure), None)
    if high is None:
        return ""
    return "bold" if high.level == "ok" else LEVELS[Level(high.level)].style


def incident_sign(incident: Incident) -> Sign:
    """Return the sign of an incident. An accepted one keeps its shape, but has no colour."""
    if not incident.open:
        return OK
    sign = SEVERITIES[incident.severity]
    return Sign(sign.shape, DIM) if incident.accepted else sign
