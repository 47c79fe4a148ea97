"""What a summary says about a history: writers, periods, bounds and commands."""

import json
import os
import shlex
from datetime import UTC, datetime

import jsonschema
import pytest
from tests.clients.etcd.bolt.written import Put, Written, history

from etcdscope.agent.sources.registry.changes import counts, deletions
from etcdscope.agent.sources.registry.changes.summarizer import ChangeSummarizer
from etcdscope.agent.sources.registry.changes.times import RevisionTimes
from etcdscope.agent.sources.registry.reader.change import KeyChange, write_of
from etcdscope.cli import kubectl, main
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.bolt.spooled import SpooledSnapshot
from etcdscope.clients.etcd.proto import message
from etcdscope.model.changes.selection import KeySelection
from etcdscope.model.changes.summary import ChangeQuery
from etcdscope.model.changes.wording import change_headline, period_headline
from etcdscope.tools.registry.change_objects import schema

T = 1_700_000_040  # the start of a minute
KEY = b"/registry/configmaps/shop/a"
CLOCK = b"/registry/leases/kube-system/clock"


def stored(*managers, deleted=False):
    """Return an object with entries of a manager, seconds after T, and its fields."""

    def time(seconds):
        return datetime.fromtimestamp(T + seconds, UTC).isoformat()

    entries = [
        {"manager": name, "time": time(at), "fieldsV1": dict.fromkeys(fields, 1)}
        for name, at, fields in managers
    ]
    metadata = {"managedFields": entries} | ({"deletionTimestamp": time(0)} if deleted else {})
    return json.dumps({"metadata": metadata}).encode()


def summary_of(writes, query=None, times=None, first=1):
    summarizer = ChangeSummarizer(query or ChangeQuery(), first, times or RevisionTimes(), T + 1e4)
    versions, pair = {}, type(message("PutResponse")().prev_kv)
    for revision, (key, value) in enumerate(writes, first + 1):
        version = versions[key] = 0 if value is None else versions.get(key, 0) + 1
        fields = {"key": key, "value": value, "version": version, "mod_revision": revision}
        summarizer.add([write_of(pair(**fields)) if version else KeyChange(key, revision)])
    return summarizer.summary(100)


A, B = ("a", 0, "xy"), ("b", 0, "z")


@pytest.mark.parametrize(
    ("before", "seconds", "after", "writer"),
    [
        pytest.param(None, 0, stored(A), "a", id="a new object"),
        pytest.param(stored(A), 9, stored(A, ("b", 9, "z")), "b", id="a new entry"),
        pytest.param(stored(A, B), 9, stored(("a", 9, "xy"), B), "a", id="a new time"),
        pytest.param(stored(A), 0, stored(A), "a", id="again within the second"),
        pytest.param(stored(A), 0, stored(A, B), "b", id="another one within the second"),
        pytest.param(stored(A, B), 0, stored(A, ("b", 0, "zw")), "b", id="one gains a field"),
        pytest.param(stored(A, B), 0, stored(A, B), "", id="either of two within the second"),
        pytest.param(stored(A), 9, stored(A), "", id="later, and without a trace"),
        pytest.param(stored(A), 0, stored(("a", 0, "x")), "", id="anyone can remove a field"),
        pytest.param(stored(A), 0, stored(A, deleted=True), "", id="marked for deletion"),
        pytest.param(None, 0, stored(), "", id="no managers"),
        pytest.param(None, 0, b"k8s:enc:aescbc:v1:key1:x", "", id="encrypted"),
        pytest.param(None, 0, b'{"metadata": 7', "", id="damaged"),
    ],
)
def test_a_writer_is_named_only_if_the_object_proves_it(before, seconds, after, writer):
    writes = [*([(KEY, before)] if before else ()), (CLOCK, stored(("k", seconds, "")))]

    found = summary_of([*writes, (KEY, after)], ChangeQuery(from_revision=len(writes) + 1))

    assert [(row.writer, row.writes) for row in found.rows] == [(writer, 1)]


def test_the_binding_of_a_pod_is_not_blamed_on_its_creator():
    pod = (b"/registry/pods/shop/web", stored(A))

    assert {row.writer for row in summary_of([pod, pod]).rows} == {"a", ""}


def each_second(seconds):
    return [(KEY, stored(("a", second, "x"))) for second in range(seconds)]


def test_a_period_is_cut_by_the_times_in_objects():
    found = summary_of(each_second(200), ChangeQuery(since=T + 50, until=T + 129.5))

    assert (found.from_revision, found.to_revision, found.writes) == (51, 131, 80)
    assert [(one.at - T, one.writes) for one in found.minutes] == [(0, 10), (60, 60), (120, 10)]
    assert found.rows[0].per_second == 1


