"""explain."""

from typing import Annotated

from cyclopts import Parameter

from etcdscope.cli.commands.explain_input import ExplainArguments, answer
from etcdscope.cli.flags.access import Output


def _names(_context: object) -> list[str]:
    """Return what TAB offers. The shell asks each time, so no other start pays for it."""
    from etcdscope.tools.explain.lookups import everything

    return [name for name in everything() if " " not in name]


def _places(_context: object) -> list[str]:
    from etcdscope.core.reference import places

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
