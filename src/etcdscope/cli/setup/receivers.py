"""receivers test."""

import asyncio
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

from cyclopts import App, Parameter

from etcdscope.cli import FAILED
from etcdscope.cli.configuration.file import read
from etcdscope.cli.configuration.receiver_settings import (
    NONE_GIVEN,
    Receivers,
    receivers_of,
    verify_receivers,
)
from etcdscope.cli.monitor.agent_settings import Agent, ExternalUrl, agent_options, external_url
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import write_json
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.text.printable import one_line
from etcdscope.runtime.clock import SystemClock
from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.trial import ReceiverReply, try_receiver

receivers = App(name="receivers", help="Sends a test notification to receivers.")


@receivers.command(name="test")
def send_test(
    name: Annotated[
        str | None,
        Parameter(
            help="Name of a receiver in the configuration file, or a type such as slack. Default:"
            " all."
        ),
    ] = None,
    /,
    *,
    config: Annotated[Path | None, Parameter(help="The agent's configuration file.")] = None,
    open_for: Annotated[
        str,
        Parameter(
            name="--for", help="How long the test incident stays open; a pager may need a minute."
        ),
    ] = "0s",
    url: Annotated[ExternalUrl, Parameter(name="--external-url")] = None,
    flags: Receivers = NONE_GIVEN,
    json: Annotated[bool, Parameter(negative="", help="Print JSON.")] = False,
) -> int:
    """Send the start and the end of an incident marked [TEST], and print each reply.

    Matchers and silences do not apply, so this may wake somebody. Exit code 1 if a receiver fails.
    """
    file, seconds = read(config), parse_duration(open_for, "--for", allow_zero=True)
    link = external_url(agent_options(Agent(external_url=url), file, os.environ))
    configured = receivers_of(flags, file, os.environ)
    verify_receivers(configured, file)
    queues = _chosen([queue for one in configured for queue in one.queues(SystemClock())], name)
    replies = run(_try_all(queues, link, seconds, prints=not json))
    if json:
        write_json({"replies": replies})
    return 0 if all(reply.ok for reply in replies) else FAILED


def _chosen(queues: Sequence[ReceiverQueue], name: str | None) -> Sequence[ReceiverQueue]:
    if not queues:
        raise SettingsError("There is no receiver. Give --config FILE, or a flag such as --slack.")
    if name is None:
        return queues
    named = [queue for queue in queues if queue.group == name]
    of_kind = [q for q in queues if f"{q.sink.name} ".startswith(f"{name} ") or q.name == name]
    if not (named or of_kind):
        names = ", ".join(dict.fromkeys(queue.group or queue.name for queue in queues))
        raise SettingsError(f"There is no receiver {name}. The receivers are: {names}.")
    return named or of_kind


async def _try_all(
    queues: Sequence[ReceiverQueue], link: str, seconds: float, *, prints: bool
) -> list[ReceiverReply]:
    replies, width = [], max(len(queue.name) for queue in queues)

    def report(one: ReceiverReply) -> None:
        replies.append(one)
        if prints:
            state = "ok" if one.ok else "FAILED"
            line = f"{state:6}  {one.receiver:{width}}  {one.sent:9}  {one.reply}"
            sys.stdout.write(one_line(line) + "\n")
            sys.stdout.flush()

    async with asyncio.TaskGroup() as group:
        for queue in queues:
            group.create_task(try_receiver(queue, SystemClock(), link, seconds, report))
    return replies
