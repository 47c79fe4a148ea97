"""An interactive shell on a terminal, into which a person pastes commands."""

import asyncio
import os
import re
import shutil
import signal
import termios
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass

from tests.deadline import HANG_S
from tests.system.drill.transcript import Failed

from etcdscope_lab.cleanup import MARK

SHELLS = {"bash": ("bash", "--norc", "--noprofile", "--noediting", "-i"), "sh": ("sh", "-i")}
# `fix` defragments three members in turn, and waits for each.
COMMAND_S = 2 * HANG_S
# etcdctl turns the echo off only after it has asked, and no person is faster than that.
TYPING_S = 1.0
# A program that the drill plays. It asks over the terminal what to do, and does it.
STAND_IN = """#!/bin/sh
stty -echo </dev/tty
printf '<<ask %s>>' "${0##*/} $*" >/dev/tty
read -r reply </dev/tty
stty echo </dev/tty
eval "$reply"
"""
_PROMPT = re.compile(r"<<exit (\d+)>>$")
_ASKS = re.compile(r"<<ask (.*?)>>")
_CONSENT = re.compile(r"\[y/N\] $")
_PASSWORD = re.compile(r"(?i)^password[^\n]*: ?\Z", re.MULTILINE)
_CONTROL = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|[^\n]*\r(?!\n)|\r")


@dataclass(frozen=True)
class Result:
    code: int
    output: str


class Shell:
    """The person agrees when a command asks, and types the password when one asks for that."""

    def __init__(self, terminal, password, stand_in):
        self._terminal, self._password, self._stand_in = terminal, password, stand_in
        self._received = asyncio.Queue()

    @classmethod
    @asynccontextmanager
    async def open(cls, kind, *, home, variables, lab, inside=(), stand_in=None):
        """``stand_in`` gets the words of a call of `STAND_IN`, and returns a line of shell."""
        terminal, other_end = os.openpty()
        termios.tcsetwinsize(other_end, (50, 120))
        program, *flags = SHELLS[kind]
        prompts = {"PS1": "<<exit $?>>", "PS2": "", "TERM": "dumb", "LANG": "C.UTF-8"}
        process = await asyncio.create_subprocess_exec(
            *(*inside, shutil.which("setsid"), "--ctty", shutil.which(program), *flags),
            stdin=other_end,
            stdout=other_end,
            stderr=other_end,
            cwd=home,
            env={**variables, **prompts, "HOME": str(home), MARK: lab.lab_id},
        )
        os.close(other_end)
        shell, loop = cls(terminal, lab.password, stand_in), asyncio.get_running_loop()
        loop.add_reader(terminal, shell._receive)
        try:
            await shell._until_prompt("the shell")
            yield shell
        finally:
            loop.remove_reader(terminal)
            os.close(terminal)  # the hang-up ends a command that still runs
            with suppress(ProcessLookupError):
                process.send_signal(signal.SIGKILL)
            await process.wait()

    async def run(self, command):
        self._type(command)
        result = await self._until_prompt(command)
        return Result(result.code, result.output.removeprefix(f"{command}\n"))

    def _type(self, line):
        os.write(self._terminal, f"{line}\n".encode())

    def _receive(self):
        try:
            self._received.put_nowait(os.read(self._terminal, 65_536))
        except OSError:  # the shell has ended
            asyncio.get_running_loop().remove_reader(self._terminal)
            self._received.put_nowait(b"")

    async def _until_prompt(self, command):
        answered, pending = "", b""
        try:
            async with asyncio.timeout(COMMAND_S):
                while data := await self._received.get():
                    pending += data
                    text = _CONTROL.sub("", pending.decode(errors="replace"))
                    if done := _PROMPT.search(text):
                        return Result(int(done[1]), answered + text[: done.start()])
                    if (shown := await self._answer(text)) is not None:
                        answered, pending = answered + shown, b""
            problem = "ends the shell"
        except TimeoutError:
            problem = f"hangs for {COMMAND_S:.0f} s"
        output = answered + pending.decode(errors="replace")
        raise Failed(f"`{command}` {problem}. It printed: {output[-1_500:]}")

    async def _answer(self, text):
        """Answer a question at the end of the text, and return what the screen then shows."""
        if asked := _ASKS.search(text):
            self._type(await self._stand_in(asked[1].split()))
            return _ASKS.sub("", text)
        if _CONSENT.search(text):
            self._type("y")
            return text
        if _PASSWORD.search(text):
            await asyncio.sleep(TYPING_S)
            self._type(self._password)
            return text
        return None
