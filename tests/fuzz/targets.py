"""Everything that reads what others write: one function each, which takes any bytes.

A target fails with any exception that the parser does not announce. What it reads goes on to where
the agent would take it: readings are judged by all detectors, and written to a recording.
"""

import asyncio
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile
from typing import Any, Final, TypeVar

import msgspec
from google.protobuf.message import DecodeError
from prometheus_client.parser import text_string_to_metric_families
from tests.agent.sources.fakes import ENDPOINT, FakeClient, FakePages
from tests.fuzz.repaired import database, recording, wal

from etcdscope.agent.monitoring.scraped import ScrapedJudge
from etcdscope.agent.sources.kubernetes import apiserver
from etcdscope.agent.sources.logs.lines import Splitter
from etcdscope.agent.sources.logs.source import LogSource
from etcdscope.agent.sources.metrics import MetricsSource
from etcdscope.agent.sources.node_exporter import Exporter
from etcdscope.agent.sources.procfs.unit_syntax import (
    command_words,
    file_variables,
    service_settings,
    unit_variables,
)
from etcdscope.agent.sources.prometheus.discovery import TargetDiscovery
from etcdscope.agent.sources.prometheus.history import PrometheusHistory, Span
from etcdscope.agent.sources.prometheus.selectors import Scope
from etcdscope.agent.sources.raft_status import RaftStatusSource
from etcdscope.agent.sources.registry import offline
from etcdscope.agent.sources.registry.tally import KeyspaceTally
from etcdscope.agent.sources.samples import MalformedError
from etcdscope.agent.sources.start_options import fetch_start_options, fetch_v2_keys
from etcdscope.agent.sources.status import StatusSource
from etcdscope.agent.sources.sums import StreamingParser
from etcdscope.agent.store.codec import FrameError, FrameTally, decode, encode
from etcdscope.agent.store.recording import Recording, RecordingError
from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.cli.configuration import file as configuration
from etcdscope.clients.etcd import answers, chains, mvcc
from etcdscope.clients.etcd.bolt.file import FileError
from etcdscope.clients.etcd.certificates import read_certificate
from etcdscope.clients.etcd.channel import MAX_RESPONSE_BYTES, message_of
from etcdscope.clients.etcd.config_file import file_settings
from etcdscope.clients.etcd.errors import EtcdError, SettingsError
from etcdscope.clients.etcd.gateway import Gateway
from etcdscope.clients.etcd.mvcc import MalformedMessageError
from etcdscope.clients.etcd.proto import message, method
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.etcd.start_settings import StartError, parse_config_file
from etcdscope.clients.etcd.start_validation import refusals
from etcdscope.clients.etcd.stored_members import stored_members
from etcdscope.clients.etcd.v2data import v2_data
from etcdscope.clients.kubernetes import kubeconfig as kube
from etcdscope.clients.kubernetes import objects
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.clients.net.http2 import Http2Connection
from etcdscope.clients.net.http_connection import (
    FragmentedAnswerError,
    HttpConnection,
    LongAnswerError,
)
from etcdscope.clients.net.http_pool import HttpAnswer
from etcdscope.clients.prometheus.client import PrometheusAccess, PrometheusClient
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.runner import DETECTOR_FAILED
from etcdscope.core.diagnose.step import State, step
from etcdscope.inputs import zstd
from etcdscope.model.protocols import Evaluation
from etcdscope.model.public import contract
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import HASHED, MEMBER_LIST
from etcdscope.model.source import SourceName
from etcdscope.tools.explain import explain
from etcdscope.tools.explain.answers import answer_text
from etcdscope.tools.explain.rendering import page
from etcdscope.tools.inspect.database import check_database
from etcdscope.tools.inspect.member import inspect_path
from etcdscope.tools.inspect.recovery import conclude
from etcdscope.tools.logs.command import add_files
from etcdscope.tools.logs.digest import LogDigest
from etcdscope.tools.logs.objects import objects as objects_of
from etcdscope.tools.logs.text import logs
from etcdscope.tools.registry.objects import registry_object
from etcdscope.tools.registry.text import registry
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes.edits import make_new
from etcdscope.tools.undelete.kubernetes.stored import parse_object
from etcdscope.ui.federation.agent import CLUSTERS, MALFORMED, RemoteAgent, parsed
from etcdscope.ui.federation.clusters import Federation
from etcdscope.ui.federation.metrics import merged

Target = Callable[[bytes], None]
Answer = TypeVar("Answer")

NOW: Final = 1_795_330_000.0


