"""The text of a message for people, before a receiver escapes it for its own format."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from etcdscope.agent.sinks import summary_wording, wording
from etcdscope.agent.sinks.notification import Message, Summary
from etcdscope.model.finding import Severity


@dataclass(frozen=True, slots=True)
class Heading:
    """``title`` begins with the cluster. ``severity``: None if everything is resolved."""

    title: str
    severity: Severity | None
    url: str


def heading_of(message: Message) -> Heading:
    if isinstance(message, Summary):
        return Heading(
            summary_wording.title(message),
            summary_wording.severity(message),
            message.url,
        )
    return Heading(
        wording.title(message),
        None if message.resolved else message.about.severity,
        message.thread.url,
    )


def fitting_lines(
    message: Message, fits: Callable[[list[str]], bool], command: str = "{}"
) -> list[str]:
    """Return the fullest text that ``fits`` accepts. ``command``: the format of a command.

    Lines are left out whole, because a part of a command may do something else.
    """
    versions: Iterable[list[str]]
    if isinstance(message, Summary):
        versions = summary_wording.versions(message, command)
    else:
        versions = wording.versions(message, command)
    lines: list[str] = []
    for lines in versions:
        if fits(lines):
            return lines
    while lines and not fits(lines):
        lines.pop()
    return lines
