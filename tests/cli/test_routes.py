import json
import re

import pytest
from scripts.configuration_page import PAGE
from tests.agent.sinks.services import ROUTING_KEY

from etcdscope.cli.commands.config_routes import routes
from etcdscope.inputs.errors import SettingsError

MANUAL = PAGE.with_name("routing.md").read_text()


@pytest.fixture
def example(tmp_path):
    """The configuration in the manual."""
    for name in ("slack", "teams-db"):
        (tmp_path / name).write_text("http://127.0.0.1:1")
    (tmp_path / "pagerduty").write_text(ROUTING_KEY)
    text = re.search(r"```toml\n(.*?)```", MANUAL, re.DOTALL)[1]
    (path := tmp_path / "etcdscope.toml").write_text(text.replace("/etc/etcdscope", str(tmp_path)))
    return path


def test_the_manual_shows_the_real_output(example, capsys):
    assert routes(example, "cluster=prod-eu", "severity=critical") == 0
    assert f"severity=critical\n{capsys.readouterr().out}```" in MANUAL


def test_what_the_labels_leave_open_becomes_a_condition(example, capsys):
    with example.open("a") as file:
        file.write("[receivers.x]\n")
        file.write("matchers = 'member=m1, cause=disk-full'\nslack = 'http://127.0.0.1:1'")

    assert routes(example, "cluster=prod-eu", "member=m1", json=True) == 0

    found = json.loads(capsys.readouterr().out)["routes"]
    assert {r["receiver"]: (r["severities"], r["causes"]) for r in found if r["notified"]} == {
        "slack": (["warning", "critical"], []),
        "pager: pagerduty": (["critical"], []),
        "x: slack": (["warning", "critical"], ["disk-full"]),
    }


@pytest.mark.parametrize(
    ("condition", "severity", "accepted"),
    [
        ("matchers = 'cluster=prod-eu, member=m3'", "warning", True),
        ("matchers = 'member=m1'", "warning", False),
        ("until = 2020-01-01", "warning", False),
        ("", "critical", False),
    ],
)
def test_nobody_is_notified_of_what_is_accepted(example, capsys, condition, severity, accepted):
    with example.open("a") as file:
        file.write(f"[accept.member-down]\nreason = 'in repair'\n{condition}")

    code = routes(example, "cluster=prod-eu,cause=member-down,member=m3", f"severity={severity}")

    assert code == (1 if accepted else 0)
    assert ("accepted: in repair" in capsys.readouterr().err) == accepted


def test_it_fails_if_nobody_would_be_notified(example, capsys):
    assert routes(example, "cluster=patorni", "severity=info") == 1
    assert "patroni may be meant" in capsys.readouterr().err


@pytest.mark.parametrize("labels", ["severity=critical", "cluster=~a", "cluster=a,cluster=b"])
def test_the_labels_must_describe_one_incident(example, labels):
    with pytest.raises(SettingsError, match=r"name one|one value"):
        routes(example, labels)
