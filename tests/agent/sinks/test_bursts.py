"""Many incidents at once: few messages, and none of the incidents unreported."""

from asyncio import sleep

import pytest
from tests.agent.sinks.fakes import AT, M1, changed, closed, opened
from tests.agent.sinks.simulation import NAMES, Chat, event, notifying, simulated

from etcdscope.model.cluster import Role
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind, Level, MemberState, Verdict

LOST = {"severity": Severity.CRITICAL, "cause": "quorum-lost", "summary": "Quorum lost"}


@pytest.mark.parametrize(
    ("seconds", "fault", "times"),
    [
        (0, {}, [0, 10]),
        (5, {}, [0, 10]),
        (60, {}, [0, 10, 40, 130]),
        (240, {}, [0, 10, 40, 130, 310]),
        (90, LOST, [0, 10, 40, 70, 100]),
    ],
)
@simulated
async def test_sixty_incidents_make_at_most_five_messages(seconds, fault, times):
    async with notifying(chat := Chat()) as outbox:
        for name in NAMES:
            outbox.put([event(opened, name, **fault)])
            await sleep(seconds / 60)

    assert chat.times == times
    assert chat.reported == [f"opened {name}" for name in NAMES]


@simulated
async def test_a_summary_does_not_call_merged_incidents_resolved():
    async with notifying(chat := Chat()) as outbox:
        outbox.put(event(opened, name) for name in NAMES)
        await sleep(20)
        outbox.put(event(closed, name, merged_into="other") for name in NAMES)

    assert chat.titles[-1] == "[60 clusters] warning: 60 merged, wal-fsync-slow"


@simulated
async def test_an_outage_with_updates_and_recovery_is_five_messages():
    async with notifying(chat := Chat()) as outbox:
        for kind, pause in ((opened, 20), (changed, 300), (closed, 0)):
            outbox.put(event(kind, name) for name in NAMES)
            await sleep(pause)

    assert chat.titles == [
        "[prod-00] warning: m1's disk is slow",
        "[59 clusters] warning: 59 firing, wal-fsync-slow",
        "[60 clusters] warning: 60 firing, wal-fsync-slow",
        "[prod-00] Resolved: m1's disk is slow",
        "[59 clusters] Resolved: 59 incidents, wal-fsync-slow",
    ]


@pytest.mark.parametrize(
    ("host", "peer", "shared"),
    [
        ("10.0.2.7", "10.0.2.8", "host=10.0.2.7"),
        ("10.0.2.{}", "10.0.3.8", "network=10.0.2.0/24"),
        ("etcd{}.b.example.com", "etcd.c.example.com", "network=b.example.com"),
    ],
)
@simulated
async def test_a_summary_names_what_the_clusters_share(host, peer, shared):
    async with notifying(chat := Chat()) as outbox:
        for number, name in enumerate(NAMES):
            members = (
                MemberState(M1, "m1", f"https://{host.format(number)}:2379", Role.FOLLOWER),
                MemberState("2", "m2", f"https://{peer}:2379", Role.LEADER),
            )
            verdict = Verdict(Level.OK, "", members=members)
            outbox.put([Event(EventKind.VERDICT, AT, "c1", verdict=verdict, cluster_name=name)])
            outbox.put([event(opened, name)])

    assert chat.lines(1) == [
        "59 new: wal-fsync-slow (warning), started 2026-11-22 06:49:10 UTC",
        f"In common: member=m1, {shared}, zone=eu-1b (57 of them)",
        *(f"• {', '.join(NAMES[start : start + 10])}" for start in range(1, 60, 10)),
        "For example prod-01: m1's disk is slow",
        "Impact: writes wait",
        "First step: Move the leader.",
        "etcdctl move-leader a1",
    ]


@simulated
async def test_one_incident_by_itself_never_waits():
    async with notifying(chat := Chat()) as outbox:
        for kind in (opened, changed, closed):
            outbox.put([event(kind, "a")])
            await sleep(1)

    assert chat.times == [0, 1, 2]


@simulated
async def test_a_lost_quorum_does_not_wait_for_the_next_summary():
    async with notifying(chat := Chat()) as outbox:
        outbox.put(event(opened, name) for name in NAMES[:30])
        await sleep(15)
        outbox.put(event(opened, name) for name in NAMES[30:])
        outbox.put([event(changed, NAMES[7], **LOST)])

    assert (chat.times, chat.titles[2]) == (
        [0, 10, 15, 40],
        "[prod-07] Update, critical: Quorum lost",
    )


@simulated
async def test_an_incident_that_ends_before_the_summary_is_still_reported():
    async with notifying(chat := Chat()) as outbox:
        outbox.put([*(event(opened, name) for name in "abc"), event(closed, "b")])

    assert chat.lines(1)[-3:] == [
        "1 started and resolved: wal-fsync-slow, started 2026-11-22 06:49:10 UTC",
        "• b",
        "Resolved: m1's disk is slow",
    ]


@simulated
async def test_a_clean_stop_sends_the_summary_at_once():
    async with notifying(chat := Chat()) as outbox:
        outbox.put(event(opened, name) for name in NAMES)
        await sleep(1)
        assert await outbox.flush()

    assert (chat.times, len(chat.reported)) == ([0, 1], 60)


@pytest.mark.parametrize(("pages", "position"), [(True, 0), (False, 60)], ids=["pager", "webhook"])
@simulated
async def test_a_pager_gets_critical_incidents_first_and_a_webhook_all_in_order(pages, position):
    async with notifying(chat := Chat(), pages=pages, summarizes=False) as outbox:
        outbox.put([*(event(opened, name) for name in NAMES), event(opened, "last", **LOST)])

    assert (chat.times, chat.reported[position]) == ([0] * 61, "opened last")
