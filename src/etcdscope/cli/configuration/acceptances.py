"""The ``[accept.NAME]`` tables of the configuration, and ``check --skip``."""

import difflib
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date
from fnmatch import fnmatchcase
from typing import Final

from etcdscope.cli.configuration.tables import Table, at_key, known, options
from etcdscope.cli.configuration.thresholds import default_thresholds
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.acceptance import Acceptance
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident, needing_attention
from etcdscope.model.incident_labels import AGENT_CAUSES, PROTECTED_CAUSES
from etcdscope.model.text.printable import one_line

ACCEPT: Final = "accept"
_MAX_REASON_CHARACTERS, _MAX_QUOTED_CHARACTERS = 300, 100
_YEAR_SECONDS: Final = 365 * 86_400.0


@dataclass(frozen=True, kw_only=True)
class AcceptOptions:
    cause: tuple[str, ...] = field(
        default=(), metadata={"help": "Cause ids, in which * is a wildcard. Default: NAME."}
    )
    reason: str = field(default="", metadata={"help": "Why the team accepts it. Required."})
    matchers: tuple[str, ...] = field(
        default=(), metadata={"help": "Matchers as for a receiver. Default: all clusters."}
    )
    severity: str = field(
        default="warning",
        metadata={"help": "The highest accepted severity: info, warning (default) or critical."},
    )
    until: str = field(
        default="", metadata={"help": "When it ends, such as 2027-03-01 or 2027-03-01T09:00:00Z."}
    )


def read_acceptances(tables: Mapping[str, Table]) -> dict[str, Acceptance]:
    """Errors: WrongKeyError."""
    acceptances, matchers = {}, 0
    for name, table in tables.items():
        acceptances[name] = _read(name, table, matchers)
        matchers += len(acceptances[name].matchers)
    return acceptances


def _read(name: str, table: Table, earlier_matchers: int) -> Acceptance:
    from etcdscope.agent.sinks.matchers import MAX_MATCHERS, parse_matchers

    where = (ACCEPT, name)
    known(table, AcceptOptions, where=where)
    if isinstance(until := table.get("until"), date):
        table = {**table, "until": until.isoformat()}
    given = options(table, AcceptOptions, where)
    with at_key(ACCEPT, name, "cause"):
        causes = frozenset(cause for word in given.cause or (name,) for cause in _causes(word))
    with at_key(ACCEPT, name, "reason"):
        reason = _reason(given.reason)
    with at_key(ACCEPT, name, "matchers"):
        matchers = parse_matchers(given.matchers, MAX_MATCHERS - earlier_matchers)
    with at_key(ACCEPT, name, "severity"):
        severity = _severity(given.severity)
    with at_key(ACCEPT, name, "until"):
        end = _end(given.until) if given.until else None
    return Acceptance(
        causes=causes, reason=reason, severity=severity, matchers=matchers, until=end, name=name
    )


def skipped(words: Sequence[str]) -> tuple[Acceptance, ...]:
    """Read the values of ``--skip``, each CAUSE or CAUSE=SEVERITY. Errors: SettingsError."""
    acceptances = []
    for word in (part.strip() for value in words for part in value.split(",")):
        pattern, _, level = word.partition("=")
        try:
            causes, severity = _causes(pattern), _severity(level or "warning")
        except SettingsError as error:
            raise SettingsError(f"--skip: {error}") from None
        acceptances.append(Acceptance(causes=causes, severity=severity, reason=f"--skip {word}"))
    return tuple(acceptances)


def too_severe(acceptances: Sequence[Acceptance], incidents: Sequence[Incident]) -> list[str]:
    """Explain why incidents count although ``--skip`` has their cause."""
    notices = (
        f"{one.reason} does not cover a {incident.severity} incident; to accept that too, write"
        f" --skip {incident.cause}={incident.severity}."
        for incident in needing_attention(incidents)
        for one in acceptances
        if incident.cause in one.causes and incident.severity > one.severity
    )
    return [*dict.fromkeys(notices)]


def _causes(word: str) -> frozenset[str]:
    """Expand a wildcard. It leaves out the causes that a silence must name too."""
    known_causes, word = default_thresholds().keys(), one_line(word.strip(), _MAX_QUOTED_CHARACTERS)
    if word in known_causes:
        return frozenset({word})
    matching = frozenset(cause for cause in known_causes if fnmatchcase(cause, word))
    if allowed := matching - PROTECTED_CAUSES - AGENT_CAUSES:
        return allowed
    if matching:
        raise SettingsError(f"no wildcard accepts {' or '.join(sorted(matching))}; write the id.")
    near = difflib.get_close_matches(word, known_causes, 1)
    hint = f"{near[0]} may be meant" if near else "write the id that an incident shows"
    raise SettingsError(f'there is no cause "{word}"; {hint}.')


def _reason(text: str) -> str:
    if not text.strip():
        raise SettingsError('say why it is accepted, as in reason = "new disks arrive in May".')
    return one_line(" ".join(text.split()), _MAX_REASON_CHARACTERS)


def _severity(word: str) -> Severity:
    if word.upper() not in Severity.__members__:
        raise SettingsError("the severities are info, warning and critical.")
    return Severity[word.upper()]


def _end(text: str) -> float:
    """Refuse a time such as 7d, which would move with every reload."""
    from etcdscope.inputs.moments import moment_or_none

    now = time.time()
    end = moment_or_none(text, now, zone=UTC)
    if end is None or end != moment_or_none(text, now + _YEAR_SECONDS, zone=UTC):
        raise SettingsError(
            f"{one_line(text, _MAX_QUOTED_CHARACTERS)} is not a fixed time; write a date such as"
            " 2027-03-01, or 2027-03-01T09:00:00Z."
        )
    return end
