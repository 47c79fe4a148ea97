"""The manual."""

import re

import msgspec
import pytest
from tests.agent.sources import recorded
from tests.output.screens import Shows

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import errors, messages, metrics, signals, terms
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.grpc_codes import CODES, Code
from etcdscope.model.signal import BY_METRIC, TABLE
from etcdscope.tools.explain import ManualPage, alike, explain, page
from etcdscope.tools.explain.causes import index
from etcdscope.tools.explain.lookups import everything
from etcdscope.tools.explain.messages import message_page

CAUSES = {detector.id for detector in DETECTORS}
_TYPE = re.compile(rb"^# TYPE (\S+) ", re.MULTILINE)


def test_a_page_of_a_cause(shows: Shows) -> None:
    made_up = ManualPage(
        "member-frozen",
        "cause",
        "member",
        "The process exists but does nothing.",
        {"Signal": "its port accepts connections, but nothing has answered for over a second."},
        "Requests through it hang; if it leads, writes wait until the others elect a new leader.",
        (Step("See whether it is stopped.", "ps -o stat -C etcd"), Step("Continue it.")),
        explains=("leader-changed", "link-lossy"),
        explained_by=("quorum-lost",),
    )

    shows("explain-member-frozen-80", page(made_up, 80))


def test_a_page_of_an_error(shows: Shows) -> None:
    made_up = ManualPage(
        "etcdserver: mvcc: database space exceeded",
        "error",
        "of etcd",
        "The database of at least one member has reached its quota, and writes are refused.",
        {"gRPC code": "RESOURCE_EXHAUSTED (8)", "Returned by": "Put, Txn, LeaseGrant"},
        runbook=(Step("See who raised the alarm.", "etcdctl alarm list"),),
        because=("history was never compacted", "space was freed, but never given back"),
        isnt="a full disk: etcd with a full disk ends",
        causes=("quota-exhausted", "db-fragmented"),
    )

    shows("explain-error-80", page(made_up, 80))


# --- causes, signals, words ----------------------------------------------------------------------


@pytest.mark.parametrize("name", [n for n in TABLE if n.replace("_", "-") not in CAUSES])
def test_every_signal_has_a_page(name: str) -> None:
    found = explain(name)

    assert found is not None
    assert found.kind in {"signal", "word"}  # a word that is a signal's name as well tells both
    assert signals()[name] in {found.says, found.facts.get("Signal")}


@pytest.mark.parametrize("word", ["wal_fsync", "wal-fsync", "WAL_FSYNC"])
def test_signal_is_found_in_any_spelling(word: str) -> None:
    found = explain(word)

    assert found is not None
    assert found.name == "wal_fsync"
    assert "wal-fsync-slow" in found.used_by


def test_signal_page_lists_detectors_that_use_it_in_their_code() -> None:
    found = explain("farewell")

    assert found is not None
    assert "member-stopped" in found.used_by


def test_cause_page_lists_causes_and_effects() -> None:
    found = explain("member-down")

    assert found is not None
    assert "leader-changed" in found.explains
    assert "quorum-lost" in found.explained_by


@pytest.mark.parametrize(
    ("said", "word"),
    [("quorum", "quorum"), ("Learners", "learner"), ("TERM", "term"), ("margin", "margin"),
     ("defrag", "defragmentation"), ("NOSPACE", "alarm"), ("wal fsync", "wal fsync")],
)  # fmt: skip
def test_a_word_is_explained(said: str, word: str) -> None:
    found = explain(said)

    assert found is not None
    assert (found.name, found.kind) == (word, "word")


def test_every_term_has_a_page() -> None:
    assert [name for name in terms() if explain(name) is None] == []


# --- errors --------------------------------------------------------------------------------------


def test_every_error_has_a_page_with_a_runbook() -> None:
    assert [text for text in errors() if not (found := explain(text)) or not found.runbook] == []


