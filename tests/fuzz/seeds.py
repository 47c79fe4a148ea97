"""From which inputs fuzzing begins: recorded ones, and small ones of what nobody recorded."""

import gzip
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding
from google.protobuf import json_format
from hpack import Encoder
from tests.agent.store.evaluations import Cluster
from tests.clients.etcd import raft_files
from tests.clients.etcd.bolt.written import Put, Written, history
from tests.fuzz.targets import NOW, TARGETS

from etcdscope.agent.store.codec import encode
from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.clients.etcd.proto import Message, message
from etcdscope.clients.net.http2 import frame, header_block
from etcdscope.inputs import zstd
from etcdscope.model.signal import SERVER_ID, SERVER_VERSION, UP
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.federation.clusters import Federation
from etcdscope.ui.web.events import encode_event

RECORDED = Path(__file__).parents[1] / "recorded"
# Longer inputs are slow to change; a few lines of each kind are enough.
_LONGEST = 16_384


def seeds(name: str) -> Iterator[bytes]:
    """Yield the first inputs of a target."""
    for pattern in TARGETS[name].seeds:
        for path in sorted(RECORDED.glob(pattern)):
            yield _unpacked(path)[:_LONGEST]
    if name in _MADE:
        yield from _MADE[name]()


def _unpacked(path: Path) -> bytes:
    data = path.read_bytes()
    if path.suffix == ".zst":
        return zstd.decompress(data)
    return gzip.decompress(data) if path.suffix == ".gz" else data


def _grpc() -> Iterator[bytes]:
    for call, answer in enumerate(_answers()):
        yield bytes([call]) + answer.SerializeToString()


def _gateway() -> Iterator[bytes]:
    yield from (json_format.MessageToJson(answer).encode() for answer in _answers())
    yield b'{"code":16,"error":"etcdserver: invalid auth token"}'


def _answers() -> Iterator[Message]:
    header = {"cluster_id": 7, "member_id": 8, "revision": 9, "raft_term": 2}
    status = {"version": "3.5.9", "dbSize": 1, "leader": 8, "errors": ["memberID:8 alarm:NOSPACE "]}
    member = {"ID": 8, "name": "a", "peerURLs": ["http://a:2380"], "clientURLs": ["http://a:2379"]}
    yield message("StatusResponse")(header=header, **status)
    yield message("MemberListResponse")(header=header, members=[member])
    yield message("HashKVResponse")(header=header, hash=5)


def _other_agent() -> Iterator[bytes]:
    page = Federation([RemoteAgent(AgentAddress("prod"))], lambda: NOW)
    summary = msgspec.json.encode(page.clusters["prod"].summary())
    listed = b'{"at":1,"clusters":[%s]}' % summary
    streamed = encode_event("cluster", 1, summary) + encode_event("incident", 2, b'{"key":"prod"}')
    about = b"# HELP margin Voters.\n# TYPE margin gauge\n"
    yield b"\0".join((listed, streamed, about + b'margin{cluster="prod"} 1.0\nmargin 2e+09\n'))


def _prometheus() -> Iterator[bytes]:
    """An answer to every query: the series of a member, with its ids and its peer's."""
    target = {"instance": "a:2379", "server_id": "a1", "Remote": "b1", "server_version": "3.5.9"}
    call = {"grpc_method": "Put", "grpc_code": "OK"}
    names = {
        **{key: {} for key in (UP, SERVER_ID, SERVER_VERSION, "etcd_server_has_leader")},
        "grpc_server_handled_total": call,
        "etcd_disk_wal_fsync_duration_seconds_bucket": {"le": "+Inf"},
        "etcd_disk_wal_fsync_duration_seconds_sum": {},
    }
    values = [(NOW - 30 + 15 * number, "1") for number in range(3)]
    series: list[dict[str, object]] = [
        {"metric": {"__name__": name, **target, **more}, "values": values, "value": values[0]}
        for name, more in names.items()
    ]
    yield msgspec.json.encode({"data": {"result": series}})


def _keys() -> Iterator[bytes]:
    pods = [{"key": b"/registry/pods/a/%d" % n, "value": b"k8s\0", "version": n} for n in range(3)]
    yield message("RangeResponse")(kvs=pods, count=3, more=True).SerializeToString()


def _certificate() -> Iterator[bytes]:
    key = ed25519.Ed25519PrivateKey.from_private_bytes(bytes(32))
    at = datetime(2026, 1, 1, tzinfo=UTC)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "m1")])
    made = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, at, at + timedelta(days=9))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("m1")]), critical=False)
        .sign(key, None)
    )
    yield made.public_bytes(Encoding.DER)


def _pem_file() -> Iterator[bytes]:
    for der in _certificate():
        yield x509.load_der_x509_certificate(der).public_bytes(Encoding.PEM)


