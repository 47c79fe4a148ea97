"""Runs a command on many clusters at once, and prints one line for each."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Final, TypeVar

from etcdscope.cli.errors import complaint
from etcdscope.cli.process.logging_setup import LOGGED_CLUSTER
from etcdscope.cli.process.running import run, use_all_descriptors
from etcdscope.cli.terminal.output import Colour, write, write_json
from etcdscope.cli.terminal.progress_bar import status_line
from etcdscope.inputs.errors import SettingsError
from etcdscope.runtime.pacing import gather_paced
from etcdscope.runtime.threads import DaemonThreads, in_thread

if TYPE_CHECKING:
    from etcdscope.agent.wiring.settings import Settings
    from etcdscope.cli.configuration.fleet import NamedClusters
    from etcdscope.output.terminal.fleet_lines import ClusterLine

log = logging.getLogger(__name__)
Result = TypeVar("Result")
# A cluster's certificates may be on a file system that hangs.
FILES_SECONDS: Final = 10.0


def examine_all(
    fleet: "NamedClusters",
    examine: Callable[["Settings"], Awaitable[Result]],
    failed: Callable[[str], Result],
) -> dict[str, Result]:
    """Return the result of each cluster by name. ``failed`` makes one from an error message.

    A file of service discovery that cannot be read may hide clusters, so it gets a result too.
    """
    results: dict[str, Result] = {}

    async def examine_one(name: str) -> None:
        LOGGED_CLUSTER.set(name)
        try:
            results[name] = await examine(await _settings(fleet, name))
        except Exception as error:  # a failure of one cluster must not affect the others
            if (known := complaint(error)) is None:
                log.exception("the command failed")
            results[name] = failed(known.sentence if known else "etcdscope failed; see its log.")
        show(f"{len(results)} of {len(fleet.clusters)} clusters are done")

    async def examine_each() -> None:
        asyncio.get_running_loop().set_default_executor(DaemonThreads())
        await gather_paced(partial(examine_one, name) for name in fleet.clusters)

    use_all_descriptors()
    with status_line() as show:
        show(f"Examining {len(fleet.clusters)} clusters")
        run(examine_each())
    if problems := fleet.file.discovery.problems:
        results["(file-sd)"] = failed(" ".join(problems))
    return dict(sorted(results.items()))


async def _settings(fleet: "NamedClusters", name: str) -> "Settings":
    try:
        async with asyncio.timeout(FILES_SECONDS):
            return await in_thread(partial(fleet.settings, name))
    except TimeoutError:
        raise SettingsError(f"its files could not be read in {FILES_SECONDS:.0f} s.") from None


def print_fleet(
    results: Mapping[str, Result],
    line_of: Callable[[Result], "ClusterLine"],
    json_of: Callable[[Result, str], object] | None,
    colour: Colour,
) -> int:
    """Print each result as a line of text, or else of JSON, the worst first; return its code."""
    from etcdscope.output.terminal.fleet_lines import fleet_text, worst_code, worst_first

    lines = worst_first({name: line_of(result) for name, result in results.items()})
    if json_of:
        for name in lines:
            write_json(json_of(results[name], name))
    else:
        write(partial(fleet_text, lines), colour)
    return worst_code(lines.values())
