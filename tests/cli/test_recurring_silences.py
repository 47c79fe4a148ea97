"""Recurring silences in the configuration file, and in `silence add`."""

import signal

import pytest
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import run
from tests.system.e2e.test_on_call import answers

from etcdscope.cli.commands.silence import add
from etcdscope.cli.configuration.file import parse
from etcdscope.inputs.errors import SettingsError

CLUSTER = "[clusters.prod]\nendpoints = '127.0.0.1:1'\n"
NIGHT = """[silences.night]
matchers = "cluster=prod"
every = "Sun 22:00-06:00"
timezone = "Europe/Berlin"
"""


@pytest.mark.parametrize(
    ("old", "new", "complaint"),
    [
        ("-06:00", "", "line 3: in silences.night.every: .* a start and an end"),
        ('every = "Sun 22:00-06:00"', "", "line 1: in silences.night.every: say when"),
        ("Europe/", "", "line 4: in silences.night.timezone: .* write Europe/Berlin"),
        ('timezone = "Europe/Berlin"', "", "needs a timezone"),
        ("timezone", "time-zone", "timezone may be meant"),
        ('matchers = "cluster=prod"', "", "must require a value"),
    ],
)
def test_a_mistake_in_the_file_is_named_with_its_line(tmp_path, old, new, complaint):
    (path := tmp_path / "etcdscope.toml").write_text(NIGHT.replace(old, new))

    with pytest.raises(SettingsError, match=complaint):
        parse(path)


@pytest.mark.parametrize(
    ("flags", "complaint"),
    [
        ({"every": "Sun 22:00-06:00"}, "--every needs --timezone"),
        ({"every": "Sun 22:00", "timezone": "UTC"}, "a start and an end"),
        ({"timezone": "UTC"}, "give --every as well"),
        ({"start": "Sun 22:00"}, "use --every"),
    ],
)
def test_a_mistake_in_the_flags_is_explained(flags, complaint):
    with pytest.raises(SettingsError, match=complaint):
        add("cluster=prod", comment="work", **flags)


@pytest.mark.system
async def test_an_agent_keeps_those_of_the_command_and_follows_the_file(tmp_path):
    (config := tmp_path / "etcdscope.toml").write_text(CLUSTER + NIGHT)
    flags = "--config", config, "--data-dir", tmp_path / "data"
    weekend = "--every", "Sat,Sun", "--timezone", "asia/tokyo", "-c", "weekend"
    async with configured(*flags) as served:
        added = await run("silence", "add", "cluster=prod", *weekend, "--agent", served.url)
        refused = await run("silence", "expire", "config:night", "--agent", served.url)
    async with configured(*flags) as served:
        listed = await run("silence", "list", "--agent", served.url)
        config.write_text(CLUSTER)
        served.run.process.send_signal(signal.SIGHUP)
        await answers(served, "/silences", lambda body: len(body["silences"]) == 1)
        (left,) = (await served.ask("/silences"))["silences"]

    assert "Remove [silences.night] there" in refused.err
    assert "every Sun 22:00-06:00 (Europe/Berlin)" in listed.out
    assert "every Sat,Sun (Asia/Tokyo)" in listed.out
    assert (left["id"], left["recurrence"]["until"]) == (added.out.strip(), None)
