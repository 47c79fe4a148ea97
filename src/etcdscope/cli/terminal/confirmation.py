"""Asks for consent before a command changes a cluster."""

import sys
import termios
from typing import Annotated

from cyclopts import Parameter

from etcdscope.cli import report

Yes = Annotated[
    bool, Parameter(name=("--yes", "-y"), help="Do not ask for confirmation.", negative="")
]
DryRun = Annotated[bool, Parameter(help="Show the plan and change nothing.", negative="")]


def confirmed(question: str, *, yes: bool) -> bool:
    """Return whether the user agrees to the plan that the caller has shown. Blocks.

    The question goes to standard error, so that it does not mix with JSON. Without a terminal,
    only ``yes`` is consent.
    """
    if yes:
        return True
    sys.stdout.flush()
    if not sys.stdin.isatty():
        report("there is no terminal to ask for confirmation. Add --yes to go ahead.")
        return False
    termios.tcflush(sys.stdin, termios.TCIFLUSH)  # what was typed before the plan is no answer
    sys.stderr.write(f"{question} [y/N] ")
    sys.stderr.flush()
    # Unbuffered: a thread that holds the lock of sys.stdin would abort Python's exit on Ctrl-C.
    with open(sys.stdin.fileno(), "rb", buffering=0, closefd=False) as terminal:
        return terminal.readline().strip().lower() in (b"y", b"yes")
