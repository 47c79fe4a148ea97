"""Counting repeated lines gives the summary that parsing every line gives."""

import json
from itertools import islice

import msgspec
import pytest
from bench.logs import START, long_log

from etcdscope.clients.etcd.logs.reader import Reader
from etcdscope.clients.etcd.logs.repeats import LineBatch
from etcdscope.tools.logs.digest import LogDigest
from etcdscope.tools.logs.objects import objects
from etcdscope.tools.logs.offline import SavedLog

NOW = START.timestamp()
WRAPPERS = {
    "plain": str,
    "cri": lambda line: f"2026-03-01T00:00:00.5Z stderr F {line}",
    "docker": lambda line: json.dumps({"log": line, "stream": "stderr"}) + "\n",
}


def summary(tally, events):
    digest = LogDigest()
    digest.read(digest.begin("m1", tally), events)
    return json.loads(
        msgspec.json.encode(objects(digest)), parse_float=lambda n: round(float(n), 4)
    )


def assert_same_summary(lines):
    saved, reader = SavedLog(), Reader()
    pieces = ("".join(part).encode() for part in (lines[:600], lines[600:]))
    counted = [*(event for piece in pieces for event in saved.events(piece)), *saved.end()]
    parsed = [event for line in lines if (event := reader.read(line, NOW))]

    assert summary(saved.reader.tally, counted) == summary(reader.tally, parsed)
    assert len(counted) < len(parsed)


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize(
    ("recording", "seconds_apart", "wrapper"),
    [
        ("3.5.30.very-slow-disk-leader", 0.02, "plain"),
        ("3.5.30.very-slow-disk-leader", 1.3, "docker"),
        ("3.7.1.very-slow-disk-leader", 0.4, "cri"),
        ("3.6.14.leader-kill-restart", 0.1, "plain"),
        ("3.4.23-capnslog.very-slow-disk-leader", 0.05, "plain"),
        ("3.4.23-zap.quota-nospace", 0.05, "plain"),
    ],
)
def test_a_recorded_log_has_the_same_summary(recording, seconds_apart, wrapper):
    lines = islice(long_log(recording, seconds_apart), 4000)

    assert_same_summary(list(map(WRAPPERS[wrapper], lines)))


def test_clients_prefixes_peers_and_terms_that_differ_only_in_digits_stay_apart():
    keys = (
        "/app1/a",
        "/app2/b",
        "job1-x",
        "/job2",
        "/registry/health",
        "/registry/a.io/b1/c",
        "\\000",
    )

    def lines(n):
        common = {"level": "warn", "ts": f"2026-03-01T00:{n // 60:02}:{n % 60:02}Z"}
        request = {"time spent": f"{n * 7 % 900}.5ms", "request content": f'key:"{keys[n % 7]}" '}
        yield common | {"msg": "request stats", "remote": f"10.0.0.{n % 3}:4{n}"} | request
        yield common | {
            "msg": "prober detected unhealthy status",
            "remote-peer-id": f"abcdef0{n % 2}",
        }
        yield common | {"msg": f"abcdef01 became leader at term {n // 50}"}

    assert_same_summary([json.dumps(line) + "\n" for n in range(900) for line in lines(n)])


def test_most_lines_of_a_long_log_are_not_parsed():
    lines = [line.rstrip().encode() for line in islice(long_log("3.5.30.slow-disk-leader"), 10_000)]
    (batch := LineBatch()).add(lines)

    assert len(batch.lines_to_parse(NOW)) < len(lines) / 5
