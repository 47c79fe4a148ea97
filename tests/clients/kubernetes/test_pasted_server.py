"""A kubeconfig's addresses are read like their clean forms."""

import json

import pytest

from etcdscope.clients.kubernetes.kubeconfig import of_files


@pytest.mark.parametrize("end", ["\u200b", "/\u200e", "\ufeff", "\u00a0", "\u2060 "])
def test_invisible_characters_at_the_end_of_an_address_are_ignored(tmp_path, end):
    cluster = {"server": f"https://api:6443{end}", "proxy-url": f"http://proxy:3128{end}"}
    filed = {
        "current-context": "a",
        "clusters": [{"name": "c", "cluster": cluster}],
        "contexts": [{"name": "a", "context": {"cluster": "c"}}],
    }
    (tmp_path / "config").write_text(json.dumps(filed, ensure_ascii=False))

    found = of_files([tmp_path / "config"])

    assert (found.server, found.proxy) == ("https://api:6443", "http://proxy:3128")
