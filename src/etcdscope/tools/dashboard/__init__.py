"""Dashboards for Grafana; `scripts/dashboards.py` writes the JSON files beside this one."""

import json
from collections.abc import Sequence
from importlib.resources import files
from typing import Any, Final

from etcdscope.tools.rules.yaml_text import yaml_text

BOARDS: Final = ("fleet", "cluster", "member", "registry")
RUNBOOK: Final = "runbook:"  # what the links of the files begin with


def board(name: str, runbook_url: str = "") -> dict[str, Any]:
    """Return a dashboard. Its panels link to ``runbook_url`` + cause, without one to nothing."""
    found: dict[str, Any] = json.loads(files(__name__).joinpath(f"{name}.json").read_text("utf-8"))
    for panel in found["panels"]:
        for link in panel.get("links", ()) if runbook_url else ():
            link["url"] = link["url"].replace(RUNBOOK, runbook_url)
        if not runbook_url:
            panel.pop("links", None)
    return found


def config_map(names: Sequence[str], runbook_url: str = "") -> str:
    """Return a ConfigMap that Grafana's sidecar loads, as in kube-prometheus-stack."""
    boards = {f"etcdscope-{n}.json": json.dumps(board(n, runbook_url), indent=1) for n in names}
    return yaml_text({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "etcdscope-dashboards", "labels": {"grafana_dashboard": "1"}},
        "data": boards,
    })  # fmt: skip
