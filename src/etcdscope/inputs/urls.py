"""URLs and addresses as people paste them."""

import unicodedata

from etcdscope.model.text.printable import replace_unprintable


def without_invisible(text: str) -> str:
    """Remove the white space around a value, and the invisible characters anywhere in it.

    Chats, wikis and e-mail clients add zero-width spaces and direction marks to what they display.
    """
    return text.strip() if text.isascii() else "".join(filter(_is_visible, text)).strip()


def base_url(text: str) -> str:
    """Return a pasted URL without its trailing slash, to compare it or to append a path."""
    return without_invisible(text).rstrip("/")


def _is_visible(char: str) -> bool:
    # A control character or an undecodable byte is damage, which the caller must reject.
    is_damage = unicodedata.category(char) in ("Cc", "Cs")
    return is_damage or replace_unprintable(char) in (char, " ")
