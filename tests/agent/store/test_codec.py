import math
from collections.abc import Hashable
from enum import Enum

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from tests.agent.store.evaluations import Cluster

from etcdscope.agent.store.codec import FrameError, FrameTally, Merger, decode, encode, frames
from etcdscope.inputs import zstd
from etcdscope.model.cluster import Alarm, Member, MemberList, Role
from etcdscope.model.evaluation import Criteria, Depth, EvaluationScope
from etcdscope.model.finding import Limits
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Failure, Histogram, Observation, Reading
from etcdscope.model.signal import LOG_EVENT, MEMBER_LIST, RAFT_STATE, STATUS_ERRORS, TABLE, Signal
from etcdscope.model.source import SourceName
from etcdscope.model.values.logs import LogEvent, TraceStep

words = st.text(max_size=8)
numbers = st.floats() | st.integers() | st.booleans()
times = st.floats(0, 2.0**37, exclude_max=True)
few_floats = st.lists(st.floats(), max_size=4).map(tuple)
members = st.builds(
    Member, words, words, st.lists(words, max_size=2).map(tuple), is_learner=st.booleans()
)
facts = (
    st.builds(MemberList, st.lists(members, max_size=3).map(tuple), st.booleans())
    | st.lists(st.builds(Alarm, words, words), max_size=2).map(tuple)
    | st.frozensets(words, max_size=1)
    | st.sampled_from(Role)
    | st.none()
    | st.binary(max_size=4)
)
nested = st.recursive(facts | numbers | words, lambda inner: st.tuples(inner, inner), max_leaves=4)
histograms = st.builds(Histogram, few_floats, few_floats, st.floats())
observations = st.builds(
    Observation, st.sampled_from(list(TABLE.values())), numbers | words | histograms | nested, words
)
readings = st.builds(
    Reading,
    st.sampled_from([SourceName.STATUS, SourceName.PROBE]),
    st.sampled_from(["a:2379", "b:2379"]),
    times,
    st.floats(),
    st.sampled_from(["", "8e9e05c52164694d"]),
    st.lists(observations, max_size=4).map(tuple),
    st.none() | st.sampled_from(Failure),
    words,
)
evaluations = st.builds(Evaluation, times, st.lists(readings, max_size=4).map(tuple))


@pytest.mark.exhaustive
@settings(deadline=None)
@given(st.lists(evaluations, min_size=1, max_size=6))
def test_any_evaluations_round_trip(judged: list[Evaluation]) -> None:
    tally = FrameTally()

    # a repr tells 1 from 1.0 from True, and -0.0 from 0.0; NaN does not equal itself
    assert repr(decode(encode(judged), tally)) == repr(judged)
    assert not str(tally)


@pytest.mark.exhaustive
@settings(deadline=None, max_examples=40)
@given(st.lists(st.lists(evaluations, min_size=1, max_size=2), min_size=1, max_size=3))
def test_merged_frames_hold_the_same_evaluations(parts: list[list[Evaluation]]) -> None:
    merger, twice = Merger(), parts * 2
    for part in twice:
        merger.add(encode(part))

    assert repr(decode(merger.encode(3), FrameTally())) == repr([e for p in twice for e in p])


def test_merged_frame_is_as_small_as_one_that_was_encoded_at_once() -> None:
    judged, merger = Cluster().take(120), Merger()
    for first in range(0, len(judged), 3):
        merger.add(encode(judged[first : first + 3]))

    assert decode(merger.encode(9), FrameTally()) == judged
    assert len(merger.encode(9)) < 1.02 * len(encode(judged, 9))


@given(st.lists(st.floats() | st.integers(-(2**70), 2**70), min_size=1, max_size=30))
@settings(deadline=None)
def test_any_column_of_numbers_round_trips(values: list[float]) -> None:
    signal = TABLE["revision"]
    judged = [
        Evaluation(
            1.0, (Reading(SourceName.STATUS, "a", 0.0, observations=(Observation(signal, value),)),)
        )
        for value in values
    ]

    assert repr(decode(encode(judged), FrameTally())) == repr(judged)


