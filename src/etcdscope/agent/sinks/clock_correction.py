"""Corrects the times in the queue's file after the clock was set back."""

from contextlib import closing
from pathlib import Path

from etcdscope.agent.sinks.queue_file import QueueFile
from etcdscope.agent.sinks.silences import SILENCE_RECORD
from etcdscope.model.clock_correction import ClockCorrection
from etcdscope.model.records import replace


def correct_queue(path: Path, correction: ClockCorrection) -> None:
    """Keep messages from waiting for a time that now lies ahead. Errors: ``QueueFileError``.

    Silences stay as they are, because people have chosen their times.
    """
    with closing(QueueFile(path)) as file:
        file.write(
            added=[replace(entry, at=correction.time(entry.at)) for entry in file.entries()],
            removed=(),
            records=[
                ((kind, key), correction.packed(body))
                for (kind, key), body in file.records().items()
                if kind != SILENCE_RECORD
            ],
        )
