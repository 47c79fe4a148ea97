"""Masks secrets in text that reaches a log, a page or a file."""

import re
from collections.abc import Iterable
from typing import Final

from etcdscope.model.text.regex import regex

MASK: Final = "***"
# A shorter secret may be part of an ordinary word, where a mask would give it away: "***server".
_MIN_DISTINCTIVE_CHARS: Final = 6

_PASSWORD: Final = regex(
    r"""
    ((?<!\\)"\w{0,64}PASSWORD=|"token":")(?>(?:[^"\\]++|\\.)+)  # all of a JSON string
    |(variable\ \w{0,64}PASSWORD=)[^"]++  # etcd 3.4: to the end of the message
    |((?:PASSWORD|SECRET|SECRET_KEY|ACCESS_KEY|(?:K3S|RKE2)_TOKEN)=
    |--(?:password|token|(?:etcd-)?s3-secret-key)(?:=|\ (?!-|[a-z]{1,7}\ ))  # not "--token is …"
    |(?:--user[=\ ]|\ -u\ ?|ETCDCTL_USER=)["']?[^\s:]{1,64}+:
    )(?:'[^']*+'|"(?![,}])[^"]*+"|[^\s"\\]++)
    |(://[^\s:/@]{1,64}+:)[^\s/@"]{1,128}+(?=@)
    """,
    re.VERBOSE,
)


def without_secrets(text: str, secrets: Iterable[str]) -> str:
    """Mask known secrets, ignoring case. A server or library may echo them in an error."""
    longest_first = sorted(filter(None, secrets), key=len, reverse=True)
    if not longest_first:
        return text
    return re.sub("|".join(map(_pattern, longest_first)), MASK, text, flags=re.IGNORECASE)


def _pattern(secret: str) -> str:
    literal = re.escape(secret)
    return literal if len(secret) >= _MIN_DISTINCTIVE_CHARS else rf"(?<!\w){literal}(?!\w)"


def without_passwords(line: str) -> str:
    """Mask unknown secrets by their position: in a variable, a flag or a URL.

    etcd logs its ETCD_ variables, and people paste their commands.
    """
    return _PASSWORD.sub(rf"\1\2\3\4{MASK}", line)


def masked_url(url: str) -> str:
    """Mask everything before the last @ of a URL that cannot be parsed."""
    return f"{MASK}@{url.rpartition('@')[2]}" if "@" in url else url