def test_a_time_in_the_far_future_does_not_stop_the_clock():
    writes = [(CLOCK, stored(("k", 10**8, ""))), *each_second(20)]

    found = summary_of(writes, ChangeQuery(since=T + 10))

    assert (found.writes, found.until) == (10, T + 19)


def test_an_old_object_does_not_hide_later_changes_that_have_no_time():
    found = summary_of([(KEY, stored(A)), (b"/app/a", b"1")], ChangeQuery(since=T + 600))

    assert [key.key for key in found.keys] == ["/app/a"]


def test_writes_that_leave_the_time_in_their_object_are_not_taken_for_old_ones():
    found = summary_of([(KEY, stored(A))] * 5, ChangeQuery(since=T + 600))

    assert (found.writes, found.since) == (4, None)
    assert "no known time" in found.notes[0]


def test_the_samples_of_an_agent_date_plain_keys_and_a_restore_discards_them():
    times = RevisionTimes()
    for seconds, revision in ((0, 1), (5, 900), (10, 11), (20, 21), (30, 31)):
        times.add(T + seconds, revision)

    found = summary_of([(b"/app/a", b"1")] * 30, ChangeQuery(since=T + 12, until=T + 19), times)

    assert (found.from_revision, found.to_revision, found.notes) == (11, 21, ())


