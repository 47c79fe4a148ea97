"""The service record in the history."""

from contextlib import closing
from math import inf

import pytest
from tests.disruptions import errors, gap, lost, slow, stop

from etcdscope.agent.store import database, disruptions
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.finding import Subject

RECORD = ServiceRecord(
    ((0.0, 100.0), (200.0, 300.0)),
    (
        stop(10.0, 20.0, Subject.member("a1"), name="m1", reason="frozen"),
        lost(11.0, 28.0),
        slow(40.0, 60.0, latency=0.4),
        gap(70.0, 80.0),
        errors(250.0, 300.0, 0.5, reason="NotFound", ongoing=True),
    ),
)


@pytest.fixture
def connection(tmp_path):
    with closing(database.open_for_writing(tmp_path / "history.db")) as opened:
        disruptions.write(opened, 1, RECORD)
        yield opened


def test_a_record_is_read_as_it_was_written_and_only_for_its_cluster(connection):
    assert disruptions.read(connection, 1, 0, inf) == RECORD
    assert disruptions.read(connection, 2, 0, inf) == ServiceRecord()


def test_a_period_has_all_spans_and_the_whole_disruptions_that_overlap_it(connection):
    assert disruptions.read(connection, 1, 25, 50) == ServiceRecord(
        RECORD.spans, RECORD.disruptions[1:3]
    )


def test_a_later_version_replaces_the_earlier_one(connection):
    ended = errors(250.0, 320.0, 0.6)

    disruptions.write(connection, 1, ServiceRecord(((200.0, 400.0),), (ended,)))

    assert disruptions.read(connection, 1, 0, inf) == ServiceRecord(
        ((0, 100), (200, 400)), (*RECORD.disruptions[:-1], ended)
    )


@pytest.mark.parametrize(
    ("before", "spans", "first_kept"),
    [
        (0, RECORD.spans, 0),
        (50, ((50, 100), (200, 300)), 2),
        (100, ((200, 300),), 4),
        (260, ((260, 300),), 4),
        (400, (), 5),
    ],
)
def test_forgotten_time_is_no_longer_covered(connection, before, spans, first_kept):
    disruptions.forget(connection, before)

    assert disruptions.read(connection, 1, 0, inf) == ServiceRecord(
        spans, RECORD.disruptions[first_kept:]
    )
