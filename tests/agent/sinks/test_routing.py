"""Who gets the start and the end of an incident: matchers, silences, reloads and restarts."""

from contextlib import asynccontextmanager

import pytest
from tests.agent.sinks.fakes import AT, FakeClock, FakeSink, changed, closed, incident, opened
from tests.agent.sinks.test_outbox import running
from tests.deadline import until

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.matchers import parse_matchers
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.routing import GROUP_WAIT_SECONDS, SETTLE_SECONDS
from etcdscope.agent.sinks.silences import Silence
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.finding import Evidence, Severity
from etcdscope.model.incident import Event, EventKind, Level, Verdict
from etcdscope.model.protocols import DeliveryError
from etcdscope.model.records import replace

SLOW = incident()
WORSE = incident(severity=Severity.CRITICAL, cause="disk-hung")


def receiver(matchers="", name="chat", to="", **sink):
    return ReceiverQueue(
        FakeSink(name, **sink),
        pages=True,
        matchers=parse_matchers([matchers]),
        destination=to or name,
    )


def make(*receivers, path=None):
    outbox = Outbox(receivers or [receiver(hangs=True)], FakeClock(), path)
    outbox.describe(ClusterLabels("prod", {"team": "db"}, alone=True))
    return outbox


def queued(outbox, name="chat", after=0.0):
    outbox.queue.clock.advance(after)
    outbox.router.catch_up()
    return [receiver().decode(entry.body) for entry in outbox.queue[name].entries]


def kinds(outbox, name="chat", after=0.0):
    return " ".join(message.kind for message in queued(outbox, name, after))


def silence(outbox, matchers="cluster=prod", **changes):
    one = Silence(
        id="s", matchers=parse_matchers([matchers]), starts_at=AT, ends_at=AT + 600, comment="work"
    )
    outbox.router.silences.add(replace(one, **changes))


def test_a_renamed_cluster_keeps_its_thread_and_its_receipts():
    outbox = make()
    outbox.put([replace(opened(SLOW), cluster_name="prod")])
    outbox.receipts.delivered("chat", outbox.queue["chat"].entries, in_summary=False)

    outbox.describe(ClusterLabels("eu", former_names=("prod",)))
    outbox.put(replace(one, cluster_name="eu") for one in (changed(WORSE), closed(SLOW)))

    assert kinds(outbox) == "opened changed closed"
    assert len({message.thread.key for message in queued(outbox)}) == 1
    assert outbox.receipts.of_incident("eu", SLOW.id)["chat"].notified_at == AT


@pytest.mark.parametrize(
    ("matchers", "expected"),
    [
        ("cluster=prod, cluster_id=c1, team=db, member=m1", "opened changed changed closed"),
        ("severity=critical", "opened changed closed"),
        ("alertname=wal-fsync-slow", "opened changed changed closed"),
        ("team=web", ""),
    ],
)
def test_a_receiver_gets_everything_from_the_first_match_on(matchers, expected):
    outbox = make(receiver(matchers))

    outbox.put([opened(SLOW), changed(WORSE), changed(SLOW), closed(SLOW)])

    assert kinds(outbox) == expected
    assert len({message.thread.key for message in queued(outbox)}) == bool(expected)


def test_two_agents_use_one_key_for_a_fault_and_another_for_the_next_member():
    first, second = make(), make()

    first.put([opened(SLOW), opened(incident(2))])
    second.put([opened(replace(SLOW, id="later", opened_at=AT + 1), AT + 1)])

    one, other = queued(first)
    assert queued(second)[0].thread.key == one.thread.key != other.thread.key


def test_two_open_incidents_never_share_a_key():
    outbox = make()

    outbox.put([opened(SLOW), changed(WORSE), opened(replace(SLOW, id="again"))])

    assert len({message.thread.key for message in queued(outbox)}) == 2


def test_a_silenced_incident_is_sent_as_it_is_when_the_silence_ends():
    outbox = make()
    silence(outbox)

    outbox.put([opened(SLOW), opened(incident(2)), closed(incident(2))])
    outbox.evaluated([replace(SLOW, summary="slower still")])

    assert kinds(outbox, after=599) == ""
    (start,) = queued(outbox, after=1)
    assert (start.kind, start.about.summary) == ("opened", "slower still")


def test_the_shortest_silence_releases_its_incident():
    outbox = make()
    assert kinds(outbox) == ""

    silence(outbox)
    outbox.put([opened(SLOW)])
    outbox.router.silences.expire("s")

    assert kinds(outbox) == "opened"


@pytest.mark.parametrize(
    ("last", "expected"), [(closed, "opened closed"), (changed, "opened changed")]
)
def test_a_later_silence_holds_back_changes_but_not_the_end(last, expected):
    outbox = make()
    silence(outbox, starts_at=AT + 10)
    outbox.put([opened(SLOW)])
    assert kinds(outbox, after=10) == "opened"

    outbox.put([changed(WORSE), last(WORSE)])

    assert kinds(outbox, after=0 if last is closed else 600) == expected


@pytest.mark.parametrize(
    ("matchers", "cause", "effect", "sent"),
    [
        ("cluster=prod", "quorum-lost", "", True),
        ("cluster=prod", "alarm-corrupt", "", True),
        ("cause=~quorum-.*", "quorum-lost", "", True),
        ("cause=member-down", "member-down", "quorum-lost", True),
        ("cluster=prod, cause!=quorum-lost", "member-down", "quorum-lost", True),
        ("cause=~.+|quorum-lost", "data-diverged", "", True),
        ("cause=~.+|quorum-lost", "member-down", "quorum-lost", False),
        ("cause=quorum-lost", "quorum-lost", "", False),
    ],
)
def test_a_lost_quorum_or_corruption_passes_unless_it_is_named(matchers, cause, effect, sent):
    outbox = make()
    silence(outbox, matchers)

    outbox.put([opened(incident(cause=cause, effects=(effect,)))])

    assert bool(queued(outbox)) is sent


