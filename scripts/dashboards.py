"""Writes the dashboards that `etcdscope dashboard` prints: python -m scripts.dashboards

A test fails if they are stale. Grafana's own SDK builds them, so that they fit its schema.
"""

import json
from pathlib import Path

from grafana_foundation_sdk.cog.encoder import JSONEncoder

from scripts.grafana.boards import BOARDS

FOLDER = Path(__file__).parent.parent / "src/etcdscope/tools/dashboard"


# What a mark in the charts says; the SDK does not know these fields.
_SAYS = {
    "Alerts": {"titleFormat": "{{alertname}}", "textFormat": "{{instance}}"},
    "Incidents of etcdscope": {"titleFormat": "{{cause}}", "textFormat": "{{summary}}"},
}


def written(name: str) -> str:
    """Return a dashboard as it is kept in the package."""
    made = json.loads(json.dumps(BOARDS[name]().build(), cls=JSONEncoder))
    for mark in made.get("annotations", {}).get("list", ()):
        mark.update(_SAYS[mark["name"]])
    made.pop("style")  # Grafana has dropped it
    for variable in made["templating"]["list"]:
        for field in ("id", "auto", "auto_min", "auto_count"):  # the SDK's, not in the schema
            variable.pop(field, None)
    return json.dumps(made, indent=1, ensure_ascii=False) + "\n"


if __name__ == "__main__":
    for one in BOARDS:
        (FOLDER / f"{one}.json").write_text(written(one), encoding="utf-8")
