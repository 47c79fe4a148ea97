"""explain, completion."""

import sys
from typing import Annotated

from cyclopts import Parameter

from etcdscope.cli.completion import Shell, completion_script
from etcdscope.cli.diagnose.explain_input import ExplainArguments, answer
from etcdscope.cli.flags.access import Output
from etcdscope.etcd.errors import SettingsError


def _names(_context: object) -> list[str]:
    """Return what TAB offers. The shell asks each time, so no other start pays for it."""
    from etcdscope.surfaces.explain.lookups import everything

    return [name for name in everything() if " " not in name]


def _places(_context: object) -> list[str]:
    from etcdscope.reference import places

    return sorted(places())


def explain(
    *words: Annotated[
        str,
        Parameter(
            help="A log line, error, alert, metric, cause or term; a file; a support bundle, as"
            " a folder or an archive; or - for standard input."
            " Without arguments, all causes are listed.",
            completer=_names,
        ),
    ],
    runs_in: Annotated[
        str | None,
        Parameter(
            help="Platform to print commands for, such as kubeadm, k3s, rke2, talos or systemd."
            " Default: detected from the text, then from this host.",
            completer=_places,
        ),
    ] = None,
    verbose: Annotated[
        bool,
        Parameter(
            help="Also print other possible causes, all steps and the reference fields.",
            negative="",
        ),
    ] = False,
    json: Annotated[bool, Parameter(help="Print JSON.", negative="")] = False,
    output: Output = Output(),
) -> int:
    """Explain a log, the output of etcdctl, an error, an alert, a metric or a term."""
    return answer(ExplainArguments(words, json, output.color, runs_in or "", verbose))


def completion(
    shell: Annotated[Shell, Parameter(help="Shell for which to print the script.")],
) -> int:
    """Print a script that completes commands, flags and paths."""
    sys.stdout.write(completion_script(shell))
    return 0


def install_completion(
    *,
    shell: Annotated[Shell | None, Parameter(help="Shell; the current one by default.")] = None,
) -> int:
    """Install completion of commands, flags and paths for new shells."""
    from cyclopts.completion.detect import ShellDetectionError, detect_shell

    from etcdscope.cli.commands import app

    try:
        found = shell or detect_shell()
    except ShellDetectionError:
        found = None
    if found is None or found == "powershell":
        raise SettingsError("unknown shell: write --install-completion --shell bash.")
    path = app.install_completion(shell=found)
    path.write_text(completion_script(found))
    sys.stdout.write(f"Installed {path}; open a new {found} to use it.\n")
    return 0
