"""Rules in the formats of Prometheus, its operator, mixins and Alertmanager."""

import json
from collections.abc import Callable, Mapping
from typing import Any, Final, Literal

from etcdscope.model.records import replace
from etcdscope.tools.rules.alerting import (
    AlertingRule,
    RuleSettings,
    alerting_rules,
    inhibitions,
)
from etcdscope.tools.rules.recording import RECORDED
from etcdscope.tools.rules.yaml_text import yaml_text

Format = Literal["prometheus", "prometheusrule", "mixin", "alertmanager"]


def formatted(wanted: Format, settings: RuleSettings) -> str:
    """Return the rules, or for Alertmanager its ``inhibit_rules``, as the text of a file."""
    return _FORMATS[wanted](settings)


def _prometheus(settings: RuleSettings) -> str:
    return yaml_text(_groups(settings))


def _prometheusrule(settings: RuleSettings) -> str:
    labels = {"labels": dict(settings.object_labels)} if settings.object_labels else {}
    return yaml_text({
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PrometheusRule",
        "metadata": {"name": "etcdscope", **labels},
        "spec": _groups(settings),
    })  # fmt: skip


def _mixin(settings: RuleSettings) -> str:
    """Return Jsonnet with a ``_config`` to override; ``etcd_selector`` is the etcd-mixin's."""
    config = {
        "etcd_selector": settings.selector,
        "etcd_cluster_labels": ", ".join(settings.cluster),
    }
    blanks = replace(settings, selector="<etcd_selector>", cluster=("<etcd_cluster_labels>",))
    groups = json.dumps(_groups(blanks), indent=2, ensure_ascii=False)  # JSON is Jsonnet too
    for name in config:
        groups = groups.replace(f"<{name}>", f'" + $._config.{name} + "')
    groups = groups.replace('"groups":', "groups+:", 1)  # beside those of other mixins
    return f"{{ _config+:: {json.dumps(config)},\nprometheusAlerts+:: {groups} }}\n"


def _alertmanager(settings: RuleSettings) -> str:
    rules = [
        {
            "source_matchers": [f"alertname = {one.source}"],
            "target_matchers": [f'alertname =~ "{"|".join(one.targets)}"'],
            "equal": list(one.equal),
        }
        for one in inhibitions(settings)
    ]
    return yaml_text({"inhibit_rules": rules})


_FORMATS: Final[Mapping[Format, Callable[[RuleSettings], str]]] = {
    "prometheus": _prometheus,
    "prometheusrule": _prometheusrule,
    "mixin": _mixin,
    "alertmanager": _alertmanager,
}


def _groups(settings: RuleSettings) -> dict[str, Any]:
    """Return one group: its rules run in order, so that alerts see what was just recorded."""
    recorded = [{"record": n, "expr": settings.filled(expr)} for n, expr in RECORDED.items()]
    alerts = [_object(rule) for rule in alerting_rules(settings)]
    return {"groups": [{"name": "etcdscope", "rules": [*recorded, *alerts]}]}


def _object(rule: AlertingRule) -> dict[str, Any]:
    return {
        "alert": rule.alert,
        "expr": rule.expr,
        **({"for": rule.hold} if rule.hold else {}),
        "labels": dict(rule.labels),
        "annotations": dict(rule.annotations),
    }