@pytest.mark.parametrize(
    ("said", "name"),
    [
        pytest.param("300", "300 Raft Internal Error", id="v2 by number"),
        pytest.param("14", "UNAVAILABLE", id="gRPC by number"),
        pytest.param("RESOURCE_EXHAUSTED", "RESOURCE_EXHAUSTED", id="gRPC by name"),
        pytest.param("no leader", "etcdserver: no leader", id="without the prefix"),
        pytest.param(
            '{"level":"warn","caller":"v3rpc/x.go","error":"etcdserver: too many requests"}',
            "etcdserver: too many requests",
            id="a log line",
        ),
        pytest.param(
            "Unable to connect: rpc error: code = Unknown desc = ETCDSERVER: Leader Changed",
            "etcdserver: leader changed",
            id="through an API server",
        ),
    ],
)
def test_error_is_found_in_a_question(said: str, name: str) -> None:
    found = explain(said)

    assert found is not None
    assert found.name == name
    assert found.because or found.isnt
    assert found.runbook


@pytest.mark.parametrize(
    ("said", "name"),
    [
        pytest.param(
            "rpc error: code = DataLoss desc = something new", "DATA_LOSS", id="a code in a line"
        ),
        pytest.param(
            "histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 1",
            "etcd_disk_wal_fsync_duration_seconds",
            id="a query",
        ),
    ],
)
def test_name_within_a_text_is_found(said: str, name: str) -> None:
    found = explain(said)

    assert found is not None
    assert found.name == name


def test_page_of_a_full_database() -> None:
    found = explain("etcdserver: mvcc: database space exceeded")

    assert found is not None
    assert len(found.because) >= 3
    assert "full disk" in found.isnt
    assert set(found.causes) <= CAUSES
    assert "quota-exhausted" in found.causes
    runs = " ".join(step.run for step in found.runbook)
    assert all(command in runs for command in ("alarm list", "compact", "defrag", "alarm disarm"))


@pytest.mark.parametrize("code", [pytest.param(c, id=c.name) for c in CODES])
def test_every_code_has_a_page(code: Code) -> None:
    found = explain(str(code.number))

    assert found is not None
    assert found.name == code.name


# --- metrics -------------------------------------------------------------------------------------


# What an API server measures of etcd, of its watch cache and of encryption at rest.
_OF_STORAGE = re.compile(
    "etcd_|grpc_|watch_cache_|apiserver_(cache|envelope|init|resource|storage|terminated_w|watch)_"
)


def families() -> set[str]:
    """Return the families in the recordings: all of etcd's, and the API server's of storage."""
    etcd = b"".join(recorded.metrics(which) for which in recorded.METRICS)
    apiserver = {name.decode() for name in _TYPE.findall(recorded.apiserver_metrics())}
    return {name.decode() for name in _TYPE.findall(etcd)} | {
        name for name in apiserver if _OF_STORAGE.match(name)
    }


@pytest.mark.parametrize("name", sorted(families()))
@pytest.mark.exhaustive_sampled
def test_every_metric_of_the_recordings_is_explained(name: str) -> None:
    found = explain(name)

    assert found is not None
    assert (found.name, found.kind) == (name, "metric")
    assert found.facts["Kind"]
    assert found.facts.get("Pitfall") or found.facts.get("Healthy") or found.used_by or found.causes


def test_every_metric_has_its_own_text() -> None:
    reported: dict[str, list[str]] = {}
    for name in families():
        if name in metrics():  # others share the entry of their group
            found = explain(name)
            assert found is not None
            reported.setdefault(found.says, []).append(name)

    assert [names for names in reported.values() if len(names) > 1] == []


