"""What happened in one drill, in the order in which it happened."""

import time


class Failed(Exception):
    """The drill cannot go on. The message is one sentence for the report."""


class Transcript:
    """Writes each entry with the seconds since the start, and flushes it."""

    def __init__(self, file):
        self._file = file
        self._start = time.monotonic()

    def add(self, who, text):
        first, *rest = text.rstrip().splitlines() or [""]
        lines = (f"{time.monotonic() - self._start:6.1f} {who:>9} | {first}",)
        lines += tuple(f"{'':16} | {line}" for line in rest)
        print(*lines, sep="\n", file=self._file, flush=True)
