"""What a chat shows: nothing destructive, and no more than the service accepts."""

import json
import re

import pytest
from tests.agent.sinks.fakes import FakeClock, incident, opened, receiving
from tests.agent.sinks.receivers.test_on_call import HUGE, deliver, to_apprise, to_teams
from tests.agent.sinks.simulation import NAMES
from tests.agent.sinks.test_paging import CHATS

from etcdscope.agent.sinks.chat_text import fitting_lines
from etcdscope.agent.sinks.notification import Summary
from etcdscope.agent.sinks.wording import brief_details
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.core.runbooks.incidents import fit_to
from etcdscope.model.records import replace

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")

DESTROYS = re.compile(r"force-new-cluster|member remove|snapshot restore|\b(rm|mv|del|compact) ")


def chat_lines(cause):
    (detector,) = (one for one in DETECTORS if one.id == cause)
    runbook = fit_to(State(()).window, detector.runbook, {})
    return brief_details(opened(incident(cause=cause, runbook=runbook)), "$ {}")


def burst(names):
    return [replace(opened(incident(cluster_name=one)), cluster_name=one) for one in names]


def test_no_cause_puts_a_destructive_command_into_a_chat():
    commands = [line for one in DETECTORS for line in chat_lines(one.id) if line.startswith("$")]

    assert len(commands) > 50
    assert [*filter(DESTROYS.search, commands)] == []


@pytest.mark.parametrize(
    ("cause", "command"),
    [("quorum-lost", "systemctl start etcd"), ("wal-corrupt", "etcdscope explain wal-corrupt")],
)
def test_a_chat_has_the_first_step_unless_it_begins_a_destructive_procedure(cause, command):
    (shown,) = (line for line in chat_lines(cause) if line.startswith("$"))

    assert shown.startswith(f"$ {command}")


@pytest.mark.parametrize("options", [*CHATS, to_teams, to_apprise])
async def test_every_chat_names_all_sixty_clusters_in_two_messages(options):
    async with receiving() as there:
        await deliver(options(there.url), burst(NAMES))

    first, summary = (f"{one.body} {one.headers}" for one in there.requests)
    assert [name for name in NAMES if name not in first + summary] == []
    assert "https://example.com/etcd/#/incidents" in summary


def test_a_summary_that_is_too_long_counts_the_clusters_that_it_leaves_out():
    summary = Summary(tuple(burst(f"cluster-{number:03}" for number in range(1000))))

    lines = fitting_lines(summary, lambda lines: len("\n".join(lines)) <= 2000)

    assert (lines[-5], lines[-1]) == ("• and 900 more", "etcdctl move-leader a1")


@pytest.mark.parametrize("message", [HUGE[0], Summary(tuple(burst(n * 9 for n in NAMES)))])
async def test_a_message_to_discord_stays_within_its_limit(message, monkeypatch):
    async with receiving(usual=204) as there:
        monkeypatch.setattr("apprise.plugins.discord.NotifyDiscord.notify_url", there.url)
        (queue,) = to_apprise(f"discord://{'1' * 24}/{'t' * 64}").queues(FakeClock())
        assert queue.sink._service[0].notify_url == there.url  # never the real one
        await queue.sink.deliver([message])

    (request,) = there.requests
    content = json.loads(request.body)["content"]
    assert (len(content) <= 2000, "wal-fsync-slow" in content) == (True, True)
