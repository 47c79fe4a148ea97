"""Prints events as text or as lines of JSON."""

from typing import TYPE_CHECKING

from etcdscope.cli.flags.access import Output
from etcdscope.cli.terminal.output import write_json

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from etcdscope.agent.monitoring.fleet import Publish, PublishFactory
    from etcdscope.model.incident import Event

    Write = Callable[[Sequence[Event], str], None]


def printers(*, json: bool, output: Output, several: bool = False) -> "PublishFactory":
    """Return what prints the events of each cluster, with its name where there are ``several``."""
    write = _json_printer() if json else _text_printer(output)

    def printer(name: str) -> "Publish":
        shown = name if several else ""
        return lambda events, _: write(events, shown) if events else None

    return printer


def _json_printer() -> "Write":
    from etcdscope.model.public.contract import line

    return lambda events, name: write_json(b"\n".join(line(event, name) for event in events))


def _text_printer(output: Output) -> "Write":
    from etcdscope.output.terminal.text import EventPrinter

    printer = EventPrinter()
    return lambda events, name: output.write(lambda width: printer.lines(events, width, name))
