"""Tells each member's log which elections were planned.

Only the old and the new leader log a leadership transfer. To the others it is a lost leader.
"""

from collections.abc import Sequence
from typing import Final

from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.evidence import PastedText

_RECEIVED: Final = regex(r"\b([0-9a-f]{1,16}) \[term:? (\d{1,18})\] received MsgTimeoutNow")


def share_transfers(texts: Sequence[PastedText]) -> set[int]:
    """Add the transfers in any of the texts to all of them, and return the new terms."""
    logs = [log for text in texts for log in (text, *text.parts.values())]
    transfers = {
        (found[1], int(found[2]) + 1)
        for log in logs
        for line in log.lines
        if "MsgTimeoutNow" in line.full_text
        for text in (line.full_text, log.last_text(line))
        if (found := _RECEIVED.search(text))
    }
    for log in logs:
        log.transfers |= transfers
    return {term for _, term in transfers}
