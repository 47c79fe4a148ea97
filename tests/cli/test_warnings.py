"""Settings and silences that are valid, but can never take effect."""

import json

import pytest

from etcdscope.agent.sinks.matchers import parse_matchers
from etcdscope.cli.commands.config import check
from etcdscope.cli.commands.serve_settings import agent_settings
from etcdscope.cli.configuration.matcher_warnings import KnownCluster, matcher_warnings
from etcdscope.cli.configuration.thresholds import default_thresholds, threshold_warnings
from etcdscope.cli.flags.access import Cluster

FLEET = """
[receivers.all]
webhook = "http://127.0.0.1:3"
[clusters.test]
endpoints = "127.0.0.1:2"
[clusters.prod]
endpoints = "127.0.0.1:1"
labels.env = "prod"
"""


def chat(matchers):
    return f"[receivers.chat]\nslack = 'http://127.0.0.1:3'\nmatchers = '{matchers}'"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (chat("env=production"), 'chat: no known cluster satisfies env="production"; prod may'),
        (chat("cluster=prdo"), "prod may be meant"),
        (chat("cluster=prod*"), 'write cluster=~"prod.*"'),
        (chat('cluster=~"pr*"'), 'write cluster=~"pr.*"'),
        (chat("env=prod;team=db"), "separate matchers with commas"),
        (chat("env=prod,cluster=test"), "satisfies all of"),
        (chat("member=m1,member=m2"), "satisfies all of"),
        (chat('severity=~"Critical|Warning"'), "no severity satisfies"),
        (chat("severity=warning,severity=critical"), "no severity satisfies"),
        (chat("severity=info"), "its destinations start at warning"),
        (chat("cause=~member-down|quorum-lots"), "there is no cause quorum-lots"),
        (chat("cause=~member-*"), 'write cause=~"member-.*"'),
        (
            "[silences.night]\nmatchers = 'cluster=prdo'\nevery = 'Sun'\ntimezone = 'UTC'",
            "silences.night: no known cluster satisfies",
        ),
        ("[limits.quota-near]\nwarning = 80", "ratio from 0 to 1; for 80 %, write 0.8"),
        ("limits.quota-near.critical = 95", "clusters.prod.limits.quota-near.critical = 95"),
        ("[limits.wal-fsync-slow]\nwarning = 200", "is a number of seconds"),
        ("[limits.wal-fsync-slow]\ncritical = 500", "is a number of seconds"),
        ("[limits.wal-fsync-slow]\nwarning = 3", "critical = 2 is reached first"),
        ("[limits.certificate-expiring]\nwarning_days = 2", "critical_days = 3 is reached first"),
        ("[limits.disk-full]\ncritical_bytes = 500", "is a number of bytes"),
        ("labels.cluster = 'eu'", "clusters.prod.labels.cluster: the built-in label overrides"),
        ("user = 'root'\npassword = '${SECRET}'", "clusters.prod.password contains a placeholder"),
        ("user = 'root:$SECRET'", "clusters.prod.user contains a placeholder"),
        ("[agent]\nslack = ['http://127.0.0.1:3/{{ SECRET }}']", "agent.slack contains a"),
    ],
)
def test_the_agent_starts_with_a_warning_and_strict_fails(text, expected, tmp_path, capsys):
    (path := tmp_path / "etcdscope.toml").write_text(FLEET + text)

    _, (warning,) = agent_settings(Cluster(config=path))

    assert expected in warning
    assert "SECRET" not in warning
    assert check(path, json=True) == 0
    assert json.loads(capsys.readouterr().out)["warnings"] == [warning]
    assert check(path, strict=True) == 1


@pytest.mark.parametrize("syntax_only", [False, True])
@pytest.mark.parametrize(
    ("text", "code"),
    [
        (chat("env!=prod, severity!=info, member=m1, cluster_id=ab, cause=~member-.*"), 0),
        ("user = 'root:pa$$W0RD'\n[limits.quota-near]\nwarning = inf", 0),
        (chat("cluster=prdo"), 1),
        ("limits.quota-near.critical = 95", 1),
    ],
)
def test_strict_also_works_without_secrets(text, code, syntax_only, tmp_path):
    (path := tmp_path / "etcdscope.toml").write_text(FLEET + text)

    assert check(path, strict=True, syntax_only=syntax_only) == code


def test_the_default_thresholds_fit_their_units():
    assert [*threshold_warnings(default_thresholds(), {})] == []


@pytest.mark.parametrize(
    ("matchers", "expected"),
    [
        ("cause=patroni", "there is no cause patroni; write cluster=patroni."),
        ("member=pg9", 'no known member satisfies member="pg9"; pg1 may be meant.'),
        ("member=10.0.0.1:2379", "write a name, such as m1."),
        ("cluster=patroni, member=m1", "no known cluster satisfies all of"),
    ],
)
def test_a_silence_is_compared_with_the_members(matchers, expected):
    clusters = [KnownCluster("patroni", {}, ("pg1",)), KnownCluster("prod", {}, ("m1",))]

    (warning,) = matcher_warnings(parse_matchers([matchers]), clusters)

    assert expected in warning
