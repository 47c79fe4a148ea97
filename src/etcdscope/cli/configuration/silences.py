"""The ``[silences.NAME]`` tables of the configuration: silences that recur."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from etcdscope.cli.configuration.tables import Table, at_key, known, options
from etcdscope.inputs.errors import SettingsError

if TYPE_CHECKING:
    from etcdscope.agent.sinks.silences import Silence

SILENCES: Final = "silences"


@dataclass(frozen=True, kw_only=True)
class SilenceOptions:
    matchers: tuple[str, ...] = field(
        default=(), metadata={"help": "Matchers as for a receiver. Required."}
    )
    every: str = field(
        default="", metadata={"help": "Days and times, such as Sun 22:00-06:00. Required."}
    )
    timezone: str = field(
        default="", metadata={"help": "The zone of these times, such as Europe/Berlin. Required."}
    )
    comment: str = field(default="", metadata={"help": "Why the silence exists. Default: NAME."})


def read_silence(name: str, table: Table) -> "Silence":
    """Errors: WrongKeyError."""
    from etcdscope.agent.sinks.matchers import parse_matchers
    from etcdscope.agent.sinks.silences import (
        CONFIGURED_PREFIX,
        NO_END,
        Silence,
        SilenceWindows,
        require_value,
    )
    from etcdscope.inputs.weekly_windows import parse_days_and_times, parse_regional_zone

    known(table, SilenceOptions, where=(SILENCES, name))
    given = options(table, SilenceOptions, (SILENCES, name))
    with at_key(SILENCES, name, "matchers"):
        matchers = parse_matchers(given.matchers)
        require_value(matchers)
    with at_key(SILENCES, name, "every"):
        if not given.every:
            raise SettingsError('say when it recurs, as in every = "Sun 22:00-06:00".')
        parse_days_and_times(given.every)
    with at_key(SILENCES, name, "timezone"):
        parse_regional_zone(given.timezone)
    return Silence(
        id=f"{CONFIGURED_PREFIX}{name}",
        matchers=matchers,
        starts_at=0.0,
        ends_at=NO_END,
        comment=given.comment or name,
        recurrence=SilenceWindows(given.every, given.timezone),
    )
