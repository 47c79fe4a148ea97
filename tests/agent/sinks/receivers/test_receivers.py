"""What must hold of every receiver, whichever there are."""

from collections import Counter
from dataclasses import fields
from pathlib import Path

import pytest
from tests.agent.sinks.fakes import FakeClock

from etcdscope.agent.sinks.http import checked_secret
from etcdscope.agent.sinks.receivers import ReceiverOptions, receivers
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerOptions
from etcdscope.agent.sinks.receivers.webhook import WebhookOptions, WebhookSink
from etcdscope.cli.commands.serve import Agent
from etcdscope.clients.etcd.errors import SettingsError

MANUAL = Path(__file__).parents[4] / "docs" / "receivers.md"


@pytest.mark.parametrize("kind", receivers(), ids=lambda kind: str(kind.__name__))
def test_only_configured_receivers_have_queues_and_every_option_has_help(
    kind: type[ReceiverOptions],
) -> None:
    assert not [*kind().queues(FakeClock())]
    first, *_ = options = fields(kind)  # type: ignore[arg-type]  # they are dataclasses
    assert all(one.metadata["help"].endswith(".") for one in options)
    assert f"`--{first.name.replace('_', '-')} " in MANUAL.read_text()


def test_no_option_is_declared_twice() -> None:
    names = Counter(one.name for kind in (Agent, *receivers()) for one in fields(kind))  # type: ignore[arg-type]

    assert [name for name, often in names.items() if often > 1] == []


def test_webhooks_on_one_host_have_different_names() -> None:
    options = WebhookOptions(webhook=("http://hook/a", "http://hook/b"))

    assert [queue.sink.name for queue in options.queues(FakeClock())] == [
        "webhook http://hook",
        "webhook http://hook (2)",
    ]


def test_the_signing_secret_comes_from_a_file_or_a_variable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "secret").write_text("of a file\n")
    url = ("http://hook/x",)

    def secrets(options: WebhookOptions) -> list[str]:
        sinks = [queue.sink for queue in options.queues(FakeClock())]
        return [sink.settings.secret.read() for sink in sinks if isinstance(sink, WebhookSink)]

    assert secrets(WebhookOptions(webhook=url)) == [""]
    monkeypatch.setenv("ETCDSCOPE_WEBHOOK_SECRET", "of a variable")
    assert secrets(WebhookOptions(webhook=url)) == ["of a variable"]
    signed = WebhookOptions(webhook=url, webhook_secret_file=tmp_path / "secret")
    assert secrets(signed) == ["of a file"]
    missing = WebhookOptions(webhook=url, webhook_secret_file=tmp_path / "nowhere")
    with pytest.raises(SettingsError, match="nowhere: there is no such file"):
        secrets(missing)


def test_alertmanagers_on_one_host_have_different_names():
    options = AlertmanagerOptions(alertmanager=("http://am/a", "http://am/b"))

    names = [queue.sink.name for queue in options.queues(FakeClock())]
    assert names == ["alertmanager http://am", "alertmanager http://am (2)"]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_secret_saved_on_windows_is_the_same_secret(tmp_path, encoding):
    (tmp_path / "token").write_bytes("s3cret\r\n".encode(encoding))

    assert checked_secret("--token-file", tmp_path / "token").read() == "s3cret"