@dataclass(frozen=True)
class FuzzTarget:
    """A target, and the recorded files under ``tests/recorded`` from which it begins."""

    run: Target
    seeds: tuple[str, ...]


TARGETS: dict[str, FuzzTarget] = {}


def target(*seeds: str) -> Callable[[Target], Target]:
    def add(run: Target) -> Target:
        TARGETS[run.__name__.replace("_", "-")] = FuzzTarget(run, seeds)
        return run

    return add


# --- pages over HTTP ------------------------------------------------------------------------------


@target("metrics/3.*/member1.txt.zst", "metrics/*/nospace.member1.txt.zst")
def metrics(data: bytes) -> None:
    """Two scrapes, divided by a zero byte: the second one is read by what has changed."""
    first, _, second = data.partition(b"\0")
    followed, alone = FakePages(first), MetricsSource(FakePages(second or first))
    source = MetricsSource(followed)
    taken(done(source.read(ENDPOINT, NOW)))
    followed.body = second or first
    again, fresh = (done(one.read(ENDPOINT, NOW)) for one in (source, alone))
    assert _values(again) == _values(fresh), "the last scrape changes what this one says"
    taken(again)


@target("kubernetes/metrics.txt.zst")
def apiserver_metrics(data: bytes) -> None:
    page, _, body = data.partition(b"\0")
    apiserver.parse_readyz(ready=True, page=page.decode(errors="replace"))
    sums = StreamingParser(apiserver._NAMES)
    with suppress(MalformedError):
        for line in body.split(b"\n"):
            sums.take(line)
    taken(
        _reading(SourceName.APISERVER, *apiserver.keep_newest_cache_revision(sums.observations()))
    )


@target("host/*.txt.zst")
def node_exporter(data: bytes) -> None:
    exporter = Exporter(FakePages(data), "http://10.0.0.1:9100")
    with suppress(EtcdError, MalformedError):
        taken(_reading(SourceName.HOST, *done(exporter.read())))


@target("raftvars/*/*.json")
def debug_vars(data: bytes) -> None:
    pages = FakePages(data)
    taken(done(RaftStatusSource(pages).read(ENDPOINT, NOW)))
    done(fetch_start_options(pages, ENDPOINT))
    done(fetch_v2_keys(pages, ENDPOINT))


@target()
def http(data: bytes) -> None:
    """An answer in packets, divided by zero bytes."""

    async def ask() -> None:
        connection = HttpConnection()
        connection.connection_made(_Wire())
        asking = asyncio.create_task(connection.ask(b"", 1000))
        await asyncio.sleep(0)
        for packet in data.split(b"\0"):
            connection.data_received(packet)
        connection.connection_lost(None)
        with suppress(LongAnswerError, FragmentedAnswerError, EOFError, ValueError):
            assert len((await asking).body) <= 1000

    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(ask())


@target()
def http2(data: bytes) -> None:
    """Frames that answer two calls, in packets of 23 bytes."""

    async def ask() -> None:
        connection = Http2Connection()
        connection.connection_made(_Wire())
        calls = [asyncio.create_task(connection.ask(b"", bytes(n), 1000)) for n in (5, 70_000)]
        await asyncio.sleep(0)
        for start in range(0, len(data), 23):
            connection.data_received(data[start : start + 23])
        connection.connection_lost(None)
        for call in calls:
            with suppress(LongAnswerError, FragmentedAnswerError, EOFError, ValueError, EtcdError):
                assert len(message_of(await call, ENDPOINT)) <= 1000

    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(ask())


class _Wire(asyncio.Transport):
    def write(self, data: object) -> None:
        pass

    def get_write_buffer_size(self) -> int:
        return 0

    def is_closing(self) -> bool:
        return False

    def abort(self) -> None:
        pass


@target()
def other_agent(data: bytes) -> None:
    """The list of clusters, a stream of events, and metrics, divided by zero bytes."""
    listed, _, rest = data.partition(b"\0")
    streamed, _, measured = rest.partition(b"\0")
    agent = RemoteAgent(AgentAddress("m1:2390"))
    page = Federation([agent], lambda: NOW)
    with suppress(*MALFORMED):
        page.take(agent, CLUSTERS, listed)
    for block in streamed.split(b"\n\n"):
        with suppress(*MALFORMED):
            name, event, _ = parsed(block)
            page.take(agent, name, event)
    for cluster in page.clusters.values():
        cluster.summary()
    assert [*text_string_to_metric_families(merged({"m1:2390": measured}))]


