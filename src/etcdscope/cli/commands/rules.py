"""rules."""

import re
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

from cyclopts import Parameter

from etcdscope.cli.flags.access import Output
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.urls import without_invisible
from etcdscope.model.knowledge.scrape_labels import RULE_CLUSTER_LABELS, RULE_SELECTOR
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from etcdscope.tools.rules.alerting import RuleSettings


def rules(
    *what: Annotated[
        str,
        Parameter(
            help="Use `audit FILE …` to check existing rules. Without arguments, rules are printed."
        ),
    ],
    format_: Annotated[
        Literal["prometheus", "prometheusrule", "mixin", "alertmanager"],
        Parameter(
            name="--format",
            help="Output format: a rule file, an object for the Prometheus operator, a Jsonnet"
            " mixin, or the"
            " inhibit_rules for Alertmanager that mute effects while their cause is reported.",
        ),
    ] = "prometheus",
    selector: Annotated[
        str, Parameter(help="PromQL label selector for etcd's series.")
    ] = RULE_SELECTOR,
    cluster_labels: Annotated[
        str, Parameter(help="Labels that together identify a cluster.")
    ] = ",".join(RULE_CLUSTER_LABELS),
    runbook_url: Annotated[
        str, Parameter(help="URL prefix for runbook links; the name of the cause is appended.")
    ] = "",
    label: Annotated[
        list[str] | None,
        Parameter(
            help="NAME=VALUE: a label of the PrometheusRule; repeatable. kube-prometheus-stack"
            " loads only rules with release=NAME of its Helm release.",
            negative="",
        ),
    ] = None,
    json: Annotated[bool, Parameter(help="Print an audit as JSON.", negative="")] = False,
    output: Output = Output(),
) -> int:
    """Print alerting rules for Prometheus, or audit existing ones: etcdscope rules audit FILE.

    The rules keep clusters apart and need only the metrics that etcd exposes by default. An audit
    exits with code 1 if it finds problems or cannot read some rules.
    """
    if what:
        if what[0] != "audit" or len(what) == 1:
            raise SettingsError(f"rules {' '.join(what)}: write rules, or rules audit FILE.")
        return _audit([Path(file) for file in what[1:]], output, json=json)
    from etcdscope.tools.rules.formats import formatted

    if label and format_ != "prometheusrule":
        raise SettingsError("--label works only with --format prometheusrule.")
    settings = _settings(selector, cluster_labels, runbook_url)
    settings = replace(settings, object_labels=dict(map(_object_label, label or ())))
    sys.stdout.write(formatted(format_, settings))
    if format_ == "prometheusrule" and not label:
        notice(
            "kube-prometheus-stack ignores these rules without --label release=ITS_HELM_RELEASE."
        )
    return 0


def _object_label(text: str) -> tuple[str, str]:
    word = r"[A-Za-z0-9](?:[-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
    if not re.fullmatch(rf"(?:[-a-z0-9.]{{1,253}}/)?{word}=(?:{word})?", text):
        raise SettingsError(f"--label {text}: write a Kubernetes label, as in release=monitoring.")
    name, _, value = text.partition("=")
    return name, value


def _settings(selector: str, cluster_labels: str, runbook_url: str) -> "RuleSettings":
    from etcdscope.tools.rules.alerting import RuleSettings

    labels = tuple(label.strip() for label in cluster_labels.split(","))
    settings = RuleSettings(selector.strip().strip("{}"), labels, without_invisible(runbook_url))
    _parse("--selector", selector, f"up{{{settings.selector}}}")
    _parse(
        "--cluster-labels", cluster_labels, f"sum by ({','.join(labels)}) (up{{{labels[0]}=''}})"
    )
    return settings


def _parse(flag: str, value: str, expr: str) -> None:
    """Refuse a value with which no rule would work."""
    import promql_parser as promql

    try:
        promql.parse(expr)
    except ValueError as error:
        raise SettingsError(f"{flag} {value}: no PromQL ({error}).") from None


def _audit(files: list[Path], output: Output, *, json: bool) -> int:
    from etcdscope.tools.rules.audit import audit
    from etcdscope.tools.rules.foreign import read
    from etcdscope.tools.rules.review import audit_object, text

    left_out: list[str] = []
    try:
        found = audit([rule for file in files for rule in read(file, left_out.append)])
    finally:
        notice(*left_out)
    if json:
        write_json(audit_object(found))
    else:
        output.write(lambda width: text(found, width))
    return int(found.remarks > 0 or bool(left_out))