def test_minutes_of_a_cluster_round_trip() -> None:
    judged = Cluster().take(4 * 90)

    back = decode(encode(judged), FrameTally())

    assert back == judged
    assert repr(back) == repr(judged)
    assert all(
        seen.signal is TABLE[seen.signal.name]
        for evaluation in back
        for reading in evaluation.readings
        for seen in reading.observations
    )


def test_evaluation_without_readings_is_small() -> None:
    judged = [Evaluation(1_795_330_000.0 + i * 0.25, ()) for i in range(1_000)]

    assert decode(encode(judged), FrameTally()) == judged
    assert len(encode(judged)) < 2_000


def _renamed(data: bytes, old: str, new: str) -> bytes:
    raw = msgspec.msgpack.decode(zstd.decompress(data))

    def walk(value: object) -> object:
        if isinstance(value, list):
            return [walk(item) for item in value]
        if isinstance(value, dict):
            return {key: walk(item) for key, item in value.items()}
        return new if value == old else value

    return zstd.compress(msgspec.msgpack.encode(walk(raw)))


def _one(signal: Signal, value: Hashable) -> list[Evaluation]:
    seen = (Observation(signal, value), Observation(RAFT_STATE, "leader"))
    return [Evaluation(1.0, (Reading(SourceName.STATUS, "a", 0.5, observations=seen),))]


def test_unknown_signal_is_skipped_and_counted() -> None:
    tally = FrameTally()

    [evaluation] = decode(_renamed(encode(_one(STATUS_ERRORS, ())), "status_errors", "mood"), tally)

    assert [seen.signal for seen in evaluation.readings[0].observations] == [RAFT_STATE]
    assert str(tally) == "1 of signal mood"


def test_retired_signal_is_skipped_silently() -> None:
    tally = FrameTally()

    [evaluation] = decode(
        _renamed(encode(_one(TABLE["revision"], 1.0)), "revision", "apiserver_cpu"), tally
    )

    assert [seen.signal for seen in evaluation.readings[0].observations] == [RAFT_STATE]
    assert str(tally) == ""


def test_unknown_failure_is_skipped_and_counted() -> None:
    tally = FrameTally()
    judged = [Evaluation(1.0, (Reading.failed(SourceName.STATUS, "a", 0.5, Failure.DNS),))]

    [evaluation] = decode(_renamed(encode(judged), "dns", "bored"), tally)

    assert evaluation == Evaluation(1.0, ())
    assert str(tally) == "1 readings failed with bored"


def test_unknown_source_is_skipped_and_counted() -> None:
    tally = FrameTally()
    judged = [Evaluation(1.0, (Reading.failed(SourceName.STATUS, "a", 0.5, Failure.DNS),))]

    [evaluation] = decode(_renamed(encode(judged), "status", "dreams"), tally)

    assert evaluation == Evaluation(1.0, ())
    assert str(tally) == "1 readings of source dreams"


class _Foreign(Enum):
    THING = 1


def test_value_of_an_unknown_type_is_skipped_and_counted() -> None:
    tally = FrameTally()

    [evaluation] = decode(encode(_one(MEMBER_LIST, _Foreign.THING)), tally)

    assert [seen.signal for seen in evaluation.readings[0].observations] == [RAFT_STATE]
    assert str(tally) == "1 values of an unknown type"


@pytest.mark.parametrize("name", ["os.system", "cluster.quorum", "finding.dataclass", "..os", ""])
def test_frame_can_only_create_classes_of_the_model(name: str) -> None:
    tally = FrameTally()
    data = _renamed(encode(_one(MEMBER_LIST, MemberList(()))), "cluster.MemberList", name)

    decode(data, tally)

    assert tally.values == 1


