"""What is wrong by each log, found by the engine that answers `etcdscope explain`."""

from collections.abc import Iterator

from etcdscope.output.terminal.lines import WrappedLine, line
from etcdscope.output.terminal.symbols import DIM
from etcdscope.tools.explain.page import NOT_KNOWN, NOT_UNDERSTOOD, ManualPage
from etcdscope.tools.logs.digest import LogDigest


def troubles(digest: LogDigest) -> dict[str, ManualPage]:
    return {log: page for log, page in digest.troubles.items() if not page.clears_etcd}


def verdicts(digest: LogDigest) -> Iterator[WrappedLine]:
    """Yield a sentence for each log, and the serious lines that nobody understands."""
    for log, page in digest.troubles.items():
        whose = [(f"{log}: ", "bold")] if len(digest.logs) > 1 and not page.read else []
        yield line("", *whose, (page.says, "" if page.clears_etcd else "bold"))
        unknown = page.lines if page.name == NOT_UNDERSTOOD else ()
        yield from (line("  ", (text, DIM)) for text in unknown)
        if page.read and (also := page.facts.get("Also seen")):
            yield line("  ", "Also seen: ", (also, DIM))
        if others := page.facts.get(NOT_KNOWN):
            yield line("  ", f"{NOT_KNOWN}: ", (others, DIM))
    if any(page.runbook and page.name != NOT_UNDERSTOOD for page in digest.troubles.values()):
        yield line("  ", (f"What to do: {digest.explain}", DIM))
