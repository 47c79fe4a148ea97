"""The recorded Kubernetes on a real etcd of the lab: nodes, pods and API servers that fit it."""

import asyncio
import base64
import contextlib
import copy
import json
import re
import ssl
import time
from collections.abc import AsyncIterator, Iterator
from datetime import timedelta
from pathlib import Path

from tests.clients.kubernetes import recorded
from tests.clients.kubernetes.kubelet import Kubelet
from tests.clients.kubernetes.recorded import LEASES, NODES, PODS, Object
from tests.clients.kubernetes.server import TOKEN, FakeKubernetes, serving

from etcdscope_lab.certificates import Authority, Certificates
from etcdscope_lab.cluster import Lab
from etcdscope_lab.programs import find

NODE_NAMES = ("cp-1", "cp-2", "cp-3")
# One small server stands for three API servers, each at an address of its own.
API_ADDRESSES = ("127.0.3.1", "127.0.3.2", "127.0.3.3")


def fit(api: FakeKubernetes, lab: Lab, port: int) -> None:
    """Let a healthy recording tell of the members of a lab, and of API servers at a port."""
    api.lists = recorded.healthy(time.time())
    api.metrics = metrics_of(revision=1, size=1 << 20)
    for index, (node, address) in enumerate(zip(NODE_NAMES, API_ADDRESSES, strict=True)):
        member = lab.member(f"m{index + 1}")
        for one in api.lists[NODES]:
            if one["metadata"]["name"] == node:
                one["status"]["addresses"][0]["address"] = member.address
        for pod in api.lists[PODS]:
            if pod["metadata"]["name"] == f"etcd-{node}":
                pod["spec"]["containers"][0]["command"] = ["etcd", *flags(lab, member.name)]
                pod["status"]["hostIP"] = member.address
            if pod["metadata"]["name"] == f"kube-apiserver-{node}":
                pod["status"]["hostIP"] = member.address
                pod["spec"]["containers"][0]["command"] = [
                    "kube-apiserver",
                    f"--advertise-address={address}",
                    f"--secure-port={port}",
                    f"--etcd-servers={member.client_url}",
                ]


def only_in_pods(api: FakeKubernetes, lab: Lab) -> None:
    """Let only the members' own pods have etcd's certificates, as for people with a kubeconfig."""
    members = {f"etcd-{node}": lab.member(f"m{i + 1}") for i, node in enumerate(NODE_NAMES)}
    files = lab.member("m1").flags.certificates
    assert files is not None
    there = {
        f"/etc/kubernetes/pki/etcd/{name}": str(here)
        for name, here in (
            ("ca.crt", files.ca),
            ("server.crt", files.cert),
            ("server.key", files.key),
        )
    }
    api.kubelet = Kubelet(
        {"etcdctl": str(find("etcdctl", "3.5").path)},
        there,
        lambda pod, port: (next(m.address for of, m in members.items() if pod[-4:] in of), port),
        logs=lambda pod: members[pod].log_path.read_bytes(),
    )
    for pod in api.lists[PODS]:
        if pod["metadata"]["name"] in members:
            container = pod["spec"]["containers"][0]
            for path, here in there.items():
                container["command"] = [w.replace(here, path) for w in container["command"]]


@contextlib.contextmanager
def outside_of_pods(api: FakeKubernetes) -> Iterator[None]:
    """Let etcd run as a service of the nodes, as on Talos, after ``only_in_pods``."""
    before, files = api.lists[PODS], api.kubelet.files
    pods = [p for p in copy.deepcopy(before) if not p["metadata"]["name"].startswith("etcd-")]
    names = ("etcd-client-ca.crt", "etcd-client.crt", "etcd-client.key")
    there = [f"/system/secrets/kubernetes/kube-apiserver/{name}" for name in names]
    for pod in pods:
        if pod["metadata"]["name"].startswith("kube-apiserver"):
            flags = ("etcd-cafile", "etcd-certfile", "etcd-keyfile")
            command = pod["spec"]["containers"][0]["command"]
            command += [f"--{flag}={file}" for flag, file in zip(flags, there, strict=True)]
    api.lists[PODS] = pods
    api.kubelet.files = dict(zip(there, files.values(), strict=True))
    try:
        yield
    finally:
        api.lists[PODS], api.kubelet.files = before, files


def metrics_of(revision: int, size: int) -> bytes:
    """Return the recorded metrics of an API server on an etcd of that revision and size."""
    body = recorded.raw("metrics.txt")
    for name, value in (
        (b"apiserver_watch_cache_resource_version", revision),
        (b"apiserver_storage_size_bytes", size),
    ):
        body = re.sub(rb"^(%s\{[^}]*\}) .*$" % name, rb"\1 %d" % value, body, flags=re.MULTILINE)
    return body


def flags(lab: Lab, name: str) -> list[str]:
    """Return a member's command line as kubeadm would write it."""
    member = lab.member(name)
    files = lab.member("m1").flags.certificates  # kubeadm: the same paths on every node
    reported = {
        "name": name,
        "advertise-client-urls": member.client_url,
        "initial-advertise-peer-urls": member.peer_url,
        "listen-client-urls": member.client_url,
        "listen-peer-urls": member.peer_url,
        "listen-metrics-urls": member.metrics_url,
    }
    if files:
        reported |= {
            "trusted-ca-file": str(files.ca),
            "cert-file": str(files.cert),
            "key-file": str(files.key),
        }
    return [f"--{flag}={value}" for flag, value in reported.items()]


def authority(folder: Path) -> Certificates:
    """Return a certificate that all addresses of the API may show."""
    addresses = ("127.0.0.1", *API_ADDRESSES)
    return Authority(folder / "pki").issue("kubernetes.default.svc", addresses, timedelta(days=1))


def kubeconfig(path: Path, server: str, ca: Path, token: str = TOKEN) -> Path:
    """Write a kubeconfig, as kubectl would, and return where it is."""
    data = base64.b64encode(ca.read_bytes()).decode()
    cluster = {"server": server, "certificate-authority-data": data}
    filed = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "lab",
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": {"token": token}}],
        "contexts": [{"name": "lab", "context": {"cluster": "c", "user": "u"}}],
    }
    path.write_text(json.dumps(filed))
    return path


@contextlib.asynccontextmanager
async def kubernetes(folder: Path, lab: Lab | None) -> AsyncIterator[tuple[FakeKubernetes, Path]]:
    """Serve it over TLS; gives the server and a kubeconfig."""
    files = authority(folder)
    context = server_context(files)
    api = FakeKubernetes()
    async with serving(api, host="0.0.0.0", context=context):
        port = int(api.url.rpartition(":")[2])
        if lab:
            fit(api, lab, port)
        server = f"https://127.0.0.1:{port}"
        yield api, kubeconfig(folder / "kubeconfig", server, files.ca)


def server_context(files: Certificates) -> ssl.SSLContext:
    """Return the context of an API server with these files."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert, files.key)
    return context


async def kubelets(api: FakeKubernetes, every: float = 2.0) -> None:
    """Be the kubelets: renew every lease again and again, faster than real ones."""
    while True:
        for lease in list(api.lists[LEASES]):
            await api.put(LEASES, renewed(lease, time.time()))
        await asyncio.sleep(every)


def renewed(lease: Object, at: float) -> Object:
    """Return a lease as it is after its renewal."""
    return {**lease, "spec": {**lease["spec"], "renewTime": recorded.stamp(at)}}
