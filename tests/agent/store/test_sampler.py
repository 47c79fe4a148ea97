from etcdscope.agent.store.sampler import Sampler, SeriesKey
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading, Value
from etcdscope.model.signal import (
    CLOCK_OFFSET,
    COMMITTED_INDEX,
    MEMBER_LIST,
    RAFT_STATE,
    STATUS_SECONDS,
    Signal,
)
from etcdscope.model.source import SourceName


def _sweep(
    now: float, *seen: tuple[Signal, Value], endpoint: str = "a", member: str = "m1"
) -> Evaluation:
    observations = tuple(Observation(signal, value) for signal, value in seen)
    return Evaluation(now, (Reading(SourceName.STATUS, endpoint, now, 0.0, member, observations),))


def test_slot_keeps_the_last_value_or_the_longest_duration() -> None:
    sampler = Sampler()
    sampler.add(_sweep(0.0, (COMMITTED_INDEX, 1), (STATUS_SECONDS, 0.5), (CLOCK_OFFSET, -0.9)))
    sampler.add(_sweep(4.9, (COMMITTED_INDEX, 2), (STATUS_SECONDS, 0.1), (CLOCK_OFFSET, 0.2)))

    (slot,) = sampler.add(_sweep(5.0))

    assert slot.number == 0
    assert slot.numbers == {
        SeriesKey("m1", "committed_index", ""): 2.0,
        SeriesKey("m1", "status_seconds", ""): 0.5,
        SeriesKey("m1", "clock_offset", ""): -0.9,
    }


def test_words_are_sampled_and_facts_are_not() -> None:
    sampler = Sampler()
    sampler.add(_sweep(0.0, (RAFT_STATE, "leader"), (MEMBER_LIST, ())))

    slot = sampler.rest()

    assert slot is not None
    assert slot.words == {SeriesKey("m1", "raft_state", ""): "leader"}
    assert slot.numbers == {}


def test_reading_without_a_member_belongs_to_the_last_one_at_that_endpoint() -> None:
    sampler = Sampler()
    sampler.add(_sweep(0.0, (COMMITTED_INDEX, 1)))
    sampler.add(_sweep(1.0, (STATUS_SECONDS, 0.5), member=""))
    sampler.add(_sweep(2.0, (STATUS_SECONDS, 0.7), member="", endpoint="b"))

    slot = sampler.rest()

    assert slot is not None
    assert {key.member for key in slot.numbers} == {"m1", "b"}


def test_clock_jump_starts_a_new_slot() -> None:
    sampler = Sampler()
    sampler.add(_sweep(100.0, (COMMITTED_INDEX, 1)))

    (slot,) = sampler.add(_sweep(50.0, (COMMITTED_INDEX, 2)))

    assert slot.number == 20


def _round_of_reads(*times: float) -> Evaluation:
    readings = (_sweep(at, (STATUS_SECONDS, at)).readings[0] for at in times)
    return Evaluation(times[-1], tuple(readings))


def test_readings_of_a_steady_round_go_to_the_slots_of_their_own_times() -> None:
    sampler, key = Sampler(), SeriesKey("m1", "status_seconds", "")
    sampler.add(_round_of_reads(1.0))

    slots = [*sampler.add(_round_of_reads(2.0, 6.0, 9.0, 11.0, 16.0)), sampler.rest()]

    assert [(slot.number, slot.numbers[key]) for slot in slots] == [
        (0, 2),
        (1, 9),
        (2, 11),
        (3, 16),
    ]


def test_a_slot_that_was_written_is_not_begun_again_by_late_readings() -> None:
    sampler = Sampler()
    sampler.add(_round_of_reads(1.0))
    sampler.rest()

    assert [slot.number for slot in sampler.add(_round_of_reads(2.0, 6.0, 16.0))] == [1]


def test_empty_slots_are_not_stored() -> None:
    sampler = Sampler()
    sampler.add(Evaluation(0.0, ()))

    assert sampler.add(Evaluation(5.0, ())) == []
    assert sampler.rest() is None