@pytest.mark.parametrize(
    ("writes", "headline"),
    [
        ([], "Nothing was written or deleted"),
        ([(b"/a", None)], "Nothing was written, and 1 key deleted"),
        (
            [(b"%s%d" % (KEY, n % 5), stored(("op", n // 10, "x"))) for n in range(301)],
            "op rewrites 5 ConfigMaps in shop ten times a second: 100 % of the bytes written",
        ),
        (
            [(b"/registry/pods/n%d/p" % n, stored(("op", n, "x"))) for n in range(9)],
            (
                "op has created 9 Pods in 9 namespaces within 8 s, 60 a minute: 100 % of the bytes"
                " written"
            ),
        ),
        (
            [(b"/a/\x1b[2J", b"")] * 3,
            "An unknown client rewrote /a/␛[2J three times: 100 % of the bytes written",
        ),
    ],
)
def test_the_headline_is_the_answer(writes, headline):
    assert change_headline(summary_of(writes)) == headline


def test_a_selected_prefix_is_broken_down_one_level_further():
    writes = [(key, b"1") for key in (b"/a/b/c/1", b"/a/b/d/1", b"/a/b/d/2", b"/z")]

    found = summary_of(writes, ChangeQuery(selection=KeySelection(prefixes=(b"/a/b/",))))

    assert [(row.prefix, row.keys) for row in found.rows] == [("/a/b/d/", 2), ("/a/b/c/", 1)]


def test_a_search_does_not_reveal_the_hashed_name_of_a_secret():
    def keys(prefix):
        query = ChangeQuery(selection=KeySelection(prefixes=(prefix,)), hashed=True)
        return [one.key for one in summary_of([(b"/registry/secrets/a/db", b"1")], query).keys]

    assert keys(b"/registry/secrets/a/d") == []
    assert keys(b"/registry/secrets/a/")[0].startswith("/registry/secrets/a/sha256:")


def test_beyond_its_bounds_a_summary_keeps_exact_sums_and_the_loudest_key(monkeypatch):
    monkeypatch.setattr(counts, "MAX_KEYS", 20)
    monkeypatch.setattr(counts, "_MAX_ROWS", 10)
    monkeypatch.setattr(deletions, "_MAX_CHANGES", 40)
    keys = [b"/%d/%d/key" % (n, n) for n in range(200)]
    writes = [one for key in keys for one in ((key, b"1"), (b"/hot/key", b"1" * 50))]

    found = summary_of([*writes, *((key, None) for key in keys)])

    assert (found.writes, found.deletions) == (400, 200)
    assert found.bytes == sum(len(key) + len(value) for key, value in writes)
    assert len(found.rows) <= 21
    assert (found.keys[0].key, found.keys[0].writes) == ("/hot/key", 200)
    assert found.bursts[-1].truncated
    assert len(found.notes) == 3


@pytest.mark.parametrize(
    ("keys", "flags"),
    [
        ([KEY, b"/registry/namespaces/shop"], ["--namespace", "shop"]),
        ([KEY, b"/registry/secrets/other/a"], ["--prefix", "/registry/", "--kubernetes"]),
        ([b"/a/$(x) y/1", b"/a/$(x) y/2"], ["--prefix", "/a/$(x) y/"]),
        ([b"/a/\xff\n/1", b"/a/\xff\n/2"], ["--prefix", "/a/"]),
        ([b"--yes/1"], ["--prefix", ""]),
    ],
)
def test_the_command_of_a_burst_selects_its_keys_and_is_safe_in_a_shell(keys, flags):
    (burst,) = summary_of([(key, value) for value in (b"1", None) for key in keys]).bursts

    revision = ["--from-revision", str(len(keys) + 1)]
    assert shlex.split(burst.command) == ["etcdscope", "undelete", *flags, *revision]


@pytest.fixture
def snapshot(tmp_path):
    puts = [Put(key, value, n + 1) for n, (key, value) in enumerate(each_second(100))]
    path = tmp_path / "snapshot.db"
    path.write_bytes(Written().database({b"key": history([*puts, Put(KEY, None)])}, trailer=True))
    return path


def test_a_file_is_summarized_as_text_and_as_json(snapshot, capsys):
    assert main(["registry", "changes", str(snapshot)]) == 0
    text = capsys.readouterr().out
    assert main(["registry", "changes", str(snapshot), "--json", "--to-revision=11"]) == 0
    printed = json.loads(capsys.readouterr().out)

    assert text.startswith(f"a rewrites {KEY.decode()}, 60 times a minute: 100 % of the bytes")
    assert "--from-revision 101" in text
    jsonschema.validate(printed, schema())
    assert (printed["writes"], printed["complete"]) == (10, True)


def test_a_damaged_file_gives_an_incomplete_summary(snapshot, capsys):
    data = bytearray(snapshot.read_bytes())
    data[4 * 4096 : 5 * 4096] = bytes(4096)
    snapshot.write_bytes(data)

    assert main(["registry", "changes", str(snapshot), "--json"]) == 1
    printed = json.loads(capsys.readouterr().out)
    assert (printed["writes"], printed["complete"]) == (92, False)


@pytest.mark.parametrize(
    ("flags", "complaint"),
    [
        (["--since=soon"], "is not a time"),
        (["--since=1m", "--until=2m"], "before --since"),
        (["--from-revision=9", "--to-revision=9"], "must be greater"),
        (["--from-revision=900"], "after the last revision"),
        (["--follow"], "needs the live cluster"),
        (["--namespace="], "empty value"),
    ],
)
def test_wrong_flags_are_named(snapshot, capsys, flags, complaint):
    assert main(["registry", "changes", str(snapshot), *flags]) != 0
    assert complaint in capsys.readouterr().err


def test_as_a_plugin_of_kubectl_the_flags_may_come_first(snapshot, capsys, monkeypatch):
    words = ["kubectl-etcdscope", "-n", "shop", "registry", "changes", str(snapshot), "--json"]
    monkeypatch.setattr("sys.argv", words)

    assert kubectl() == 0
    assert json.loads(capsys.readouterr().out)["writes"] == 100


def test_a_spooled_snapshot_reads_like_its_file_and_is_not_readable_on_disk(snapshot):
    data, spool = snapshot.read_bytes(), SpooledSnapshot()
    for start in range(0, len(data), 1000):
        spool.append(data[start : start + 1000], len(data) - start)

    with (
        spool.open() as copy,
        BoltFile(snapshot) as file,
        os.fdopen(spool.descriptor(), "rb") as raw,
    ):
        raw.seek(0)
        assert KEY not in raw.read()
        assert [*copy.bucket_ascending(b"key")] == [*file.bucket(b"key")][::-1]
        assert copy.intact()
    spool.close()


@pytest.mark.parametrize(
    "samples",
    [[(T + 564, 81)], [(T - 900, 1), (T + 564, 81)]],
    ids=["no earlier sample", "the last one is from long before the period"],
)
def test_writes_that_may_be_older_than_the_period_are_not_dated_into_it(samples):
    times = RevisionTimes()
    times.add_earlier([*samples, (T + 600, 82)])
    writes = [(b"/registry/configmaps/runaway/%d" % n, b"x" * 1000) for n in range(80)]
    writes += [(b"/later/a", b"x"), (b"/later/b", b"x")]

    found = summary_of(writes, ChangeQuery(since=T + 300), times)

    assert period_headline(found) == (
        "An unknown client created 80 ConfigMaps in runaway: 100 % of the bytes written,"
        " at unknown times."
    )
    assert found.since is None
    assert found.notes[0].startswith("The revisions up to 81 have no known time")
    assert "Kubernetes" not in found.notes[0]
