"""Makes untrusted text safe to print: names, keys, versions, log lines and errors.

Such text may contain terminal escape sequences, line breaks that forge a log line, invisible
characters, and bidirectional overrides.
"""

import json
import re

# DEL and the C1 controls, Unicode's Default_Ignorable_Code_Point, line separators, annotation
# characters, and surrogates. C0 controls are not included, because JSON may contain line breaks.
_HIDDEN = (
    r"\x7f-\x9f\xad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b-\u200f\u2028-\u202e"
    r"\u2060-\u206f\u3164\ud800-\udfff\ufe00-\ufe0f\ufeff\uffa0\ufff0-\ufffb"
    r"\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff"
)
# These patterns are not precompiled: that takes milliseconds, and most texts need neither.
_UNSAFE_IN_TEXT = rf"[\x00-\x1f\xa0\u2000-\u200a{_HIDDEN}]"
_UNSAFE_IN_JSON = f"[{_HIDDEN}]"
_SPACES = re.compile(r"[\t\xa0\u2000-\u200a]")  # whitespace that does not end a line
# The longest lines of etcdscope itself, commands with all endpoints, have a few hundred characters.
MAX_LINE_CHARS = 4_000
# Enough for a traceback.
_MAX_LOG_RECORD_LINES = 500
_SHELL_WORD = re.compile(r"[\w@%+=:,./\[\]][\w@%+=:,./\[\]-]*")


def replace_unprintable(text: str) -> str:
    """Replace each unprintable character with one placeholder, so that the length is unchanged.

    Control characters become Unicode control pictures, such as ␛ and ␊. Others become �.
    """
    return (
        text
        if text.isascii() and text.isprintable()
        else re.sub(_UNSAFE_IN_TEXT, _placeholder, text)
    )


def _placeholder(match: re.Match[str]) -> str:
    char = match[0]
    if _SPACES.match(char):
        return " "
    return chr(0x2400 + ord(char)) if char < " " else "�"


def truncate_middle(text: str, max_chars: int = MAX_LINE_CHARS) -> str:
    """Truncate a text that is too long, keeping its beginning and its end."""
    if len(text) <= max_chars:
        return text
    end = max_chars // 4
    return f"{text[: max_chars - end - 1]}…{text[-end:]}"


def one_line(text: str, max_chars: int = MAX_LINE_CHARS) -> str:
    """Return the text as one printable line of limited length."""
    return replace_unprintable(truncate_middle(text, max_chars))


def log_record(text: str) -> str:
    """Sanitize a log record. Continuation lines are indented, so they cannot forge a record."""
    return "\n    ".join(map(one_line, text.splitlines()[:_MAX_LOG_RECORD_LINES]))


def json_text(encoded: str) -> str:
    """Return JSON with hidden characters as ``\\u202e``; it means the same as before."""
    if encoded.isascii():
        return encoded
    return re.sub(_UNSAFE_IN_JSON, lambda match: json.dumps(match[0])[1:-1], encoded)


def json_bytes(encoded: bytes) -> bytes:
    """Apply ``json_text`` to encoded JSON, because the receiver may print it unchanged."""
    return encoded if encoded.isascii() else json_text(encoded.decode()).encode()


def shell_word(text: str, default: str = "") -> str:
    """Return the text if a shell reads it as one plain word, otherwise ``default``.

    Untrusted text appears in suggested commands, which users paste into a root shell.
    """
    return text if _SHELL_WORD.fullmatch(text) else default