def _systemd_files() -> Iterator[bytes]:
    yield b"""[Service]
Environment="ETCD_NAME=m1" DIR=/var/lib/etcd
EnvironmentFile=-/etc/default/etcd
ExecStart=/usr/bin/etcd --data-dir=${DIR} \\
  $DAEMON_ARGS
"""


def _kubernetes_objects() -> Iterator[bytes]:
    for path in sorted(RECORDED.glob("kubernetes/*.json.zst")):
        for item in msgspec.json.decode(_unpacked(path)).get("items", [])[:2]:
            yield msgspec.json.encode(item)


def _kubeconfig() -> Iterator[bytes]:
    yield b"""apiVersion: v1
current-context: a
clusters: [{name: c, cluster: {server: "https://c:6443", certificate-authority-data: QUJD}}]
users: [{name: u, user: {token: t, exec: {command: aws, args: [x], env: [{name: A, value: b}]}}}]
contexts: [{name: a, context: {cluster: c, user: u}}]
"""


def _settings() -> Iterator[bytes]:
    yield b"""[clusters.a]
endpoints = ["https://a:2379"]
cacert = "ca.crt"
logs = { a = "/var/log/etcd.log" }
[agent]
listen = "[::1]:9980"
[limits.apply-lag]
warning = 5
"""


def _database() -> Iterator[bytes]:
    pairs = history([Put(b"/registry/pods/a/%d" % (n % 5), b"k8s\0" * n) for n in range(12)])
    member = (b"8e9e05c52164694d", b'{"id":10276657743932975437,"isLearner":true}')
    rest = {b"members": [member], b"meta": [(b"finishedCompactRev", bytes(17))], b"lease": []}
    yield Written(1024, 4).database({b"key": pairs, **rest}, trailer=True)
    yield Written(1024).database({b"key": pairs[:2], **rest})


def _v2() -> Iterator[bytes]:
    store = b'{"Root":{"Children":{"0":{},"1":{"Children":{"old":{}}}}}}'
    request = raft_files.built("Request", method=b"PUT", path=b"/1/old")
    wal = raft_files.segment([raft_files.entry(2, request)])
    yield raft_files.snapshot_file(1, store) + bytes(4) + wal


def _wal() -> Iterator[bytes]:
    records = [raft_files.identity(), *raft_files.writes(1, 3), raft_files.marker(2)]
    yield raft_files.segment(records) + bytes(64)
    yield b"".join(bytes([kind, len(data)]) + data for kind, data in records)


def _frame() -> Iterator[bytes]:
    yield zstd.decompress(encode(Cluster().take(8)))


def _recording() -> Iterator[bytes]:
    header = b"\x82\xa6format\x01\xa7cluster\xa1c"
    blocks = {b"H": header, b"F": encode(Cluster().take(8)), b"E": b"\x81\xabevaluations\x08"}
    yield b"".join(k + len(data).to_bytes(2, "little") + data for k, data in blocks.items())


def _http() -> Iterator[bytes]:
    yield b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no\0k"
    yield b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nA: b\r\n\r\n"
    yield b"HTTP/1.0 200 OK\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\nok"


def _http2() -> Iterator[bytes]:
    head = header_block([(":status", "200"), ("content-type", "application/grpc")])
    begun = frame(4, 0, 0, b"\0\4\0\1\0\0") + frame(8, 0, 0, b"\0\1\0\0") + frame(6, 0, 0, bytes(8))
    answer = frame(1, 4, 1, head) + frame(0, 8, 1, b"\1\0\0\0\0\2ok\0")
    yield begun + answer + frame(1, 5, 1, Encoder().encode([("grpc-status", "0")]))
    failed = Encoder().encode([("grpc-status", "14"), ("grpc-message", "etcdserver: no%20leader")])
    yield begun + frame(1, 1, 3, head) + frame(9, 4, 3, failed) + frame(7, 0, 0, bytes(8))


def _stored_object() -> Iterator[bytes]:
    recorded = (RECORDED / "undelete" / "values.json").read_bytes()
    yield from msgspec.json.decode(recorded, type=dict[str, bytes]).values()


_MADE = {
    "stored-object": _stored_object,
    "http": _http,
    "http2": _http2,
    "grpc": _grpc,
    "gateway": _gateway,
    "other-agent": _other_agent,
    "prometheus": _prometheus,
    "keys": _keys,
    "kubernetes-objects": _kubernetes_objects,
    "certificate": _certificate,
    "pem-file": _pem_file,
    "systemd-files": _systemd_files,
    "kubeconfig": _kubeconfig,
    "etcd-config-file": lambda: iter([b"name: m1\nenable-v2: true\nlog-outputs: [stderr]\n"]),
    "settings": _settings,
    "database-file": _database,
    "v2-files": _v2,
    "wal-segment": _wal,
    "recording-frame": _frame,
    "recording-file": _recording,
}
