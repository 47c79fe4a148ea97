"""Arguments → app: the commands, and how each of them ends.

Nothing here may be imported that `--version` does without: what a command needs it imports itself.
"""

import gc
import os
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

from etcdscope import __version__

if TYPE_CHECKING:
    from types import TracebackType

    from cyclopts import CycloptsError

# What people type to run us.
PLUGIN = "kubectl etcdscope"
PROGRAM = PLUGIN if "kubectl-" in "".join(sys.argv[:1]) else "etcdscope"
FAILED = 1
OPERATIONS = ("fix", "defrag", "move-leader", "ok-to-stop", "undelete")
# `check` serves as a probe, and a probe that could not be made reports neither success nor failure.
CHECKS = ("check", "upgrade", "backup", "inspect", "audit", "bench", *OPERATIONS)
NOT_CHECKED = 3
MISUSED = 64  # EX_USAGE of sysexits.h
INTERRUPTED = 130
BROKEN_PIPE = 141
HELP = ("--help", "-h")
VERSION = ("--version", "-V")


# Commands that reach a cluster, and so can find it through Kubernetes.
CLUSTER_COMMANDS = (
    "check",
    "watch",
    "top",
    "serve",
    "registry",
    "logs",
    "upgrade",
    "audit",
    "bench",
    "mcp",
    *OPERATIONS,
)
NESTED_CLUSTER_COMMANDS = ("backup confirm", "backup restore", "backup save", "registry changes")
TARGET_FLAGS = ("--endpoints", "--config", "--prometheus", "--agent", "--agents", "--discovery-srv")


def kubectl() -> int:
    """Run as ``kubectl etcdscope``: --kubernetes is implied, and `check` is the default."""
    from etcdscope.cli.habits import command_first

    words = command_first(sys.argv[1:])
    if not words or (words[0].startswith("-") and words[0] not in (*HELP, *VERSION)):
        words.insert(0, "check")
    own = any(word.partition("=")[0] in TARGET_FLAGS for word in words)
    if words[0] == "bench":  # its --agent only receives the result
        given = {word.partition("=")[0] for word in words} - {"--agent"}
        own = not given.isdisjoint((*TARGET_FLAGS, "disk", "publish"))
    nested = " ".join(words[:2]) in NESTED_CLUSTER_COMMANDS
    if (nested or words[0] in CLUSTER_COMMANDS) and not own:
        words.insert(1 + nested, "--kubernetes")
        choosing = {"--kubeconfig", "--context", "--all-contexts", "--in-cluster"}
        chosen = choosing & {word.partition("=")[0] for word in words}
        if "KUBERNETES_SERVICE_HOST" in os.environ and not chosen:
            from etcdscope.clients.kubernetes.kubeconfig import flags_of_kubectl

            words[1 + nested : 1 + nested] = flags_of_kubectl()
    return main(words)


def main(argv: Sequence[str] | None = None) -> int:
    words = list(sys.argv[1:] if argv is None else argv)
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:  # the parent process has closed it
            setattr(sys, name, os.fdopen(os.open(os.devnull, os.O_RDWR), mode))
    sys.excepthook = _print_bug
    gc.disable()  # a tenth of the time that imports take, and they leave nothing to collect
    try:
        words = _normalized(words)
        code = _run(words)
        sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED
    except OSError as error:
        from etcdscope.runtime.outlet import is_of_output

        if not is_of_output(error):
            raise
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        if isinstance(error, BrokenPipeError):  # the reader of the pipe has exited
            return BROKEN_PIPE
        why = (error.strerror or "").lower()
        return _complain(f"the output cannot be written: {why}.", _failed(words))
    finally:
        if argv is None:  # the process ends: Python would search all objects for cycles, twice
            gc.freeze()
        gc.enable()
    return code


def _normalized(words: list[str]) -> list[str]:
    """Return the command line with its command first, and `version` and `help` as flags."""
    if len(words) > 1 and words[0].startswith("-"):
        from etcdscope.cli.habits import command_first

        words = command_first(words)
    if words[:1] == ["version"]:
        return ["--version"]
    return [*words[1:], "--help"] if words[:1] == ["help"] else words


def _failed(words: Sequence[str], otherwise: int = FAILED) -> int:
    return NOT_CHECKED if next(iter(words), "") in CHECKS else otherwise


def _run(words: list[str]) -> int:
    if len(words) == 1 and words[0] in VERSION:
        sys.stdout.write(f"etcdscope {__version__}\n")
        return 0
    return _run_command(words)


def _run_command(words: list[str]) -> int:
    if words[:1] == ["explain"]:
        from etcdscope.cli.commands.explain_input import answer, parse_arguments

        if found := parse_arguments(words[1:]):
            try:
                return answer(found)
            except OSError as error:
                if not error.filename:
                    raise
                from etcdscope.inputs.errors import reason_of

                return _complain(f"{error.filename}: {reason_of(error)}.", FAILED)
    try:
        return _parse(words or ["--help"])
    except Exception as error:
        from etcdscope.cli.errors import complaint, leaves
        from etcdscope.runtime.outlet import is_of_output

        if all(map(is_of_output, errors := [*leaves(error)])):
            raise errors[0] from None
        known = complaint(error)
        if known is None:
            raise  # a bug is loud
        return _complain(known.sentence, _failed(words, MISUSED if known.misuse else FAILED))


def _parse(words: list[str]) -> int:
    from cyclopts import CycloptsError

    from etcdscope.cli.command_tree import app, extend, use_docstring
    from etcdscope.cli.examples import help_prologue
    from etcdscope.cli.habits import advice_for

    try:
        if words[0] not in app or words[0] in HELP:
            extend(words[0])
        names, commands, _ = app.parse_commands([word for word in words if word not in HELP])
        commands[-1].help_prologue = help_prologue(names)
        if any(word in HELP for word in words):
            use_docstring(commands[-1])
        result = app(words)
    except CycloptsError as error:
        sentence = advice_for(words[0]) or _misuse(error)
        return _complain(sentence, _failed(words, MISUSED), _help_of(words))
    return result if isinstance(result, int) else 0


def _help_of(words: Sequence[str]) -> str:
    from etcdscope.cli.command_tree import app

    known, within = [PROGRAM], app
    for word in words:
        if word.startswith("-") or word not in list(within):
            break
        known.append(word)
        within = within[word]
    return f"Try {' '.join(known)} --help."


def _misuse(error: "CycloptsError") -> str:
    if error.unused_tokens and type(error).__name__ == "UnusedCliTokensError":
        unused = " ".join(error.unused_tokens)
        address = ":" in unused
        return (
            f"{unused}: unexpected argument{'; addresses follow --endpoints' if address else ''}."
        )
    return " ".join(str(error).split())


def _complain(sentence: str, code: int, hint: str = "") -> int:
    report(sentence)
    if hint:
        sys.stderr.write(f"{hint}\n")
    return code


def _print_bug(
    kind: type[BaseException], error: BaseException, trace: "TracebackType | None"
) -> None:
    """Print a traceback; the error's message may hold text of others."""
    import traceback

    from etcdscope.model.text.printable import log_record

    sys.stderr.write(log_record("".join(traceback.format_exception(kind, error, trace))) + "\n")


def report(sentence: str) -> None:
    """Write a sentence to standard error, which scripts that read the output do not see."""
    from etcdscope.model.text.printable import one_line

    sys.stderr.write(f"etcdscope: {one_line(sentence)}\n")
