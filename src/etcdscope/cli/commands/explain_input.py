"""The arguments and the input of ``explain``: words, files and standard input, as people have them.

It does without cyclopts, which would read a message such as "--initial-cluster has …" as a flag.
"""

import os
import stat
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple, cast

from etcdscope.cli import MISUSED, report
from etcdscope.cli.terminal.output import Colour, write
from etcdscope.cli.terminal.read_progress import with_progress
from etcdscope.clients.etcd.logs.files import chunks, first_timestamp, is_bundle
from etcdscope.model.text.printable import json_text

if TYPE_CHECKING:
    from etcdscope.tools.explain.page import ManualPage
    from etcdscope.tools.explain.paste.reading.evidence import PastedText

EXPLAINED, NOT_UNDERSTOOD = 0, 1
_COLOURS: Final = ("auto", "always", "never")
_WITH_VALUE: Final = ("--color", "--runs-in", "--log-level", "--log-format")
_WORDS_OF_A_NAME: Final = 5
_NOTHING: Final = (
    "no known etcd problem in this text. Paste more of etcd's log, or the output of"
    " `etcdctl endpoint status -w table`."
)


class ExplainArguments(NamedTuple):
    words: tuple[str, ...]
    json: bool = False
    colour: Colour = "auto"
    runs_in: str = ""
    verbose: bool = False


def parse_arguments(arguments: Sequence[str]) -> ExplainArguments | None:
    """Return None where cyclopts must answer: for --help and for invalid values."""
    words, json, values, rest = list[str](), False, dict[str, str](), list(arguments)
    while rest:
        word = rest.pop(0)
        name, mark, value = word.partition("=")
        if word in ("--help", "-h"):
            return None
        if word == "--json":
            json = True
        elif word in ("--log-level", "--log-format") and not rest and not words:
            words.append(word)  # without a value it is etcd's flag, not ours
        elif name in _WITH_VALUE and " " not in word:
            values[name] = value if mark else rest.pop(0) if rest else ""
        elif word not in ("--", "--verbose"):
            words.append(word)
    colour, runs_in = values.get("--color", "auto"), values.get("--runs-in")
    if colour not in _COLOURS or runs_in == "":
        return None
    verbose = "--verbose" in arguments
    return ExplainArguments(tuple(words), json, cast("Colour", colour), runs_in or "", verbose)


def answer(found: ExplainArguments) -> int:
    """Print the answer, and return the exit code."""
    words = found.words or (("-",) if has_input() else ())
    if not words:
        return _contents(found)
    if runs_in := found.runs_in.lower():
        from etcdscope.core.reference import not_a_place

        if why := not_a_place(runs_in):
            report(f"--runs-in {why}")
            return MISUSED
    if all(map(_is_data_directory, words)):
        from shlex import join

        report(f"explain reads text. To check etcd's files: etcdscope inspect {join(words)}")
        return NOT_UNDERSTOOD
    shown = explained(words, runs_in, Path("/"))
    if "-" not in words and _input_waits():
        report("standard input was not read. Add - to explain it together with the arguments.")
    if shown is None:
        from etcdscope.tools.explain import alike

        text = " ".join(words)
        if len(text.split()) > _WORDS_OF_A_NAME or any(w == "-" or _is_file(w) for w in words):
            report(next(filter(None, map(_failed_download, words)), _NOTHING))
            return NOT_UNDERSTOOD
        near = alike(text)
        meant = f"Did you mean {', '.join(near)}?" if near else "etcdscope explain lists causes."
        report(f"there is no entry for {text[:200]!r}. {meant}")
        return NOT_UNDERSTOOD
    from etcdscope.tools.explain.rendering import page, short_page

    if found.json:
        _write_json(shown.object())
    else:
        render = page if found.verbose else short_page
        write(lambda width: render(shown, width), found.colour)
    return NOT_UNDERSTOOD if shown.name == "not-understood" else EXPLAINED


def _failed_download(word: str) -> str:
    """Return a message if a file is an archive only by its name, such as a saved login page."""
    from etcdscope.inputs.packed import is_archive
    from etcdscope.inputs.trees import ARCHIVE_SUFFIXES

    path = Path(word)
    with suppress(OSError):
        if word.endswith(ARCHIVE_SUFFIXES) and path.is_file() and not is_archive(path):
            problem = "not an archive" if path.stat().st_size else "empty"
            return f"{word}: it is {problem}. Download or collect it again."
    return ""


def _contents(found: ExplainArguments) -> int:
    from etcdscope.tools.explain.causes import contents, index

    if found.json:
        names = ("family", "name", "says")
        _write_json([dict(zip(names, row, strict=True)) for row in contents()])
    else:
        write(index, found.colour)
    return EXPLAINED


def _write_json(found: object) -> None:
    import json

    is_utf8 = (sys.stdout.encoding or "").lower() == "utf-8"
    sys.stdout.write(json_text(json.dumps(found, ensure_ascii=not is_utf8)) + "\n")


