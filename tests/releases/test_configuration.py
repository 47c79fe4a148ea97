"""Configuration files that worked in a release, and those that Windows saves."""

import pytest

from etcdscope.cli.commands.serve_settings import agent_settings
from etcdscope.cli.flags.access import Cluster

CLUSTER = '[clusters.prod]\nendpoints = ["http://127.0.0.1:2379"]\n'
CLUSTER_TEXTS = (
    "cacert", "cert", "key", "user", "password", "password-file", "discovery-srv",
    "discovery-srv-name", "command-timeout", "dial-timeout", "kubeconfig", "context",
)  # fmt: skip
AGENT_TEXTS = ("listen", "data-dir", "token", "token-file", "webhook-secret-file")


@pytest.fixture
def settings(tmp_path):
    def read(text, encoding="utf-8"):
        (tmp_path / "config").write_text(text, encoding)
        return agent_settings(Cluster(config=tmp_path / "config"), environ={})[0]

    return read


def test_an_empty_string_means_not_set(settings):
    cluster, agent = ("".join(f'{k} = ""\n' for k in keys) for keys in (CLUSTER_TEXTS, AGENT_TEXTS))

    assert settings(f"{CLUSTER}{cluster}[agent]\n{agent}") == settings(CLUSTER)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_secrets_and_paths_in_the_home_directory(settings, tmp_path, monkeypatch, encoding):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "secret").write_text("a-secret-of-some-length\r\n", encoding)
    cluster = 'user = "root"\npassword-file = "~/secret"\nbackups = ["~/backups"]\n'
    agent = 'token-file = "~/secret"\ndata-dir = "~/data"\n'

    found = settings(f"{CLUSTER}{cluster}[agent]\n{agent}", encoding)

    assert found.token == found.access.security.password == "a-secret-of-some-length"
    assert (found.data_dir, found.backups) == (tmp_path / "data", (tmp_path / "backups",))
