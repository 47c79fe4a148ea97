"""The drill's judge of the chat, and the limits of what its person understands."""

import pytest
from tests.system.drill.chat import Message
from tests.system.drill.judge import faults_of_chat
from tests.system.drill.transcript import Failed
from tests.system.drill.words import Fact, applies


def message(title="m2 is down", cause="member-down", thread="first", *, is_end=False):
    return Message(thread, f"{title}\nStarted 10:00 · cause={cause}", is_end)


START, END = message(), message("Resolved", is_end=True)


@pytest.mark.parametrize(
    ("messages", "complaints"),
    [
        pytest.param([START, END], [], id="a start and its end"),
        pytest.param([START], ["did not get the end"], id="no end"),
        pytest.param([START, END, START], ["after its end"], id="an early end"),
        pytest.param([START, message(thread="other"), END], ["second thread"], id="two threads"),
        pytest.param(
            [START, message(cause="keys-deleted"), END], ["not about the fault"], id="a clean-up"
        ),
        pytest.param(
            [START, message("m3 is down"), END], ["not about the fault"], id="a restart of m3"
        ),
    ],
)
def test_the_chat_may_get_one_thread_about_the_fault(messages, complaints):
    found = list(faults_of_chat(messages, {"member-down"}, healthy=["m1", "m3"]))

    assert len(found) == len(complaints), found
    assert all(words in one for words, one in zip(complaints, found, strict=True))


def test_a_condition_is_decided_by_what_the_person_knows():
    say = "Only if its disk is lost, replace the member."

    assert applies(say, {Fact.DISK_LOST})
    assert not applies(say, set())


def test_an_unknown_condition_fails_the_drill():
    with pytest.raises(Failed, match="cannot tell"):
        applies("If the moon is full, restart etcd.", set(Fact))