@target()
def prometheus(data: bytes) -> None:
    """The same answer to all queries: to find clusters, and to read their members."""
    client = PrometheusClient(PrometheusAccess("http://10.0.0.1:9090"))
    client._http = _Posted(data)  # type: ignore[assignment]
    history = PrometheusHistory(client)
    with suppress(PrometheusError), closing(asyncio.new_event_loop()) as loop:
        ran = loop.run_until_complete
        for cluster in ran(TargetDiscovery(client, Scope()).clusters(NOW - 60, NOW)):
            calls = ran(history.grpc_matchers(cluster.targets, NOW - 60, NOW))
            scrapes = ran(history.scrapes(cluster.targets, NOW - 60, NOW, calls))
            judge = ScrapedJudge(cluster, State(DETECTORS))
            for _ in judge.judge(Span.of(scrapes, NOW, last=False)):
                pass


# --- etcd's calls ---------------------------------------------------------------------------------


@target()
def grpc(data: bytes) -> None:
    """The first byte chooses the call."""
    name = ("StatusResponse", "MemberListResponse", "HashKVResponse")[data[0] % 3 if data else 0]
    with suppress(DecodeError):
        _called(message(name).FromString(data[1:]))


@target()
def gateway(data: bytes) -> None:
    for name, service in (("Status", "Maintenance"), ("MemberList", "Cluster")):
        asked = Gateway(parse_endpoint(ENDPOINT), Security(), MAX_RESPONSE_BYTES)
        asked._http = _Posted(data)  # type: ignore[assignment]
        wanted = method(service, name)
        with suppress(EtcdError):
            _called(done(asked.unary(wanted, wanted.request(), "")))


@target()
def keys(data: bytes) -> None:
    """An answer to Range, as a count of keys reads it."""
    tally = KeyspaceTally(with_history=True)
    with suppress(MalformedMessageError):
        for key in mvcc.parse_range_page(data).keys:
            tally.add_live_key(key)
            tally.add_revision(key.key, key.value_bytes, tombstone=False)
    assert tally.cells() is not None
    assert len(tally.largest) >= len(tally.rewritten)
    tally.orphans()


@target()
def certificate(data: bytes) -> None:
    with suppress(ValueError):
        read_certificate(data)


@target()
def kubernetes_objects(data: bytes) -> None:
    with suppress(msgspec.DecodeError, UnicodeDecodeError):
        objects.lease_renewed(data)
    for kind, reduced in _REDUCED.items():
        with suppress(msgspec.DecodeError, UnicodeDecodeError):
            reduced(msgspec.json.decode(data, type=kind))


_REDUCED: Final[Mapping[type, Callable[[Any], object]]] = {
    objects.NodeObject: objects.node,
    objects.PodObject: objects.static_pod,
    objects.KubernetesNamespace: objects.leaving,
    objects.ApiServiceObject: objects.unavailable,
    objects.CronObject: objects.backup_job,
}


# --- text -----------------------------------------------------------------------------------------


@target("logs/*.log.gz", "cases/*.log")
def log(data: bytes) -> None:
    """As the agent follows it, and as `logs` reads it from a file."""
    source = LogSource("m1", _Lines(data))
    taken(done(source.read(source.endpoint, NOW)))
    digest = LogDigest()
    with file(data) as path, suppress(SettingsError):
        add_files(digest, f"m1={path}")
        assert msgspec.json.encode(objects_of(digest))
        assert logs(digest)


@target("healthy/*.tar.gz")
def bundle(data: bytes) -> None:
    with file(data) as path, suppress(SettingsError):
        add_files(LogDigest(), str(path))


@target("cases/*", "etcdctl/*.txt")
def paste(data: bytes) -> None:
    text = data.decode(errors="replace")
    if found := answer_text(f"{text}\n"):
        page(found, 80)
    explain(text[:600])


@target()
def stored_object(data: bytes) -> None:
    with suppress(KeyRejectedError):
        stored = parse_object(data)
        make_new(stored)
        stored.request()


@target()
def kubeconfig(data: bytes) -> None:
    with file(data) as path, suppress(SettingsError):
        kube.of_files([path])


@target()
def etcd_config_file(data: bytes) -> None:
    file_settings(data)
    with suppress(StartError):
        list(refusals(parse_config_file(data, "etcd.yml", 5), 5))


@target()
def systemd_files(data: bytes) -> None:
    text = data.decode(errors="replace")
    command_words(text, file_variables(text) | unit_variables(service_settings([text])))


@target()
def pem_file(data: bytes) -> None:
    chains.pem_chain(data)
    chains.revoked_serials(data)


@target()
def settings(data: bytes) -> None:
    with file(data) as path, suppress(SettingsError):
        configuration.read(path)


