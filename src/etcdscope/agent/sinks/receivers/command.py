"""Commands: a program receives each incident as JSON on standard input."""

import asyncio
import os
import signal
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import msgspec

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import RefusedError
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.model.protocols import Clock, DeliveryError
from etcdscope.model.public import contract
from etcdscope.model.text.printable import json_bytes

TIMEOUT_SECONDS: Final = 30.0
# EX_DATAERR of sysexits.h: the program rejects this incident, so that a retry is useless.
REFUSED_EXIT_CODE: Final = 65
# These variables may contain etcd passwords; the program must not see them.
_SECRET_PREFIXES: Final = ("ETCDCTL_", "ETCDSCOPE_")


@receiver
@dataclass(frozen=True, kw_only=True)
class CommandOptions:
    """Incidents as JSON, on the standard input of programs."""

    notify_command: tuple[Path, ...] = field(
        default=(),
        metadata={"help": "Program that receives every incident as JSON on stdin; repeatable."},
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:  # noqa: ARG002
        """Yield a queue for each program."""
        for program in dict.fromkeys(self.notify_command):
            if not (program.is_absolute() and program.is_file() and os.access(program, os.X_OK)):
                raise SettingsError(
                    f"--notify-command {program}: give the absolute path of a program that this"
                    " user may execute."
                )
            yield ReceiverQueue(
                CommandSink(program), timeout=TIMEOUT_SECONDS, destination=str(program)
            )


class CommandSink:
    """Runs the program once for each event, without a shell and without arguments."""

    def __init__(self, program: Path) -> None:
        self.program = program
        self.name = f"command {program}"

    async def deliver(self, messages: Sequence[Notification]) -> None:
        """Run the program. Errors: ``DeliveryError`` unless it exits with 0."""
        for event in messages:
            code = await self._run(_line(event) + b"\n")
            if code == REFUSED_EXIT_CODE:
                raise RefusedError(f"{self.name} refused an incident with exit code {code}")
            if code:
                exit_status = f"exit code {code}" if code > 0 else signal.Signals(-code).name
                raise DeliveryError(f"{self.name} failed with {exit_status}")

    async def _run(self, body: bytes) -> int:
        environ = {k: v for k, v in os.environ.items() if not k.startswith(_SECRET_PREFIXES)}
        try:
            process = await asyncio.create_subprocess_exec(
                self.program,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.DEVNULL,  # another program may read our stdout as JSON
                env=environ,
                start_new_session=True,
            )
        except OSError as error:
            raise DeliveryError(f"{self.name} cannot be started: {error.strerror}") from None
        try:
            await process.communicate(body)
            return await process.wait()
        finally:
            if process.returncode is None:  # it timed out, or the agent stops
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                await process.wait()


def _line(event: Notification) -> bytes:
    """Return the line of ``watch --json``, with the labels, link and keys that it has."""
    line = msgspec.json.decode(contract.line(event, event.cluster_name))
    extra = {
        "labels": event.thread.labels,
        "url": event.thread.url,
        "alert_key": event.keys.current,
        "replaced_alert_keys": event.keys.replaced,
    }
    return json_bytes(msgspec.json.encode(line | {k: v for k, v in extra.items() if v}))
