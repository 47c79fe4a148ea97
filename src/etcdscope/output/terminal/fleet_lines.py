"""What `check`, `audit` and `upgrade` print for several clusters: in a pipe, one line for each."""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from rich.text import Text

from etcdscope.model.cluster_facts import version_and_backup, versions_of
from etcdscope.model.incident import Verdict
from etcdscope.output.terminal.lines import WrappedLine, fold
from etcdscope.output.terminal.symbols import DIM, WORST_FIRST
from etcdscope.output.terminal.text import verdict_line

_LEVELS: Final = {level.exit_code: level for level in WORST_FIRST}


class ClusterLine(NamedTuple):
    """``exit_code``: of the command for this cluster alone. ``details`` follow in parentheses."""

    exit_code: int
    summary: str
    details: str = ""


def check_line(verdict: Verdict, at: float, *, strict: bool = False) -> ClusterLine:
    facts = version_and_backup(versions_of(verdict), verdict.backup, at)
    return ClusterLine(verdict.exit_code(strict=strict), verdict.sentence, facts)


def worst_first(lines: Mapping[str, ClusterLine]) -> dict[str, ClusterLine]:
    return dict(sorted(lines.items(), key=lambda item: [*_LEVELS].index(item[1].exit_code)))


def worst_code(lines: Iterable[ClusterLine]) -> int:
    return min((line.exit_code for line in lines), key=[*_LEVELS].index)


def fleet_text(lines: Mapping[str, ClusterLine], width: int | None = None) -> list[Text]:
    return fold([_wrapped(name, line) for name, line in lines.items()], width)


def _wrapped(name: str, line: ClusterLine) -> WrappedLine:
    title = verdict_line(_LEVELS[line.exit_code], f"{name}: {line.summary}")
    details = f" ({line.details})" if line.details else ""
    return WrappedLine(title.head, Text.assemble(title.body, (details, DIM)))