def has_input() -> bool:
    """Return whether something is piped or redirected into this process."""
    try:
        mode = os.fstat(sys.stdin.fileno()).st_mode
    except (OSError, ValueError, AttributeError):
        return False
    return stat.S_ISFIFO(mode) or stat.S_ISREG(mode) or stat.S_ISSOCK(mode)


def _input_waits() -> bool:
    """Return whether there are bytes to read. They may be for the loop of a shell, not for us."""
    if not has_input():
        return False
    import fcntl
    import termios

    with suppress(OSError):
        return any(fcntl.ioctl(sys.stdin.fileno(), termios.FIONREAD, bytes(4)))
    return False


def explained(
    words: Sequence[str], runs_in: str = "", host: Path | None = None
) -> "ManualPage | None":
    """Return the answer to words, files, bundles and ``-`` for standard input, taken together."""
    from etcdscope.tools.explain.answers import answer_pasted, answer_text

    bundles = _bundles_in(words)
    words = [word for word in words if word not in bundles]
    files = [word for word in words if word == "-" or _is_file(word)]
    others = [word for word in words if word not in files]
    if others and all(map(_is_like_a_file, others)):  # a missing log must not read as a quiet one
        files, others = list(words), []
    text = _sentences(others)
    if not (files or bundles):
        return answer_text(text, runs_in, host)
    from etcdscope.tools.explain.paste.reading.origins import OriginSorter

    evidence = OriginSorter()
    for file in _oldest_first(files):
        evidence.begin("" if file == "-" else file)
        evidence.read(with_progress(chunks(file), file))
    evidence.read([text.encode(errors="replace")])
    if bundles:
        return _answer_bundles(bundles, evidence.combined, runs_in)
    return answer_pasted(evidence.combined, runs_in or _platform_of(files), host)


def _bundles_in(words: Sequence[str]) -> list[str]:
    """A term, or a word of a sentence, stays a word even if a folder has that name."""
    from etcdscope.tools.explain import explain

    found = list(filter(is_bundle, words))
    if any(not (word in found or word == "-" or " " in word or _is_file(word)) for word in words):
        return list(filter(_is_file, found))
    if len(words) == 1 and found and (page := explain(words[0])) and page.name == words[0]:
        return []
    return found


def _answer_bundles(names: Sequence[str], beside: "PastedText", runs_in: str) -> "ManualPage":
    from etcdscope.clients.etcd.logs.bundles import open_bundle
    from etcdscope.tools.explain.bundles import bundle_page
    from etcdscope.tools.explain.paste.reading.origins import read_text

    with open_bundle(names, with_progress) as bundle:
        logs = {name: read_text(with_progress(text, "")) for name, text in bundle.logs().items()}
        return bundle_page(
            bundle, logs | ({"the other input": beside} if beside.total else {}), runs_in
        )


def _platform_of(files: Sequence[str]) -> str:
    """Return the platform that the paths show, if the files were picked from a bundle."""
    from etcdscope.clients.etcd.logs.layouts import platform_at

    return max((platform_at(str(Path(file).absolute())) for file in files), default="")


def _oldest_first(files: list[str]) -> list[str]:
    """Sort logs by their first time: a shell puts etcd.log before the older etcd.log.1."""
    from etcdscope.clients.etcd.logs.exports import normalize_export

    def began(file: str) -> str:
        with suppress(OSError):  # it is reported when the file is read
            return first_timestamp(next(normalize_export(chunks(file)), b""))
        return ""

    can_reread = all(Path(one).is_file() for one in files)
    return sorted(files, key=lambda one: began(one) or "~") if can_reread else files


def _is_file(word: str) -> bool:
    try:
        return Path(word).is_file() or Path(word).is_fifo()  # <(kubectl logs etcd-cp-1)
    except (OSError, ValueError):  # a text that no file can be called
        return False


def _is_data_directory(word: str) -> bool:
    """A bare word that has an entry, such as "member", stays a term in any working directory."""
    path = Path(word)
    try:
        if not path.is_dir():
            return False
        if "/" not in word:
            return (path / "member").is_dir()
        return not os.access(path, os.X_OK) or any(
            (path / part).exists() for part in ("member", "wal", "snap/db", "db")
        )
    except (OSError, ValueError):
        return False


def _is_like_a_file(word: str) -> bool:
    suffixes = set(Path(word).suffixes) if len(word.split()) == 1 and "=" not in word else set()
    return (
        bool(
            suffixes
            & {
                ".log",
                ".txt",
                ".tar",
                ".tgz",
                ".gz",
                ".xz",
                ".bz2",
                ".zst",
                ".zip",
                ".json",
                ".csv",
            }
        )
        and '"' not in word
    )


def _sentences(words: Sequence[str]) -> str:
    """Join single words to one sentence; an argument with spaces is a line of its own."""
    lines: list[str] = []
    joined = False
    for word in words:
        if joined and " " not in word:
            lines[-1] += f" {word}"
        else:
            lines.append(word)
        joined = " " not in word
    return "\n".join(lines)
