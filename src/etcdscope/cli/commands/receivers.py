"""receivers test."""

import asyncio
import os
import sys
from collections.abc import Sequence
from contextlib import AsyncExitStack
from http import HTTPStatus
from pathlib import Path
from typing import Annotated, Final

from cyclopts import App, Parameter

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.trial import ReceiverReply, receivers_called, try_receiver
from etcdscope.cli import FAILED
from etcdscope.cli.commands.serve_settings import Agent, ExternalUrl, agent_options, external_url
from etcdscope.cli.configuration.file import Configuration, read
from etcdscope.cli.configuration.receiver_settings import (
    NONE_GIVEN,
    Receivers,
    receivers_of,
    verify_receivers,
)
from etcdscope.cli.flags.agent_client import AgentFlags
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import write_json
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.output.terminal.columns import columns
from etcdscope.runtime.clock import SystemClock

# The start and the end may each wait for another delivery, and then take a minute themselves.
_DELIVERY_SECONDS: Final = 250.0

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
    agent: AgentFlags = AgentFlags(),
    json: Annotated[bool, Parameter(negative="", help="Print JSON.")] = False,
) -> int:
    """Send the start and the end of an incident marked [TEST], and print each reply.

    Matchers and silences do not apply, so this may wake somebody. With --agent, the running agent
    sends them to its own receivers. Exit code 1 if a receiver fails.
    """
    seconds = parse_duration(open_for, "--for", allow_zero=True)
    if agent.agent is not None:
        if config or url or flags != NONE_GIVEN:
            raise SettingsError(
                "--agent uses the agent's own configuration. Leave out --config, --external-url and"
                " the flags of receivers."
            )
        replies = run(_ask_agent(agent, name, seconds))
        for reply in () if json else replies:
            _print_reply(reply, max(len(other.receiver) for other in replies))
    elif agent.token_file:
        raise SettingsError("--token-file needs --agent URL.")
    else:
        file = read(config)
        link = external_url(agent_options(Agent(external_url=url), file, os.environ))
        queues = receivers_called(name, _configured_queues(flags, file))
        replies = run(_try_all(queues, link, seconds, prints=not json))
    if json:
        write_json({"replies": replies})
    return 0 if all(reply.ok for reply in replies) else FAILED


def _configured_queues(flags: object, file: Configuration) -> list[ReceiverQueue]:
    configured = receivers_of(flags, file, os.environ)
    verify_receivers(configured, file)
    if queues := [queue for options in configured for queue in options.queues(SystemClock())]:
        return queues
    raise SettingsError(
        "There is no receiver. Give --config FILE, --agent URL, or a flag such as --slack."
    )


async def _ask_agent(agent: AgentFlags, name: str | None, seconds: float) -> list[ReceiverReply]:
    from etcdscope.ui.web.answers import Refusal
    from etcdscope.ui.web.receivers import MAX_TEST_SECONDS, ReceiverTest, RepliesObject

    if seconds > MAX_TEST_SECONDS:
        raise SettingsError(f"--for: an agent allows at most {MAX_TEST_SECONDS // 60}m.")
    test = ReceiverTest(name=name, seconds=seconds)
    async with agent.connect(seconds + _DELIVERY_SECONDS, write=True) as remote:
        try:
            response = await remote.call("POST", "/receivers/test", test, RepliesObject)
        except Refusal as refusal:
            if refusal.status == HTTPStatus.BAD_REQUEST:
                raise SettingsError(str(refusal)) from None
            raise
    return [*response.replies]


async def _try_all(
    queues: Sequence[ReceiverQueue], link: str, seconds: float, *, prints: bool
) -> list[ReceiverReply]:
    replies, width = [], max(len(queue.name) for queue in queues)

    def report(reply: ReceiverReply) -> None:
        replies.append(reply)
        if prints:
            _print_reply(reply, width)

    async with AsyncExitStack() as stack, asyncio.TaskGroup() as group:
        for queue in queues:
            stack.push_async_callback(queue.close)
            group.create_task(try_receiver(queue, SystemClock(), link, seconds, report))
    return replies


def _print_reply(reply: ReceiverReply, width: int) -> None:
    state = "ok" if reply.ok else "FAILED"
    cells = state, reply.receiver, reply.sent, reply.reply
    (line,) = columns([cells], min_widths=[6, width, 9])
    sys.stdout.write(f"{line.body.plain}\n")
    sys.stdout.flush()
