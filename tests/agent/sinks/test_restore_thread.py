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