@pytest.mark.parametrize(
    ("gone", "now"),
    [
        ("etcd_db_total_size_in_bytes", "apiserver_storage_size_bytes (since 1.28)"),
        ("apiserver_storage_db_total_size_in_bytes", "apiserver_storage_size_bytes (since 1.28)"),
        ("apiserver_storage_objects", "apiserver_resource_objects (since 1.34)"),
        ("etcd_debugging_mvcc_put_total", "etcd_mvcc_put_total"),
    ],
)
def test_a_metric_that_is_gone_names_its_successor(gone: str, now: str) -> None:
    found = explain(gone)

    assert found is not None
    assert found.facts["Replaced by"].startswith(now)
    assert now.partition(" ")[0] in found.runbook[0].run


def test_every_metric_of_a_signal_has_a_page() -> None:
    assert [name for name in BY_METRIC if name.removesuffix("_count") not in metrics()] == []


@pytest.mark.parametrize(
    "word",
    ["etcd_disk_wal_fsync_duration_seconds", "etcd_disk_wal_fsync_duration_seconds_bucket",
     'etcd_disk_wal_fsync_duration_seconds{le="1"}', "etcd_disk_wal_fsync_duration_seconds_count"],
)  # fmt: skip
def test_metric_is_found_in_any_spelling(word: str) -> None:
    found = explain(word)

    assert found is not None
    assert found.name == "etcd_disk_wal_fsync_duration_seconds"
    assert found.facts["Signal"] == "wal_fsync"
    assert "wal-fsync-slow" in found.used_by


def test_metric_without_suffix_is_found() -> None:
    found = explain("etcd_server_slow_apply")

    assert found is not None
    assert found.name == "etcd_server_slow_apply_total"
    assert "reads" in found.says
    assert "misleads" in found.facts["Pitfall"]


def test_gauge_named_total_is_shown_as_a_gauge() -> None:
    found = explain("etcd_server_proposals_committed_total")

    assert found is not None
    assert found.facts["Kind"].startswith("gauge")


# --- what is unknown -----------------------------------------------------------------------------


def test_similar_names_are_suggested() -> None:
    assert explain("quorm-lost") is None
    assert alike("quorm-lost")[0] == "quorum-lost"
    assert "wal-fsync-slow" in alike("fsync")
    assert "etcdserver: mvcc: database space exceeded" in alike("databse spce exceeded")
    assert "RESOURCE_EXHAUSTED" in alike("resource_exausted")
    assert "etcd_server_slow_apply_total" in alike("etcd_server_slow_aply")
    assert alike("member-was-removd")[0] == "member-was-removed"
    assert alike("zzzz") == ()


@pytest.mark.parametrize("said", ["", "   ", "zzzz", "x" * 100_000, "17", "-1", "…", "\x00"])
def test_nonsense_has_no_page(said: str) -> None:
    assert explain(said) is None


@pytest.mark.exhaustive
def test_every_listed_name_has_a_page() -> None:
    assert [name for name in everything() if explain(name) is None] == []


def test_a_page_is_an_object_as_well() -> None:
    for word in ("wal-fsync-slow", "database space exceeded", "300", "etcd_server_id", "term"):
        found = explain(word)
        assert found is not None
        read = msgspec.json.decode(msgspec.json.encode(found.object()))
        assert read["name"] == found.name
        assert read["says"]


def test_the_index_names_every_cause() -> None:
    printed = "\n".join(line.plain for line in index())

    assert all(detector.id in printed for detector in DETECTORS)


# --- log messages --------------------------------------------------------------------------------

APPLY_LINE = (
    '{"level":"warn","ts":"2026-11-22T07:30:03.123456Z","caller":"etcdserver/util.go:170",'
    '"msg":"apply request took too long","took":"312.1ms","expected-duration":"100ms",'
    '"prefix":"read-only range ","request":"key:\\"/registry/pods/\\" ","response":"size:1200000"}'
)


