"""The flags that end a period of the history."""

from datetime import tzinfo

from etcdscope.cli.terminal.output import notice
from etcdscope.inputs.moments import is_date, parse_moment


def period_end(text: str, flag: str, now: float, zone: tzinfo | None = None) -> float:
    """Return Unix seconds. A date means its start, so that consecutive periods do not overlap."""
    end = parse_moment(text, flag, now, zone=zone)
    if is_date(text) and end < now:
        notice(f"the period ends before {text}; to include it, give {flag} the following date.")
    return end