# --- files ----------------------------------------------------------------------------------------


@target()
def database_file(data: bytes) -> None:
    with file(database(data)) as path, suppress(FileError):
        check_database(path, lambda _: None)
        stored_members(path)
        count = offline.count_file(path)
        assert msgspec.json.encode(registry_object(count))
        assert registry(count)


@target()
def v2_files(data: bytes) -> None:
    """A snapshot of raft and a WAL, divided by four zero bytes."""
    snapshot, _, segment = data.partition(b"\0\0\0\0")
    files = {"member/snap/1-1.snap": snapshot, "member/wal/0-0.wal": segment}
    with folder(files) as path, suppress(FileError):
        v2_data(path)


@target()
def wal_segment(data: bytes) -> None:
    """As it is, and as records with valid checksums."""
    for segment in (data, wal(data)):
        with folder({"member/wal/0-0.wal": segment}) as path:
            report = conclude(inspect_path(str(path)))
            assert report.status == "damaged"  # it has no database
            assert msgspec.json.encode(report)


@target()
def recording_file(data: bytes) -> None:
    with file(recording(data)) as path, suppress(RecordingError):
        read = Recording(path)
        assert str(list(read)) is not None
        assert str(read.loss) is not None


@target()
def recording_frame(data: bytes) -> None:
    """What is decoded is judged and told, as `replay` does."""
    packed = zstd.compress(data, 1)
    state = State(DETECTORS)
    with suppress(FrameError):
        for evaluation in decode(packed, FrameTally()):
            state, events = step(state, evaluation.readings, evaluation.now)
            for event in events:
                contract.line(event)


# --- what they share ------------------------------------------------------------------------------


def taken(*readings: Reading) -> None:
    """Judge readings, and record them: both must accept whatever a source lets in."""
    state, _ = step(State(DETECTORS), readings, NOW)
    failed = [f.traceback for f in state.judged.findings if f.detector == DETECTOR_FAILED]
    assert not failed, failed[0]
    (again,) = decode(encode([Evaluation(NOW, readings)]), FrameTally())
    assert len(again.readings) == len(readings)


def done(coroutine: Coroutine[Any, Any, Answer]) -> Answer:
    """Return what a coroutine returns that waits for nothing, but may let others run."""
    try:
        while True:
            coroutine.send(None)
    except StopIteration as stop:
        return stop.value  # type: ignore[no-any-return]


@contextmanager
def file(data: bytes) -> Iterator[Path]:
    """Yield a file that no crash leaves behind."""
    with TemporaryFile() as unnamed:
        unnamed.write(data)
        unnamed.flush()
        yield Path(f"/proc/self/fd/{unnamed.fileno()}")


@contextmanager
def folder(files: Mapping[str, bytes]) -> Iterator[Path]:
    with TemporaryDirectory(prefix="etcdscope-fuzz-") as where:
        for name, data in files.items():
            path = Path(where) / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(data)
        yield Path(where)


class _Lines:
    """The lines of one batch."""

    skipped, at_end = 0, True

    def __init__(self, data: bytes) -> None:
        splitter = Splitter()
        self._lines = [*splitter.split(data), *splitter.end()]

    async def batch(self, _: float) -> list[bytes]:
        return self._lines

    async def aclose(self) -> None:
        pass


class _Posted:
    """An HTTP client to which every POST gives the same answer."""

    def __init__(self, body: bytes) -> None:
        self._body = body

    async def post(self, *_: object, **__: object) -> HttpAnswer:
        return HttpAnswer(200, {}, self._body, 0.002)

    get = post


def _called(found: Any) -> None:
    if hasattr(found, "raftTerm"):
        client = FakeClient(answers.status(found))
        taken(done(StatusSource(lambda _: client).read(ENDPOINT, NOW)))
    elif hasattr(found, "members"):
        members = answers.membership(found, linearizable=True).list
        taken(_reading(SourceName.MEMBERS, Observation(MEMBER_LIST, members)))
    else:
        hashed = answers.hash_kv(found, (3, 6, 0))
        taken(_reading(SourceName.HASHES, Observation(HASHED, float(hashed.hash))))


def _reading(source: SourceName, *seen: Observation) -> Reading:
    return Reading(source, ENDPOINT, NOW, 0.002, "8e9e05c52164694d", seen)


def _values(reading: Reading) -> str:
    """Return what was read as text, in which a NaN equals itself, without measured times."""
    seen = sorted(repr(one) for one in reading.observations if "seconds" not in one.signal.name)
    return f"{reading.failure} {reading.member} {seen}"
