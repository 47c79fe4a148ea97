"""A chat hears of an outage and of the restore that ends it, but not of the restore's steps."""

import re

import pytest
from tests.simulation.test_messages import simulated

CLUSTER = ("cluster m1 m2 m3 leader=m1 term=5 writes=1/s", "kubernetes")
RESTORE = ("8s all killed", "30s all restored to=200 bump=1000000000", "31s all started")


@pytest.mark.nightly
def test_the_restart_of_the_api_servers_is_part_of_the_restore():
    servers = "cp-1,cp-2,cp-3"
    restart = (f"55s {servers} apiserver-cut", f"85s {servers} apiserver-connected")

    (_, start), (ended_at, end) = simulated(*CLUSTER, *RESTORE, *restart, "250s end").chat

    assert (start.about.cause, end.resolved) == ("quorum-lost", True)
    assert ended_at > 85
    assert re.search(r"restored from a backup\. .* are lost: \d+ or more rev", end.about.note)


def restored_after_a_wipe(stop):
    wipe = ("8s all killed", "14s all restored to=11", "15s all started")
    restore = (f"40s all {stop}", "75s all restored to=20 bump=1000000800", "76s all started")
    return [message for _, message in simulated(CLUSTER[0], *wipe, *restore, "200s end").chat]


@pytest.mark.replay
def test_the_stop_of_all_members_is_part_of_the_restore_of_a_wiped_cluster():
    start, end = restored_after_a_wipe("stopped")

    assert (start.about.cause, end.about.id, end.resolved) == (
        "data-dir-empty",
        start.about.id,
        True,
    )
    assert "restored from a backup" in end.about.note


@pytest.mark.replay
def test_a_crash_of_all_members_is_news_also_after_a_wipe():
    assert "quorum-lost" in {message.about.cause for message in restored_after_a_wipe("killed")}
