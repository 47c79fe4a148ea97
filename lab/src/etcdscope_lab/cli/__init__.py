"""Adds `demo` and `lab` to the commands of `etcdscope`, which imports this module for `--help`."""

from cyclopts import App, Group


def add_commands(app: App) -> None:
    """Add them to the agent's commands; the entry point of this distribution."""
    trying = Group("Try it", sort_key=8)
    app.command(
        "etcdscope_lab.cli.demo:demo",
        name="demo",
        group=trying,
        help="Injects five faults into a local cluster and shows what etcdscope reports.",
    )
    lab = App(name="lab", help="Runs a local cluster and injects faults into it.", group=trying)
    for name, help_text in (
        ("up", "Starts a cluster and leaves it running."),
        ("status", "Shows a running cluster: members, faults, load."),
        ("run", "Runs a command on a node of an imitated platform."),
        ("fault", "Injects a fault."),
        ("heal", "Undoes one fault, or all."),
        ("down", "Stops a cluster and removes its files."),
        ("faults", "Lists all faults."),
    ):
        lab.command(f"etcdscope_lab.cli.lab:{name}", name=name, help=help_text)
    app.command(lab)
