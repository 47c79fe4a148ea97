"""The one rule by which both monitors are judged. It reads only the text of their messages."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from bench.beside_prometheus.messages import Message
from bench.beside_prometheus.results import Trial
from bench.beside_prometheus.rows import Row


@dataclass(frozen=True, slots=True)
class Verdict:
    """What one monitor's messages about one row were worth.

    Seconds count from the onset, and are None for never. ``member`` is None if no one member is at
    fault. ``early`` has the messages from before the onset, which earn nothing.
    ``with_detail``: the first message that has the row's detail, which may report an end.
    """

    messages: tuple[Message, ...]
    early: tuple[Message, ...]
    first_seconds: float | None
    cause_seconds: float | None
    member: bool | None
    with_detail: Message | None


def judge(row: Row, trial: Trial, messages: Iterable[Message]) -> Verdict:
    received = sorted(messages, key=lambda message: message.at)
    in_window = [message for message in received if trial.onset <= message.at <= trial.ended]
    counted = [message for message in in_window if message.text]

    def first_of(some: Sequence[Message]) -> float | None:
        return some[0].at - trial.onset if some else None

    naming = [one for one in counted if row.cause and re.search(row.cause, one.text, re.IGNORECASE)]
    named = [any(_mentions(one.text, names) for one in counted) for names in trial.faulty]
    return Verdict(
        messages=tuple(counted),
        early=tuple(message for message in received if message.text and message.at < trial.onset),
        first_seconds=first_of(counted),
        cause_seconds=first_of(naming),
        member=all(named) if named else None,
        with_detail=next((one for one in in_window if _has_detail(row, one)), None),
    )


def why_invalid(row: Row, trial: Trial) -> str:
    """Return why the trial says nothing about the monitors; "" if it is valid."""
    if trial.error:
        return trial.error
    if not trial.ended:
        return "the run was interrupted"
    if not row.proof(trial.states):
        return f"the cluster did not end as intended: {trial.states[-1]}"
    return ""


def _has_detail(row: Row, message: Message) -> bool:
    said = f"{message.text}\n{message.outcome}"
    return bool(row.detail and re.search(row.detail.words, said, re.IGNORECASE))


def _mentions(text: str, names: Sequence[str]) -> bool:
    return any(re.search(rf"\b{re.escape(name)}\b", text) for name in names)
