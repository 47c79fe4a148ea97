"""Time zones by their IANA name."""

from datetime import UTC, tzinfo
from difflib import get_close_matches
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError, available_timezones

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.urls import without_invisible


def parse_zone(text: str, where: str) -> tzinfo:
    """Return a zone, in any case and with spaces for underscores. Errors: SettingsError."""
    name = "_".join(without_invisible(text).split())
    if name.upper() in ("UTC", "Z"):
        return UTC
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError):
        known = {zone.lower(): zone for zone in sorted(available_timezones())}
    if name.lower() in known:
        return ZoneInfo(known[name.lower()])
    # The sign of Etc/GMT+2 is the opposite of that of GMT+2, so it is never suggested.
    # Names in lower case are other files of the database, such as posix/ and build/.
    named = (zone for zone, spelled in known.items() if spelled[0].isupper())
    regional = [zone for zone in named if "/" in zone and not zone.startswith("etc/")]
    cities = [zone for zone in regional if zone.endswith(f"/{name.lower()}")]
    similar = cities or get_close_matches(name.lower(), regional, 1, 0.8)
    advice = known[similar[0]] if similar else "UTC or a name such as Europe/Berlin"
    raise SettingsError(f"{where} {text} is unknown; write {advice}.")
