"""inspect."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import zip_longest
from pathlib import Path
from typing import Annotated, Final

from cyclopts import Parameter

from etcdscope.cli import NOT_CHECKED
from etcdscope.cli.flags.access import Output
from etcdscope.cli.terminal.output import write_json
from etcdscope.cli.terminal.progress_bar import bar
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.paths import optional_path

EXIT_CODES: Final = {"intact": 0, "damaged": 2, "unknown": NOT_CHECKED}
_PROGRESS_STEP_BYTES: Final = 2**20


def inspect(
    *directories: Annotated[
        str,
        Parameter(help="Data directory of a stopped member, or a copy, tar or zip archive of it."),
    ],
    wal_dir: Annotated[
        tuple[str, ...],
        Parameter(
            help="etcd's --wal-dir, if it has one. Repeat it for each directory, in their order.",
            negative="",
            show_default=False,
        ),
    ] = (),
    host_data_dir: Annotated[
        str | None,
        Parameter(
            help="etcd's --data-dir on the members' hosts, for the printed commands, if you inspect"
            " copies. Default: the platform's, or else the directories that you name."
        ),
    ] = None,
    keep: Annotated[
        tuple[str, ...],
        Parameter(
            help="The directory whose data to keep, if the directories contradict each other.",
            negative="",
            show_default=False,
        ),
    ] = (),
    runs_in: Annotated[
        str | None,
        Parameter(
            help="Platform to print commands for, such as kubeadm, k3s, rke2, talos or systemd."
            " Default: detected from this host."
        ),
    ] = None,
    verbose: Annotated[
        bool, Parameter(help="Print the steps of every procedure that may fit.", negative="")
    ] = False,
    json: Annotated[bool, Parameter(help="Print the result as JSON.", negative="")] = False,
    output: Output = Output(),
) -> int:
    """Check the data of stopped members, and recommend a copy and a recovery procedure.

    It only reads. Exit code 0: all are intact. 2: one is damaged. 3: one could not be checked.
    """
    from etcdscope.core.reference import not_a_place
    from etcdscope.model.knowledge.place import platform_on_host
    from etcdscope.output.terminal.lines import fold
    from etcdscope.tools.explain.placing import place_of_host
    from etcdscope.tools.inspect.member import inspect_path
    from etcdscope.tools.inspect.recovery import conclude
    from etcdscope.tools.inspect.text import report_lines

    output.open_log()
    if not directories or not all(directories):
        raise SettingsError("inspect: name a data directory, such as /var/lib/etcd.")
    if wal_dir and len(wal_dir) != len(directories):
        raise SettingsError("Give one --wal-dir for each directory; write '' where there is none.")
    if runs_in and (why := not_a_place(runs_in.lower())):
        raise SettingsError(f"--runs-in {why}")
    if host_data_dir is not None and not host_data_dir.startswith("/"):
        raise SettingsError("--host-data-dir takes an absolute path, such as /var/lib/etcd.")
    members = [
        member
        for directory, wal in zip_longest(directories, wal_dir)
        for member in inspect_path(directory, optional_path(wal), _progress)
    ]
    readable = [one.report.path for one in members if one.report.status != "unknown"]
    if wrong := [path for path in keep if path not in readable]:
        raise SettingsError(f"--keep {wrong[0]}: name an inspected directory as it is printed.")
    stored = (record for member in members for record in member.stored.members.values())
    peer_urls = {url for record in stored for url in record.peer_urls or ()}
    platform = runs_in.lower() if runs_in else platform_on_host(place_of_host(Path("/")), peer_urls)
    report = conclude(members, platform, keep=keep, host_data_dir=host_data_dir or "")
    if json:
        write_json(report)
    else:
        output.write(lambda width: fold(report_lines(report, verbose=verbose), width))
    return EXIT_CODES[report.status]


@contextmanager
def _progress(path: str, total_bytes: int) -> Iterator[Callable[[int], None]]:
    done = shown = 0

    def advance(read_bytes: int) -> None:
        nonlocal done, shown
        done += read_bytes
        if done - shown > _PROGRESS_STEP_BYTES:
            shown = done
            show(done, total_bytes)

    with bar(f"Reading {path}", "bytes") as show:
        yield advance