def test_a_silenced_incident_passes_once_the_verdict_has_no_quorum():
    outbox = make()
    silence(outbox)
    outbox.put([opened(WORSE), opened(incident(2))])
    assert kinds(outbox) == ""

    outbox.put([Event(EventKind.VERDICT, AT, "c1", verdict=Verdict(Level.CRITICAL, "", margin=-1))])

    assert [message.about.cause for message in queued(outbox)] == ["disk-hung"]


def test_a_full_store_drops_an_expired_silence_but_no_active_one(monkeypatch):
    monkeypatch.setattr("etcdscope.agent.sinks.silences.MAX_SILENCES", 1)
    outbox = make()
    silence(outbox)

    with pytest.raises(SettingsError, match="1 silences already"):
        silence(outbox, id="next")
    outbox.router.silences.expire("s")
    silence(outbox, id="next")

    assert [one.id for one in outbox.router.silences.all()] == ["next"]


def test_clusters_that_are_unobserved_for_one_reason_are_one_notification_for_each_receiver():
    outbox = make(receiver(), receiver("cluster=c", "team-c"))
    blind = incident(
        cause="cluster-unobserved", summary="blind", evidence=(Evidence("reason", "TLS"),)
    )
    for name in "abc":
        outbox.describe(ClusterLabels(name))
        outbox.put([replace(opened(blind), cluster_name=name)])

    (start,) = queued(outbox, after=GROUP_WAIT_SECONDS)
    for name in "ab":
        outbox.put([replace(closed(blind), cluster_name=name)])
        assert kinds(outbox, after=2) == "opened closed"

    assert start.about.summary == "blind (3 clusters in all, also b, c)"
    assert kinds(outbox, after=SETTLE_SECONDS) == "opened closed opened", "c is still unobserved"
    assert kinds(outbox, "team-c") == "opened"


@asynccontextmanager
async def agent(folder, *receivers, still_open=()):
    outbox = make(*receivers, path=folder / "queue.db")
    outbox.resume(still_open)
    async with running(outbox):
        yield outbox
        await outbox.queue.saved()


async def test_keys_and_silences_survive_a_restart(tmp_path):
    async with agent(tmp_path) as outbox:
        outbox.put([opened(SLOW), changed(WORSE)])
        silence(outbox)
        outbox.put([opened(incident(2))])

    async with agent(tmp_path, still_open=[WORSE, incident(2)]) as outbox:
        outbox.put([closed(WORSE)])
        start, _, end = queued(outbox, after=599)
        assert start.thread == end.thread
        assert kinds(outbox, after=1) == "opened changed closed opened"


async def test_an_incident_that_nothing_continues_after_a_restart_is_ended(tmp_path):
    async with agent(tmp_path) as outbox:
        outbox.put([opened(SLOW)])

    async with agent(tmp_path) as outbox:
        assert kinds(outbox) == "opened closed"


async def test_an_incident_that_a_crash_kept_from_the_queue_is_sent_if_it_lasts(tmp_path):
    async with agent(tmp_path):
        pass

    async with agent(tmp_path, still_open=[SLOW, incident(2)]) as outbox:
        outbox.put([closed(incident(2))])
        assert [message.about for message in queued(outbox, after=SETTLE_SECONDS)] == [SLOW]


async def test_a_queue_follows_its_destination_to_another_name(tmp_path):
    first, second = (
        receiver("member=m1", to="A", hangs=True),
        receiver("", "chat 2", "B", hangs=True),
    )
    async with agent(tmp_path, first, second) as outbox:
        outbox.put([opened(incident(2)), opened(SLOW)])

    for _ in range(2):
        only = receiver(to="B", hangs=True)
        async with agent(tmp_path, only, still_open=[SLOW, incident(2)]) as outbox:
            assert [one.about for one in queued(outbox, after=60)] == [incident(2), SLOW]


def received(queue):
    return [f"{event.kind} {event.incident.id}" for (event,) in queue.sink.received]


async def test_a_removed_receiver_gets_its_ends_and_a_new_one_the_open_incidents(monkeypatch):
    monkeypatch.setattr("etcdscope.agent.sinks.outbox.TICK_SECONDS", 0.001)
    removed, moved, new = receiver(to="A"), receiver(to="B"), receiver("", "chat 2", "C")
    outbox = make(removed, receiver("", "chat 2", "B"))
    async with running(outbox):
        outbox.put([opened(incident(1))])
        await until(lambda: received(removed))

        outbox.reconfigure([moved, new])
        await until(lambda: received(new))
        outbox.put([opened(incident(2)), closed(incident(1))])
        await until(lambda: len(outbox.deliveries) == 2 and len(received(new)) == 3)

    assert received(removed) == ["opened i1", "closed i1"]
    assert received(moved) == ["opened i2", "closed i1"]
    assert received(new) == ["opened i1", "opened i2", "closed i1"]


async def test_a_corrected_url_gets_the_queue_without_waiting_for_the_next_retry():
    outbox, corrected = make(receiver(failures=[DeliveryError("404")])), receiver(to="right")
    async with running(outbox):
        outbox.put([opened(incident(1)), closed(incident(1))])
        await until(lambda: outbox.health()[0].failing_since)

        outbox.reconfigure([corrected])
        await until(lambda: len(received(corrected)) == 2)

    assert received(corrected) == ["opened i1", "closed i1"]
