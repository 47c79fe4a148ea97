"""`logs` on a control-plane node."""

import json

import pytest

from etcdscope.agent.sources.kubernetes import own_node
from etcdscope.cli import main

LINE = '{"level":"info","ts":"2026-01-01T00:00:00.000Z","msg":"ready to serve client requests"}\n'


@pytest.mark.parametrize(
    ("starts", "names"),
    [(1, ["etcd-cp-1"]), (2, ["etcd-cp-1 (start 0)", "etcd-cp-1 (start 1)"])],
)
def test_a_log_is_named_after_its_pod(tmp_path, monkeypatch, capsys, starts, names):
    folder = tmp_path / "var/log/pods/kube-system_etcd-cp-1_0a1b/etcd"
    folder.mkdir(parents=True)
    for start in range(starts):
        (folder / f"{start}.log").write_text(LINE)
    files = own_node.local_log_files(tmp_path)
    monkeypatch.setattr(own_node, "local_log_files", lambda: files)

    assert main(["logs", "--json"]) == 0
    printed = capsys.readouterr().out
    assert [name for name in names if json.dumps(name) in printed] == names