@pytest.mark.parametrize(
    ("said", "kind"),
    [
        pytest.param("apply request took too long", "apply-slow", id="the message"),
        pytest.param("Apply request took too  long", "apply-slow", id="not quite as written"),
        pytest.param(APPLY_LINE, "apply-slow", id="a whole line of zap"),
        pytest.param("warn: slow fdatasync, took 1.4s", "fsync-slow", id="a piece of a line"),
        pytest.param(
            "2026-11-22 07:30:03.123456 I | embed: ready to serve client requests",
            "server-listening",
            id="a text line of 3.4",
        ),
        pytest.param(
            "8e9e05c52164694d became leader at term 7",
            "raft-leader",
            id="raft's own words",
        ),
    ],
)
def test_a_message_of_the_log_has_a_page(said: str, kind: str) -> None:
    found = explain(said)

    assert found is not None
    assert (found.kind, found.facts["Kind"]) == ("message", kind)


def test_error_in_a_line_wins_over_its_message() -> None:
    found = explain(
        '{"level":"fatal","msg":"discovery failed","error":"couldn\'t find local name \\"m4\\" in'
        ' the initial cluster configuration"}'
    )

    assert found is not None
    assert found.says == "--initial-cluster does not contain the member's --name."


def test_a_field_of_the_line_decides_where_an_entry_asks_for_it() -> None:
    line = '{"level":"warn","msg":"rejected connection on client endpoint","error":"%s"}'
    probe, reset = explain(line % "EOF"), explain(line % "connection reset by peer")

    assert probe is not None
    assert reset is not None
    assert "probe" in probe.says
    assert "TLS handshake failed" in reset.says


def test_a_file_that_etcd_may_not_open_is_no_missing_role() -> None:
    found = explain('{"msg":"failed to start","error":"open /var/lib/etcd/x: permission denied"}')

    assert found is not None
    assert found.name == "file-permission-denied"


def test_page_of_a_slow_apply() -> None:
    found = explain("apply request took too long")

    assert found is not None
    assert found.causes == ("range-expensive", "backend-commit-slow", "read-index-slow")
    assert "waited for the leader" in found.because[1]
    assert "slow disk" in found.isnt
    assert found.runbook[0].run == "etcdscope logs etcd.log"
    assert len(found.runbook) > 1


@pytest.mark.exhaustive
def test_every_message_has_its_page() -> None:
    without = [
        (name, text)
        for name, entry in messages().items()
        # Where a field decides, the message alone belongs to another entry.
        for text in (name, *(() if entry.where else entry.messages))
        if not (found := message_page(text)) or found.says != entry.means
    ]

    assert without == []


def test_a_panic_is_explained_by_what_it_says() -> None:
    found = message_page("Nov 22 07:30:03 m1 etcd[812]: panic: removed all voters")

    assert found is not None
    assert found.name == "removed all voters"


def test_the_innermost_error_is_explained() -> None:
    found = message_page(
        '{"level":"fatal","msg":"failed to open WAL","error":"openAtIndex failed: [openAtIndex]'
        ' selectWALFiles failed: readWALNames failed: wal: file not found"}'
    )

    assert found is not None
    assert found.name == "wal: file not found"


def test_message_cut_off_by_a_pager_is_found() -> None:
    found = message_page('"msg":"detected disallowed v2 WAL for stage --v2-deprecation=wr>')

    assert found is not None
    assert found.says == messages()["v2-writes-in-wal"].means
    assert message_page('"msg":"detected dis>') is None


def test_unknown_text_has_no_message_page() -> None:
    assert message_page("the moon is full tonight") is None
    assert message_page("slow") is None


@pytest.mark.parametrize("flag", ["--enable-v2", "-enable-v2", "--enable-v2=true"])
def test_flag_that_a_release_dropped_is_found_by_its_name(flag: str) -> None:
    page = explain(flag)

    assert page
    assert page.name == "flag provided but not defined: -enable-v2"


def test_flag_that_every_release_knows_is_no_trouble() -> None:
    page = explain("--data-dir")

    assert page
    assert page.kind == "flag"
    assert "Releases" not in page.facts


def test_a_page_is_headed_by_the_message_that_was_asked_for() -> None:
    page = explain("URL must not contain a path: http://a:2380/x")

    assert page
    assert page.name == "URL must not contain a path: %s"
