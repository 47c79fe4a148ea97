"""A pasted URL is read like its clean form, wherever it is given."""

import pytest

from etcdscope.agent.sinks.http import receivers_at
from etcdscope.agent.sinks.receivers.mail import EmailOptions
from etcdscope.cli.commands import operations
from etcdscope.cli.commands.serve_agents import addresses
from etcdscope.cli.commands.serve_settings import Agent, external_url
from etcdscope.cli.configuration.file import Configuration
from etcdscope.cli.configuration.file_sd import read_source
from etcdscope.cli.configuration.prometheus import Prometheus
from etcdscope.cli.configuration.settings import access_of, settings_of
from etcdscope.cli.flags.access import Cluster
from etcdscope.cli.flags.agent_client import AgentFlags
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.proxies import proxy_for
from etcdscope.inputs.lists import lines_without_comments
from etcdscope.inputs.urls import without_invisible
from etcdscope.tools.backup.s3_settings import s3_settings

URL = "http://m1.example:2379"
KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}


def discovered(url):
    source = read_source("etcd", {"files": "a.json"})
    text = f'[{{"targets": ["{url}"], "labels": {{"cluster": "a"}}}}]'
    return source.clusters_in(text, "a.json")["a"].endpoints


def node_exporters(word):
    return settings_of(Cluster(endpoints=[URL], node_exporter=[word]))[0].node_exporters


OF_A_MEMBER = {
    "--endpoints": lambda url: access_of(Cluster(endpoints=[f"{url},{url}"]), {})[0],
    "ETCDCTL_ENDPOINTS": lambda url: access_of(Cluster(), {"ETCDCTL_ENDPOINTS": url})[0],
    "--metrics-url MEMBER": lambda url: access_of(Cluster(metrics_url=[f"{url}={URL}"]), {})[0],
    "--node-exporter MEMBER": lambda url: node_exporters(f"{url}={URL}"),
    "move-leader": operations._member,
    "file_sd": discovered,
}
READERS = OF_A_MEMBER | {
    "--http-url": lambda url: access_of(Cluster(http_url=[f"m1={url}"]), {})[0],
    "--node-exporter": lambda url: node_exporters(f"m1={url}"),
    "--agent": lambda url: AgentFlags(agent=url).url(),
    "--agents": lambda url: addresses([url], []),
    "--external-url": lambda url: external_url(Agent(external_url=url)),
    "--prometheus": lambda url: Prometheus(prometheus=url).settings(Security(), Configuration()),
    "--slack": lambda url: receivers_at("--slack", [f"{url}, {url}"]),
    "--smtp": lambda url: EmailOptions()._server(url.replace("http:", "smtp:")),
    "HTTPS_PROXY": lambda url: proxy_for("https://etcd.example", {"HTTPS_PROXY": url}),
    "AWS_ENDPOINT_URL": lambda url: s3_settings("s3://bucket", {**KEYS, "AWS_ENDPOINT_URL": url}),
    "--slack-file": lines_without_comments,
}


@pytest.mark.parametrize("reader", READERS)
def test_invisible_characters_are_ignored(reader):
    read = READERS[reader]

    for char in "\u200b\u200e\u202c\u2060\ufeff\xad\xa0\ufe0f":
        assert read(URL + char) == read(char + URL) == read(URL), ascii(char)


@pytest.mark.parametrize("reader", OF_A_MEMBER)
def test_a_members_url_may_end_with_a_slash(reader):
    assert READERS[reader](f"{URL}/") == READERS[reader](f"{URL}/\u200b") == READERS[reader](URL)


@pytest.mark.parametrize("url", ["http://bücher.example/ä", "http://a\udcffb", "http://ä\x1bb"])
def test_letters_and_damage_are_kept(url):
    assert without_invisible(url) == url
