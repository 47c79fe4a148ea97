"""The setting `notify-after`, and which receivers it applies to."""

import pytest
from tests.agent.sinks.fakes import FakeClock

from etcdscope.agent.sinks.named import NamedReceiver, queues_of
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerOptions
from etcdscope.agent.sinks.receivers.notify_after import NotifyAfterOptions
from etcdscope.agent.sinks.receivers.slack import SlackOptions
from etcdscope.agent.sinks.receivers.webhook import WebhookOptions
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.episode import Waits

URL = ("http://127.0.0.1:9",)
KINDS = (
    SlackOptions(slack=URL),
    AlertmanagerOptions(alertmanager=URL),
    WebhookOptions(webhook=URL),
)


@pytest.mark.parametrize(
    ("value", "warning", "critical"),
    [
        (0, 0, 0),
        ("2m", 120, 120),
        ("warning=5m", 300, 10),
        ("warning=5s", 5, 5),
        ("critical=2m", 120, 120),
        ("critical = 0, warning = 20m", 1200, 0),
    ],
)
def test_the_waits_are_one_duration_or_one_for_each_severity(value, warning, critical):
    assert NotifyAfterOptions(notify_after=value).waits() == Waits(warning, critical)


@pytest.mark.parametrize(
    "value", [30, "-1s", "info=1m", "warning=", "warning=1m,warning=2m", "warning=1s,critical=1m"]
)
def test_a_wrong_value_is_refused(value):
    with pytest.raises(SettingsError, match="--notify-after"):
        NotifyAfterOptions(notify_after=value).queues(FakeClock())


@pytest.mark.parametrize(
    ("agent", "named", "expected"),
    [
        (None, None, [60, 60, 0, 60, 60, 0]),
        ("5s", None, [5, 5, 5, 5, 5, 0]),
        (0, "7s", [0, 0, 0, 7, 7, 7]),
        ("5s", 0, [5, 5, 5, 0, 0, 0]),
    ],
)
def test_a_webhook_waits_only_if_its_own_table_says_so(agent, named, expected):
    team = NamedReceiver("team", (), (*KINDS, NotifyAfterOptions(notify_after=named)))

    queues = queues_of([*KINDS, NotifyAfterOptions(notify_after=agent), team], FakeClock())

    assert [queue.waits.warning for queue in queues] == expected
