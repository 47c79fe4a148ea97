"""Parses sizes such as 100MB, 2GiB and 8Gi."""

import re
from typing import Final

from etcdscope.inputs.errors import SettingsError

_SIZE: Final = re.compile(r"(\d{1,18}(?:\.\d{1,9})?) ?(?:([KMGT])(I?))?B?")


def parse_size(text: str, flag: str) -> int:
    """Return bytes. Errors: SettingsError."""
    found = _SIZE.fullmatch(text.strip().upper())
    if found is None:
        raise SettingsError(f"{flag} {text} is not a size; write 100MB, 2GiB or a number of bytes.")
    power = " KMGT".index(found[2] or " ")
    return int(float(found[1]) * (1024 if found[3] else 1000) ** power)
