"""Ends each request of a paged range near its last expected key.

Whatever its limit, a Range request makes etcd walk the index up to the end of the range, to count
the keys, and writes wait meanwhile (Revisions in mvcc/index.go). Paging to a fixed end therefore
takes quadratic time. A wrong guess here costs a request or a longer walk, but never skips a key.
"""

from os.path import commonprefix
from typing import Final

from etcdscope.clients.etcd.mvcc import RangePage, prefix_end

# The lowest possible key. As a range end, it means "no upper bound".
ZERO_KEY: Final = b"\0"
# To walk this many keys of the index costs etcd about as much as another request.
_SHORT_WALK_KEYS: Final = 1_500
_MAX_BYTE: Final = 0xFF


class RangeCursor:
    """``begin``, ``end``: the range of the next request.

    ``remaining``: the keys that are not read yet, as counted by the last request for all of them.
    """

    def __init__(self, begin: bytes, end: bytes) -> None:
        self.begin, self.end = begin, end
        self.remaining, self.done = 0, False
        self._final_end = end
        # A key that was read a while ago. Its distance shows how densely the keys lie.
        self._anchor = self._next_anchor = b""
        self._keys_since_anchor = self._empty_pages = 0

    def advance(self, page: RangePage) -> None:
        is_final = self.end == self._final_end
        self.remaining = max((page.total if is_final else self.remaining) - page.size, 0)
        self.done = is_final and not page.more
        self.begin = page.last + b"\0" if page.more else self.end
        self._remember(page)
        if self.remaining <= _SHORT_WALK_KEYS:
            self.end = self._final_end
        elif not page.more or page.total - page.size > 2 * _SHORT_WALK_KEYS:
            limit = self.end if page.more else self._final_end
            guess = self._guess()
            fits = guess > self.begin and (limit == ZERO_KEY or guess < limit)
            self.end = guess if fits else limit

    def _remember(self, page: RangePage) -> None:
        self._empty_pages = 0 if page.size else self._empty_pages + 1
        self._keys_since_anchor += page.size
        if page.total - page.size > 2 * _SHORT_WALK_KEYS or not self._anchor:
            self._anchor, self._next_anchor, self._keys_since_anchor = page.first, page.last, 0
        elif 2 * self._keys_since_anchor >= _SHORT_WALK_KEYS:
            self._anchor, self._next_anchor = self._next_anchor, page.last
            self._keys_since_anchor = 0

    def _guess(self) -> bytes:
        """Go as far ahead as the anchor lies behind. After an empty page, go up in the tree."""
        key, anchor = self.begin, self._anchor
        depth = len(commonprefix([anchor, key]))  # noqa: RUF071 - keys are not paths
        # After two empty pages, the key has just moved on to the next sibling of its parent.
        if self._empty_pages in (0, 2) and depth < min(len(anchor), len(key)):
            ahead = 2 * key[depth] - anchor[depth]
            if ahead <= _MAX_BYTE:
                return key[:depth] + bytes([ahead])
        skipped_levels = max(self._empty_pages - 3, 0) ** 2
        return prefix_end(key[: max(depth - skipped_levels, 0)])
