"""What a chat gets from two whole agents that are stopped, restarted and separated."""

import pytest
from tests.simulation.pair import BOTH, THREE, draw, lost_messages, run_pair

from etcdscope.model.records import replace

pytestmark = pytest.mark.replay


def kinds(run):
    return [f"{message.kind} {message.about.severity}" for _, message in run.chat]


def test_an_outage_is_one_thread_although_the_agent_that_began_it_dies():
    run = run_pair(
        [THREE, "5s m1,m2 killed", "30s m1 started", "85s m2 started", "135s end"],
        [*BOTH, "25s a killed", "110s a started"],
    )

    assert kinds(run) == ["opened critical", "changed warning", "closed warning"]
    assert len({(one.about.id, one.thread.key, one.thread.at) for _, one in run.chat}) == 1


def test_the_death_of_a_node_with_the_first_agent_is_one_message():
    run = run_pair(
        [
            THREE,
            "kubernetes",
            "10s m1 host-lost  cp-1 silent",
            "100s m1 host-back",
            "120s cp-1 heard",
            "160s end",
        ],
        [*BOTH, "10s a killed", "102s a started"],
    )

    assert kinds(run) == ["opened warning", "closed warning"]
    assert lost_messages(run) == []
    assert lost_messages(replace(run, chat=run.chat[1:]))
    assert lost_messages(replace(run, chat=run.chat[:-1]))


def test_a_host_that_boots_is_no_news_to_the_chat_from_the_agent_that_is_due_later():
    booting = ["10s m3 host-lost", "90s m3 host-back  m3 killed", "125s m3 started"]

    run = run_pair([THREE, *booting, "160s end"], ["0s a started", "45s b started"])

    assert kinds(run) == ["opened warning", "closed warning"]


@pytest.mark.parametrize(
    ("events", "paired"),
    [
        (["0s a started", "20s a killed", "95s a started"], False),
        ([*BOTH, "8s a killed", "20s b killed", "95s a started", "99s b started"], True),
    ],
)
def test_a_gap_is_one_message_with_its_length(events, paired):
    ((_, message),) = run_pair([THREE, "145s end"], events, paired=paired).chat

    assert message.about.summary.startswith("Nobody observed etcd for")
    assert 70 <= message.about.evidence[0].value <= 85  # 75 s; the time of a crash is estimated


@pytest.mark.parametrize("seed", [1])
def test_no_message_is_lost(seed):
    assert lost_messages(run_pair(*draw(seed))) == []


@pytest.mark.parametrize("away", [(), ("35s a stopped", "50s a started")], ids=["up", "down"])
def test_a_restore_that_is_closed_at_one_agent_is_closed_at_both(away):
    lines = [THREE, "8s all killed", "10s all restored to=200", "11s all started"]
    lines += ["40s agent closes revision-rewound", "120s end"]

    run = run_pair(lines, [*BOTH, *away])

    assert kinds(run) == ["opened critical", "closed critical"]
    assert run.chat[-1][1].about.ended_by == "closure"
