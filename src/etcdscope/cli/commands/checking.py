"""The progress and the output of ``check``."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from etcdscope.cli.terminal.output import Colour, write, write_json

if TYPE_CHECKING:
    from etcdscope.agent.wiring.settings import Settings
    from etcdscope.core.diagnose.step import State
    from etcdscope.tools.check.command import Checked


def check_with_progress(settings: "Settings", observe: float | None) -> "Checked":
    """Run the check. A terminal shows how long it has observed, and the line is gone at its end."""
    from etcdscope.cli.process.running import run
    from etcdscope.cli.terminal.progress_bar import status_line
    from etcdscope.core.detect.inquiry import LOOK_SECONDS
    from etcdscope.tools.check.command import check

    planned = LOOK_SECONDS if observe is None else observe

    def watched(state: "State") -> None:
        seconds = state.window.now - state.window.began
        if seconds < planned:
            show(f"Observing the cluster: {seconds:.0f} of {planned:.0f} s")
        elif seconds > planned + 1.0:
            show(f"Looking for the cause of a symptom: {seconds:.0f} s")

    with status_line() as show:
        return run(check(settings, observe=observe, watched=watched))


def print_verdict(
    checked: "Checked",
    notices: Sequence[str],
    *,
    json: bool,
    colour: Colour = "auto",
    strict: bool = False,
    verbose: bool = False,
) -> int:
    """Print the result, and return the exit code."""
    found = (checked.verdict, checked.incidents, checked.blind_spots)
    if json:
        from etcdscope.model.public.contract import check_object

        write_json(check_object(*found, checked.at))
    else:
        from etcdscope.model.incident import needing_attention
        from etcdscope.output.terminal import text
        from etcdscope.tools.check import text as check_text
        from etcdscope.tools.check.short_check import NO_HISTORY

        is_brief = needing_attention(checked.incidents) and not verbose
        if not (is_brief or verbose):  # every check lacks a history, so that says nothing here
            found = (*found[:2], tuple(one for one in found[2] if one.why != NO_HISTORY))
        render = check_text.check if is_brief else partial(text.check, verbose=verbose)
        notes = (*notices, *checked.notices)
        at, began = checked.at, checked.at - checked.seconds
        write(lambda width: render(*found, notices=notes, at=at, began=began, width=width), colour)
    return checked.verdict.exit_code(strict=strict)


def print_verdicts(
    by_name: Mapping[str, "Checked"], *, json: bool, strict: bool, colour: Colour = "auto"
) -> int:
    """Print a line for each cluster, the worst first, and return the exit code of the worst."""
    from etcdscope.cli.fleet import print_fleet
    from etcdscope.model.public.contract import check_object
    from etcdscope.output.terminal.fleet_lines import check_line

    def json_of(one: "Checked", name: str) -> bytes:
        return check_object(one.verdict, one.incidents, one.blind_spots, one.at, name)

    return print_fleet(
        by_name,
        lambda one: check_line(one.verdict, one.at, strict=strict),
        json_of if json else None,
        colour,
    )
