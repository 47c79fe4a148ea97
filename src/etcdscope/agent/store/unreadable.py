"""Reports stored data that this version cannot read."""

import logging
from functools import lru_cache

log = logging.getLogger(__name__)


@lru_cache(maxsize=256)
def report_unreadable(path: str, what: str, reason: str) -> None:
    """Log a warning, once: the web page reads the same rows every few seconds."""
    log.warning(
        "%s: skipped %s (%.200s). The data is damaged, or a newer etcdscope wrote it.",
        path,
        what,
        reason,
    )
