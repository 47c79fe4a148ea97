"""Silences that recur: in the router, after a restart, and in a pair."""

import asyncio
from datetime import UTC, datetime

import msgspec
import pytest
from tests.agent.sinks.fakes import AT, incident, opened
from tests.agent.sinks.pair.test_pairing import paired
from tests.agent.sinks.simulation import simulated
from tests.agent.sinks.test_routing import SLOW, agent, kinds, make, silence

from etcdscope.agent.sinks.matchers import parse_matchers
from etcdscope.agent.sinks.pair.status import PairCursor
from etcdscope.agent.sinks.silences import NO_END, Silence, SilenceWindows
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.records import replace

HOUR, WEEK = 3600.0, 7 * 86_400.0
# AT is Sunday, 07:49 in Berlin.
OPENS = datetime(2026, 11, 22, 21, tzinfo=UTC).timestamp()
SUNDAY_NIGHT = {"recurrence": SilenceWindows("Sun 22:00-06:00", "Europe/Berlin"), "ends_at": NO_END}
ALWAYS = Silence(
    id="s",
    matchers=parse_matchers(["cluster=prod"]),
    starts_at=0.0,
    ends_at=NO_END,
    comment="work",
    recurrence=SilenceWindows("day", "Asia/Tokyo"),
)


@pytest.mark.parametrize("weeks", [0, 1, 52])
def test_an_incident_in_a_window_is_sent_when_the_window_closes(weeks):
    outbox = make()
    silence(outbox, **SUNDAY_NIGHT)
    outbox.queue.clock.advance(OPENS + weeks * WEEK - AT)

    outbox.put([opened(SLOW)])

    assert kinds(outbox, after=8 * HOUR - 1) == ""
    assert kinds(outbox, after=1) == "opened"


def test_an_incident_outside_the_windows_is_sent_at_once():
    outbox = make()
    silence(outbox, **SUNDAY_NIGHT)

    outbox.put([opened(SLOW)])

    assert kinds(outbox) == "opened"


def test_start_and_end_limit_the_windows():
    one = replace(
        ALWAYS, **SUNDAY_NIGHT | {"starts_at": OPENS + HOUR, "ends_at": OPENS + 1.5 * WEEK}
    )
    times = OPENS, OPENS + HOUR, OPENS + 9 * HOUR, OPENS + WEEK, OPENS + WEEK + 9 * HOUR

    assert [*map(one.state, times)] == ["pending", "active", "pending", "active", "expired"]
    with pytest.raises(SettingsError, match="before its first window"):
        silence(make(), **SUNDAY_NIGHT | {"ends_at": AT + HOUR})


async def test_it_survives_a_restart_and_so_does_its_end(tmp_path):
    async with agent(tmp_path) as outbox:
        silence(outbox)
        silence(outbox, **SUNDAY_NIGHT)  # replaces the first one
    async with agent(tmp_path) as outbox:
        (saved,) = outbox.router.silences.all()
        outbox.router.silences.expire("s")
    async with agent(tmp_path) as outbox:
        outbox.queue.clock.advance(OPENS - AT)
        outbox.put([opened(incident(2))])

        assert saved.span(AT) == (OPENS, OPENS + 8 * HOUR)
        assert kinds(outbox) == "opened"


async def test_a_saved_silence_in_an_unknown_zone_does_not_stop_the_agent(tmp_path, caplog):
    async with agent(tmp_path) as outbox:
        lost = replace(ALWAYS, recurrence=SilenceWindows("day", "Mars/Olympus"))
        outbox.queue.save_record("silence", "s", lost)
    async with agent(tmp_path) as outbox:
        assert outbox.router.silences.all() == []

    assert "the saved silence s is ignored: The timezone Mars/Olympus" in caplog.text


@simulated
async def test_the_partner_copies_it_and_can_end_it():
    async with paired() as pair:
        pair.silences("a").add(ALWAYS)
        await asyncio.sleep(6)
        await pair.sees("ab", opened)
        assert pair.thread == []

        pair.silences("b").expire("s")
        await asyncio.sleep(20)
        assert not pair.silences("a").active()
        assert pair.chat.reported == ["opened prod"]


@simulated
async def test_the_partner_does_not_see_a_configured_one():
    async with paired() as pair:
        pair.silences("a").add(ALWAYS)
        pair.silences("a").configured = (replace(ALWAYS, id="config:night"),)
        status = msgspec.to_builtins(pair.outboxes["a"].pairing.status(PairCursor()))

    assert [one["id"] for one in status["silences"]] == ["s"]


@pytest.mark.parametrize(
    "changes", [{"recurrence": SilenceWindows("often", "UTC")}, {"starts_at": 1e30}]
)
def test_an_invalid_one_of_the_partner_is_ignored(changes):
    silences = make().router.silences

    silences.merge([replace(ALWAYS, **changes)])

    assert silences.all() == []
