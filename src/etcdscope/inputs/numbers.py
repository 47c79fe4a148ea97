"""Numbers such as 1500, 1,500, 1.5e3 and 1.5k."""

from typing import Final

from etcdscope.inputs.errors import SettingsError
from etcdscope.model.text.regex import regex

# A separator counts only between groups of three digits, so that 1,5 and 0,500 are not numbers.
_QUANTITY: Final = regex(
    r"\+?((?:[1-9][0-9]{0,2}(?:[,_'\s][0-9]{3}){1,5}|[0-9]{1,18}|(?=\.[0-9]))"
    r"(?:\.[0-9]{0,20})?(?:[eE][+-]?[0-9]{1,2})?)\s?([A-Za-z%]{0,10})"
)
_SEPARATOR: Final = regex(r"[,_'\s]")
_FACTORS: Final = {"": 1, "k": 1e3, "K": 1e3, "M": 1e6}


def split_quantity(text: str) -> tuple[float, str] | None:
    """Return a number and the unit after it, which may be empty; None for any other text."""
    found = _QUANTITY.fullmatch(text.strip())
    return (float(_SEPARATOR.sub("", found[1])), found[2]) if found else None


def parse_rate(text: str, flag: str) -> float:
    """Return a number per second. Errors: SettingsError."""
    found = split_quantity(text.strip().removesuffix("/s"))
    if found is None or found[1] not in _FACTORS:
        raise SettingsError(f"{flag} {text} is not a number per second; write 1500 or 1.5k.")
    return found[0] * _FACTORS[found[1]]
