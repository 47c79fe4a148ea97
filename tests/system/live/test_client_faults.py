"""Real clients fail while etcdscope's own read succeeds. The judge is the clients' own log."""

import asyncio
import re
import time
from contextlib import asynccontextmanager, suppress

import pytest
from bench.impact.agent import command, serving, until
from bench.impact.trial import WARM_S, stand_of
from tests.clients.etcd.servers import free_ports
from tests.versions import SERIES

from etcdscope_lab.access import flags_of
from etcdscope_lab.applications.credentials import TokensForgotten
from etcdscope_lab.applications.harmless import ComparesFail, EventsExpire
from etcdscope_lab.applications.requests import RevisionUnknown, ValuesTooLarge
from etcdscope_lab.cluster import Lab, LabError, LabSpec
from etcdscope_lab.faults.applications import APPLICATIONS

pytestmark = [pytest.mark.live, pytest.mark.etcd, pytest.mark.timeout(900)]

# A warning is sent after a minute, and a quiet cluster needs some scrapes to show its failures.
MESSAGE_WITHIN_S = 150
RESOLVED_WITHIN_S = 180
QUIET_S = 100
# How a message may name the requests of each kind in the log.
WORDS = {
    "read": r"reads?",
    "write": r"writes?|transactions?|changes",
    "login": r"log ?ins?",
    "watch": r"watch(?:es)?",
    "grant": r"grants?|leases?",
}
FAILURE = r"fail|refus|reject|cancel|denie|cannot"
STATED_SHARE = re.compile(
    r"(\d+) % of the (read|write|login)s(?: have failed for (?:(\d+) min ?)?(?:(\d+) s)?)?"
)
# The gateway needs much CPU for large values.
RATES = {ValuesTooLarge: 0.5}
CASES = [
    *(pytest.param(kind, RATES.get(kind, 2.0), id=kind.name) for kind in APPLICATIONS),
    pytest.param(TokensForgotten, 0.2, id="tokens-forgotten-quietly"),
]


@asynccontextmanager
async def watched(kind, rate, folder):
    """Yield an application that works, and an agent that has seen it work."""
    spec = LabSpec(3, SERIES, "loopback", auth=kind.needs_auth, extra_flags=kind.needs_flags)
    async with (
        Lab.start(spec) as lab,
        kind.running(lab, rate) as application,
        serving(folder, flags_of(lab)) as agent,
    ):
        await asyncio.sleep(WARM_S)
        assert [one for one in application.log if one.error] == []
        yield application, agent


def failed_share(application, kinds, since, until_=float("inf")):
    """Return None if there was no such request."""
    results = [one for one in application.log if one.kind in kinds and since <= one.at <= until_]
    return sum(bool(one.error) for one in results) / len(results) if results else None


def statements(message):
    """Return the clauses of a message, without its advice."""
    text = re.split(r"^(?:First step|What to do|Next step)", str(message), flags=re.MULTILINE)[0]
    return re.split(r"[.;:,]\s|\n| but | while ", text.lower())


def kinds_said_to_fail(message):
    clauses = [one for one in statements(message) if re.search(FAILURE, one)]
    names = WORDS | {"any": "requests?|clients?"}
    return {k for k, words in names.items() for one in clauses if re.search(rf"\b({words})\b", one)}


def assert_confirmed(message, application, since):
    """The message names requests that have failed, and none that have all succeeded."""
    assert failed_share(application, application.failing, since, message.at) > 0.9
    named = kinds_said_to_fail(message)
    assert named & {"any", *application.failing}, f"it names no failing request:\n{message}"
    for kind in named & {"read", "write", "watch"}:
        share = failed_share(application, {kind}, since, message.at)
        assert share != 0, f"every {kind} has succeeded:\n{message}"
    for percent, kind, minutes, seconds in STATED_SHARE.findall(str(message)):
        stated_seconds = 60 * int(minutes or 0) + int(seconds or 0)
        began = message.at - stated_seconds if stated_seconds else since
        share = failed_share(application, {kind}, began, message.at) or 0
        assert abs(int(percent) / 100 - share) <= 0.25, f"{share:.0%} have failed:\n{message}"
    harmless = r"(clients|requests|users) are (not affected|served)"
    assert not re.search(harmless, str(message), re.IGNORECASE), str(message)


