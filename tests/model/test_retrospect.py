"""The duration of an incident is that of its fault, however late it closes."""

import pytest

from etcdscope.model.disruption import Disruption, Harm, Requests, Witness
from etcdscope.model.episode import FaultEpisode, SeenSpan
from etcdscope.model.finding import CLUSTER, Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.public.retrospect import lasted
from etcdscope.model.records import replace

M2 = Subject.member("a2")
# It was last seen after 80 s, and then stayed open for 127 s in case it returned.
SLOW_DISK = replace(
    Incident("id", "c", "wal-fsync-slow", M2, Severity.WARNING, "slow", 0.9, 100.0, 100.0),
    episode=FaultEpisode(SeenSpan(100.0, 180.0), ongoing=False),
    closed_at=307.0,
)


def disruption(affected, harm, began, until):
    return Disruption(affected, Requests.ALL, harm, Witness.STATUS, began=began, until=until)


@pytest.mark.parametrize(
    ("changes", "seconds"),
    [
        pytest.param({}, 80, id="no client noticed it"),
        pytest.param(
            {"disruptions": (disruption(M2, Harm.SLOW, 100, 110),)}, 80, id="only at first"
        ),
        pytest.param(
            {"disruptions": (disruption(M2, Harm.SLOW, 100, 176),)}, 76, id="until its end"
        ),
        pytest.param(
            {"disruptions": (disruption(CLUSTER, Harm.UNOBSERVED, 181, 220),)},
            120,
            id="it may have gone on unobserved",
        ),
        pytest.param(
            {"disruptions": (disruption(CLUSTER, Harm.UNOBSERVED, 250, 260),)},
            80,
            id="the agent paused after it was over",
        ),
        pytest.param(
            {"episode": FaultEpisode(SeenSpan(100.0, 180.0)), "closed_at": None},
            300,
            id="it goes on since its last report",
        ),
        pytest.param({"episode": None}, 207, id="stored without an episode"),
    ],
)
def test_the_wait_for_a_return_is_no_part_of_the_duration(changes, seconds):
    assert lasted(replace(SLOW_DISK, **changes), now=400.0) == seconds