def test_invalid_utf8_does_not_stop_the_recorder() -> None:
    judged = [
        Evaluation(
            1.0, (Reading.failed(SourceName.STATUS, "a", 0.5, Failure.DNS, "no \udcff here"),)
        )
    ]

    [evaluation] = decode(encode(judged), FrameTally())

    assert evaluation.readings[0].detail == "no ? here"


@pytest.mark.exhaustive
@settings(deadline=None)
@given(st.data())
def test_damaged_frames_raise_only_frame_errors(data: st.DataObject) -> None:
    whole = bytearray(encode(Cluster().take(8)))
    for place in data.draw(st.lists(st.integers(0, len(whole) - 1), min_size=1, max_size=5)):
        whole[place] = data.draw(st.integers(0, 255))
    cut = data.draw(st.integers(0, len(whole)))
    for damaged in (whole, whole[:cut]):
        try:
            decode(bytes(damaged), FrameTally())
        except FrameError as error:
            assert str(error)  # noqa: PT017 - an error is one way to end


@settings(deadline=None)
@given(st.recursive(
    st.none() | st.integers() | st.floats() | st.text(max_size=3) | st.binary(max_size=9),
    lambda inner: st.lists(inner, max_size=5), max_leaves=20,
))  # fmt: skip
def test_other_msgpack_data_is_an_error(value: object) -> None:
    try:
        raw = msgspec.msgpack.encode(value)
    except OverflowError:
        return
    with pytest.raises(FrameError):
        decode(zstd.compress(raw), FrameTally())


def test_small_frame_cannot_allocate_much_memory() -> None:
    rows, slots = 1_000_000, 1_000
    shape = ["s", "e", "", None, [[0, ""]] * slots, rows, [[0, 0.0]] * (slots + 3)]
    raw = msgspec.msgpack.encode([1, ["revision"], [0, 1.0], [rows], [0] * rows, [shape]])

    with pytest.raises(FrameError, match="too large"):
        decode(zstd.compress(raw), FrameTally())


def test_zstd_bomb_is_rejected() -> None:
    with pytest.raises(FrameError, match="too large"):
        decode(zstd.compress(bytes(100 * 2**20)), FrameTally())


@pytest.mark.exhaustive
def test_frames_have_a_maximum_size() -> None:
    judged = Cluster().take(4_000)

    batches = list(frames(judged * 4))

    assert len(batches) > 1
    assert [evaluation for batch in batches for evaluation in batch] == judged * 4


def test_infinite_and_negative_zero_values_are_kept() -> None:
    [evaluation] = decode(encode(_one(TABLE["clock_offset"], -0.0)), FrameTally())

    value = evaluation.readings[0].observations[0].value
    assert isinstance(value, float)
    assert math.copysign(1, value) == -1


def test_log_events_round_trip() -> None:
    steps = (TraceStep("bolt", 1.1, "range keys from bolt db"),)
    event = LogEvent(1.5, "trace", "info", "8e9e", "trace[#]", seconds=1.5, steps=steps, count=3)
    reading = Reading(
        SourceName.LOGS, "log:m1", 2.0, 0.1, "8e9e", (Observation(LOG_EVENT, event, "trace"),)
    )
    tally = FrameTally()

    assert decode(encode([Evaluation(2.0, (reading,))]), tally) == [Evaluation(2.0, (reading,))]
    assert not str(tally)


def test_scope_and_criteria_survive_a_merge_with_a_frame_that_has_none():
    scope = EvaluationScope(Depth.AFFECTED, dropped=((SourceName.STATUS, "a:2379"),))
    criteria = Criteria(limits={"wal-fsync-slow": Limits({"warning": 0.5})})
    evaluations, merger = [Evaluation(1.0, ()), Evaluation(2.0, (), scope, criteria)], Merger()

    for evaluation in evaluations:
        merger.add(encode([evaluation]))

    assert decode(merger.encode(level=3), FrameTally()) == evaluations
