"""The tree of commands; each is imported when it is called.

Other distributions add theirs through entry points of the group `etcdscope.commands`, functions
that are given `app`. Finding them takes 30 ms, which `check` does not have to spare.
"""

import functools
import inspect
import sys
from typing import TYPE_CHECKING

from cyclopts import App, Group

from etcdscope import __version__
from etcdscope.cli import PROGRAM

if TYPE_CHECKING:
    from importlib.metadata import EntryPoints

# By the heading in --help: each command's module and function, and its summary.
COMMANDS = {
    "Monitor": {
        "watching:check": "Checks a cluster once: verdict, evidence, exit code.",
        "watching:watch": "Reports incidents as they open, change and close.",
        "top:top": "Shows clusters, members and incidents on one screen.",
        "serve:serve": "Runs the agent: history, notifications, web UI, API.",
        "silence:silence": "Adds, lists and expires the silences of an agent.",
    },
    "Diagnose": {
        "explain:explain": "Explains what you paste: logs, errors, alerts, metrics.",
        "logs:logs": "Summarizes log files: elections, slow disks and requests.",
        "registry:registry": ("Shows what fills the database, who writes, and what changed."),
        "inspect:inspect": "Checks the data directories of stopped members.",
        "replay:replay": "Diagnoses a history, recording or Prometheus again.",
        "report:report": "Writes a post-mortem or an availability report.",
    },
    "Operate": {
        "operations:fix": "Fixes NOSPACE, fragmentation or a slow leader.",
        "operations:defrag": "Defragments members, one at a time.",
        "operations:move_leader": "Transfers leadership to a healthy voter.",
        "undelete:undelete": "Brings back deleted keys or Kubernetes objects.",
        "operations:ok_to_stop": "Checks whether a member can be stopped.",
    },
    "Validate": {
        "bench:bench": "Measures a cluster or a disk, and names the bottleneck.",
        "audit:audit": "Reviews restarts, backups, capacity, settings, security.",
        "backup:backup": "Saves, verifies and restores snapshots.",
        "upgrade:upgrade": "Checks whether a cluster is ready for another version.",
    },
    "Set up": {
        "config:config": ("Checks a configuration file, tests its routes, or prints its schema."),
        "receivers:receivers": "Sends a test notification to receivers.",
        "rules:rules": "Prints alerting rules for Prometheus, or audits yours.",
        "dashboard:dashboard": "Prints dashboards for Grafana.",
        "mcp:mcp": "Serves read-only tools to AI assistants (MCP).",
        "completion:completion": "Prints the completion script of a shell.",
    },
}
FLAGS = Group("Flags", sort_key=9)
# In etcdscope-lab: an agent in production holds no code that kills members.
OF_THE_LAB = ("demo", "lab")

app = App(
    name=PROGRAM,
    help="Monitors etcd clusters and reports what is wrong, why, and what to do.\n\n"
    "Commands that read a cluster take etcdctl's flags and variables: --endpoints, ETCDCTL_*.",
    version=__version__,
    version_flags=["--version", "-V"],
    help_format="plaintext",
    result_action="return_value",
    exit_on_error=False,
    print_error=False,
    suppress_keyboard_interrupt=False,
)
for _flag in ("--help", "--version"):
    app[_flag].group = FLAGS
_PACKAGE = "etcdscope.cli.commands"
for _position, (_heading, _commands) in enumerate(COMMANDS.items()):
    _group = Group(_heading, sort_key=_position)
    for _order, (_function, _help) in enumerate(_commands.items()):
        _name = _function.partition(":")[2].replace("_", "-")
        app.command(
            f"{_PACKAGE}.{_function}", name=_name, sort_key=_order, group=_group, help=_help
        )
app.command(
    f"{_PACKAGE}.completion:install_completion",
    name="--install-completion",
    group=FLAGS,
    help="Installs completion of commands, flags and paths.",
)
app.command(f"{_PACKAGE}.serve_agents:worker", name="worker", show=False)


def use_docstring(command: App) -> None:
    """Make a command's own help show its docstring instead of its summary.

    The summaries let `etcdscope --help` list the commands without importing them, but cyclopts
    prefers them to the docstrings everywhere.
    """
    if command.default_command:
        paragraphs = (inspect.getdoc(command.default_command) or "").split("\n\n")
        # Plain-text help keeps line breaks, which would not fit the terminal's width.
        command.help = "\n\n".join(" ".join(paragraph.split()) for paragraph in paragraphs)


def extend(word: str = "") -> None:
    """Add the commands of other distributions; complain if the one that has ``word`` is missing."""
    _add_installed()
    if word in OF_THE_LAB and word not in app:
        from etcdscope.clients.etcd.errors import SettingsError

        raise SettingsError(
            f"{word} is in the package etcdscope-lab. In the checkout, run make demo,"
            f" or install it: {sys.executable} -m pip install ./lab"
        )


def extensions() -> "EntryPoints":
    """Return the entry points of the installed distributions that add commands."""
    from importlib.metadata import entry_points

    return entry_points(group="etcdscope.commands")


@functools.cache
def _add_installed() -> None:
    for entry in extensions():
        entry.load()(app)
