"""What a release saved beside its queue is read whole: incidents, silences, a pair's log."""

from contextlib import closing

import msgspec
from tests.agent.sinks.fakes import FakeClock

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.queue import Queue
from etcdscope.agent.sinks.queue_file import QueueFile


def field_paths(value):
    if isinstance(value, dict):
        return {(name, *path) for name in value for path in ((), *field_paths(value[name]))}
    if isinstance(value, list):
        return {path for item in value for path in field_paths(item)}
    return set()


def loaded_at_start(path, monkeypatch):
    """Return the records that an agent with a partner reads, encoded again."""
    loaded, load_records = {}, Queue.load_records

    def load_and_note(queue, kind, record_type):
        records = load_records(queue, kind, record_type)
        loaded.update({(kind, key): msgspec.msgpack.encode(one) for key, one in records.items()})
        return records

    with monkeypatch.context() as patch:
        patch.setattr(Queue, "load_records", load_and_note)
        outbox = Outbox([], FakeClock(0.0), path)
        with closing(outbox.queue.file):
            outbox.serve(partner=object())  # only `run` would call it
    return loaded


def test_every_record_is_read_with_all_its_fields(release, monkeypatch):
    for path in release.glob("*/queue.db"):
        with closing(QueueFile(path)) as file:
            saved = file.records()

        loaded = loaded_at_start(path, monkeypatch)

        assert loaded.keys() == saved.keys()
        for key, body in saved.items():
            before, after = map(msgspec.msgpack.decode, (body, loaded[key]))
            assert field_paths(before) - field_paths(after) == set(), key
