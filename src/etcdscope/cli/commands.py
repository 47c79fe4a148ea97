"""The tree of commands; each is imported when it is called.

Other distributions add theirs through entry points of the group `etcdscope.commands`, functions
that are given `app`. Finding them takes 30 ms, which `check` does not have to spare.
"""

import functools

from cyclopts import App, Group

from etcdscope import __version__
from etcdscope.cli import PROGRAM

WATCHING = Group("Watching", sort_key=1)
LEARNING = Group("Understanding", sort_key=2)
OPERATING = Group("Operating", sort_key=3)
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
_ROOM = "etcdscope.cli"
for _order, (_function, _group, _help) in enumerate(
    (
        ("watching:check", WATCHING, "Checks a cluster once: verdict, evidence, exit code."),
        ("watching:watch", WATCHING, "Reports incidents as they open, change and close."),
        ("top:top", WATCHING, "Shows clusters, members and incidents on one screen."),
        ("serving:serve", WATCHING, "Runs the agent: history, notifications, web page, API."),
        ("upgrading:upgrade", WATCHING, "Checks whether a cluster is ready for another version."),
        ("auditing:audit", WATCHING, "Audits security: TLS, access, files, CVEs, Secrets."),
        ("watching:replay", WATCHING, "Explains the past: of a Prometheus, or a recording."),
        ("silence:silence", WATCHING, "Adds, lists and expires the silences of an agent."),
        ("receivers:receivers", WATCHING, "Sends a test notification to receivers."),
        ("config:config", WATCHING, "Checks a configuration file, or prints its JSON Schema."),
        ("rules:rules", WATCHING, "Prints alerting rules for Prometheus, or audits yours."),
        ("grafana:dashboard", WATCHING, "Prints dashboards for Grafana."),
        ("registry:registry", LEARNING, "Shows what fills the database, live or in a snapshot."),
        ("reporting:report", LEARNING, "Writes a post-mortem or an availability report."),
        ("reading:logs", LEARNING, "Summarizes log files: elections, slow disks and requests."),
        (
            "learning:explain",
            LEARNING,
            "Explains what you paste: logs, errors, alerts, metrics.",
        ),
        ("mcp:mcp", LEARNING, "Serves read-only tools to AI assistants (MCP)."),
        ("learning:completion", LEARNING, "Prints the completion script of a shell."),
        ("backup:backup", OPERATING, "Saves snapshots and verifies that they can be restored."),
        ("operations:fix", OPERATING, "Fixes NOSPACE, fragmentation or a slow leader."),
        ("operations:defrag", OPERATING, "Defragments members, one at a time."),
        ("operations:move_leader", OPERATING, "Transfers leadership to a healthy voter."),
        ("operations:ok_to_stop", OPERATING, "Checks whether a member can be stopped."),
        ("bench:bench", OPERATING, "Measures how fast a cluster or a disk is, and why."),
    )
):
    _name = _function.partition(":")[2].replace("_", "-")
    app.command(f"{_ROOM}.{_function}", name=_name, sort_key=_order, group=_group, help=_help)
app.command(
    f"{_ROOM}.learning:install_completion",
    name="--install-completion",
    group=FLAGS,
    help="Installs completion of commands and flags.",
)
app.command(f"{_ROOM}.agents:worker", name="worker", show=False)


def extend(word: str = "") -> None:
    """Add the commands of other distributions; complain if the one that has ``word`` is missing."""
    _add_installed()
    if word in OF_THE_LAB and word not in app:
        from etcdscope.etcd.errors import SettingsError

        raise SettingsError(f"{word} is in etcdscope-lab: run pip install ./lab in the checkout.")


@functools.cache
def _add_installed() -> None:
    from importlib.metadata import entry_points

    for entry in entry_points(group="etcdscope.commands"):
        entry.load()(app)
