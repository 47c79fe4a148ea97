"""Rule files as people keep them."""

import json
from base64 import b64encode

import pytest
import yaml

from etcdscope.cli import main
from etcdscope.tools.rules.foreign import ForeignRule, read


def groups(*names):
    rules = [{"alert": name, "expr": "up == 0", "for": "1m"} for name in names]
    return {"groups": [{"name": "etcd", "rules": rules}]}


A, B, BOTH = (yaml.safe_dump(groups(*names)) for names in ("A", "B", "AB"))
APPLIED = {"annotations": {"last-applied-configuration": json.dumps(groups("A"))}}
LAYOUTS = {
    "concatenated": A + B,
    "concatenated with marks": f"\ufeff{A}\ufeff{B}",
    "ConfigMap": yaml.safe_dump({"data": {"a.yml": A, "b.yml": B, "notes": "{{ other"}}),
    "Secret": yaml.safe_dump({"data": {"a.yml": b64encode(BOTH.encode()).decode()}}),
    "PrometheusRule and ConfigMap": yaml.safe_dump_all(
        [{"metadata": APPLIED, "spec": groups("A")}, {"data": {"b.yml": B}}]
    ),
    "AlertmanagerConfig": BOTH + "---\nmatchType: =\nkey: !vault x\nday: 2026-13-45\n---\n",
    "merge key": "- &a {alert: A, expr: up == 0, for: 1m}\n- {<<: *a, alert: B}\n",
    "JSON with tabs": json.dumps(groups("A", "B"), indent="\t"),
    "JSON Lines": f"{json.dumps(groups('A'))}\n{json.dumps(groups('B'))}\n",
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_all_rules_are_read(tmp_path, layout, encoding):
    (tmp_path / "rules").write_text(LAYOUTS[layout], encoding)

    assert read(tmp_path / "rules", pytest.fail) == [ForeignRule(n, "up == 0", "1m") for n in "AB"]


def test_what_is_left_out_is_named_and_fails_the_audit(tmp_path, capsys):
    (tmp_path / "rules").write_text(A + "---\ndata: {b.yml: 'expr: ['}\n---\nalert: C\n")

    assert main(["rules", "audit", str(tmp_path / "rules")]) == 1

    errors = capsys.readouterr().err
    assert "left out the embedded file b.yml (line 1" in errors
    assert "left out the rule C, which has no expr" in errors
