"""What a newer etcd makes of the settings in a configuration file."""

from typing import Any

import pytest
from tests.tools.upgrade.checks.facts import READY, started
from tests.tools.upgrade.checks.test_judge import ON_36, judged
from tests.tools.upgrade.checks.test_remedies import CORRUPT_CHECK, ON_34, advice

from etcdscope.model.incident import Level
from etcdscope.model.records import replace
from etcdscope.tools.upgrade.checks.judge import evaluate_upgrade
from etcdscope.tools.upgrade.command import with_deployment

FILE = {"config-file": "/etc/etcd.yaml"}
SAMPLE = {"enable-v2": "false", "proxy": "off", "proxy-dial-timeout": "1000", "discovery": ""}


@pytest.mark.parametrize(
    ("cluster", "settings", "expected"),
    [
        pytest.param({}, None, {"settings-unread": Level.UNKNOWN}, id="not read"),
        pytest.param({}, SAMPLE, {}, id="what is off may go"),
        pytest.param({}, {"enable-v2": "true"}, {"v2-enabled": Level.CRITICAL}, id="v2"),
        pytest.param(ON_34, {"logger": "capnslog"}, {"settings-refused": Level.CRITICAL}, id="log"),
    ],
)
def test_a_setting_is_judged_as_etcd_reads_the_file(
    cluster: dict[str, Any], settings: dict[str, str] | None, expected: dict[str, Level]
) -> None:
    checks = judged(**cluster, options=started(FILE, settings=settings)).checks

    assert {
        one.id: one.level for one in checks if one.id.startswith(("settings", "v2-e"))
    } == expected


def test_the_successor_is_written_as_a_key_of_the_file() -> None:
    options = started(FILE, settings={CORRUPT_CHECK: "true"})

    assert "`feature-gates: InitialCorruptCheck=true`" in advice(**ON_36, options=options)


def test_variables_do_not_count_beside_a_file() -> None:
    options = started(FILE, settings={}, variables={"v2-deprecation": "not-yet"})

    assert judged(options=options).level is Level.OK


def test_what_k3s_writes_itself_is_left_to_k3s() -> None:
    options = started({}, program="/usr/bin/k3s", settings={CORRUPT_CHECK: "true"})
    changes: dict[str, Any] = {**ON_36, "options": options}
    report = evaluate_upgrade(with_deployment(replace(READY, **changes), "k3s"))

    assert [one.id for one in report.checks if one.id.startswith("settings")] == []