@pytest.mark.parametrize(("kind", "rate"), CASES)
async def test_failing_clients_get_a_true_message_and_no_healthy_check(kind, rate, tmp_path):
    async with watched(kind, rate, tmp_path) as (application, agent):
        assert agent.chat == []
        await application.spoil()
        since = time.time()

        await until(lambda: agent.chat, MESSAGE_WITHIN_S)
        _, checked = await command("check", *flags_of(application.lab))
        assert failed_share(application, kind.failing, since) > 0.9, "the fault has no effect"
        await application.lab.call("kv/range", key="AA==")  # a plain read succeeds
        assert agent.chat, f"no message in {MESSAGE_WITHIN_S} s, and `check` says:\n{checked}"
        assert not [one for one in agent.chat if one.resolved], "resolved during the fault"
        assert_confirmed(agent.chat[0], application, since)
        assert "Healthy" not in checked, checked

        await application.repair()
        repaired = time.time()
        assert agent.incidents, "the webhook has got no incident"
        assert await until(agent.has_resolved_all, RESOLVED_WITHIN_S), agent.incidents
        assert not failed_share(application, kind.failing, repaired + 1)


async def test_a_pair_reports_that_the_reads_of_the_only_client_fail(tmp_path):
    """Each agent reads more often than the client does."""
    ports = free_ports(2)

    def agent(lab, port, partner):
        (folder := tmp_path / str(port)).mkdir()
        return serving(folder, (*flags_of(lab), f"--partner=http://127.0.0.1:{partner}"), port)

    async with (
        Lab.start(LabSpec(3, SERIES, "loopback")) as lab,
        RevisionUnknown.running(lab, 2.0) as application,
        agent(lab, *ports) as first,
        agent(lab, *reversed(ports)) as second,
    ):
        await asyncio.sleep(WARM_S)
        assert first.chat + second.chat == []
        await application.spoil()
        since = time.time()

        assert await until(lambda: first.chat + second.chat, MESSAGE_WITHIN_S)
        message = (first.chat + second.chat)[0]
        assert "critical" in message.title
        assert_confirmed(message, application, since)


async def test_our_own_timed_out_reads_on_a_slow_follower_are_no_failing_clients(tmp_path):
    """The follower's writes succeed after more than the second that the agent's reads wait."""

    async def write(lab, member):
        with suppress(LabError):
            await lab.call("kv/put", member=member.name, key="YQ==")
            return True
        return False

    async with (
        Lab.start(LabSpec(3, SERIES, "loopback")) as lab,
        serving(tmp_path, flags_of(lab)) as agent,
    ):
        await asyncio.sleep(WARM_S)
        await lab.fault("slow-disk", "follower")
        writes, deadline = [], time.time() + MESSAGE_WITHIN_S
        while not agent.chat and time.time() < deadline:
            writes += (asyncio.create_task(write(lab, member)) for member in lab.members)
            await asyncio.sleep(0.4)

        assert all(await asyncio.gather(*writes))
        (message,) = map(str, agent.chat)
        assert "warning" in message
        assert not re.search(r"reads (have )?fail|served no request", message), message


async def assert_quiet(agent, flags):
    """Check once while the activity is fresh, and again after a warning would have been sent."""
    for _ in range(2):
        await asyncio.sleep(QUIET_S / 4)
        code, checked = await command("check", *flags)
        assert (code, "Healthy" in checked) == (0, True), checked
        await asyncio.sleep(QUIET_S / 4)
    assert [str(message) for message in agent.chat] == []


async def test_expiring_events_send_nothing(tmp_path):
    async with watched(EventsExpire, 2.0, tmp_path) as (application, agent):

        async def keys():
            everything = {"key": "AA==", "range_end": "AA==", "count_only": True}
            return int((await application.lab.call("kv/range", **everything))["count"])

        await application.spoil()
        most = await keys()
        await assert_quiet(agent, flags_of(application.lab))

        assert await keys() < most / 2
        assert [one for one in application.log if one.error] == []


async def test_failing_compare_and_swap_transactions_send_nothing(tmp_path):
    async with watched(ComparesFail, 2.0, tmp_path) as (application, agent):
        await application.spoil()
        await assert_quiet(agent, flags_of(application.lab))

        assert application.lost > QUIET_S
        assert [one for one in application.log if one.error] == []


async def test_a_rolling_restart_of_the_control_plane_sends_nothing(tmp_path):
    async with stand_of(3) as stand, serving(tmp_path, await stand.agent_flags()) as agent:
        await asyncio.sleep(WARM_S)
        await stand.plane.rolling_restart()

        exits = stand.plane.exits
        assert sum(one.planned for one in exits) >= 3, exits
        print(*exits, sep="\n")  # noqa: T201  # pytest shows it beside a failure
        await assert_quiet(agent, await stand.agent_flags())
