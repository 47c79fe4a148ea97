"""A real kube-apiserver and kube-controller-manager on a lab's etcd, with encryption at rest."""

import asyncio
import os
import socket
import ssl
from base64 import b64encode
from collections.abc import Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import aiohttp
import yaml
from tests.clients.kubernetes.stacked import authority, kubeconfig
from tests.deadline import HANG_S

from etcdscope_lab import children
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

VERSION = "1.34"
ETCD = LabSpec(members=1, version="3.5", network="loopback", tls=True)
TOKEN = "admin-token"
# The permissions that docs/undelete.md names, without the optional one to patch.
RBAC = "rbac.authorization.k8s.io"
RULES = [
    {"apiGroups": [""], "resources": ["namespaces"], "verbs": ["list"]},
    {"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "create"]},
    {"apiGroups": [RBAC], "resources": ["roles", "clusterroles"], "verbs": ["bind", "escalate"]},
]
USERS = {
    "creator": RULES,
    "operator": [*RULES, {"apiGroups": ["*"], "resources": ["*"], "verbs": ["patch"]}],
}
PROVIDERS = {"secrets": "aescbc", "configmaps": "aesgcm", "*.example.com": "secretbox"}


@dataclass
class ControlPlane:
    lab: Lab
    http: aiohttp.ClientSession
    kubeconfig: Path
    encryption_config: Path
    start_apiserver: Callable | None = None
    apiserver: asyncio.subprocess.Process | None = None

    async def restart_apiserver(self):
        await children.end(self.apiserver)
        self.apiserver = await self.start_apiserver()
        await self.until("/readyz")

    def use_etcd(self, urls):
        """Takes effect at the next start."""
        start, flag = self.start_apiserver, "--etcd-servers="
        words = (flag + urls if word.startswith(flag) else word for word in start.args)
        self.start_apiserver = partial(start.func, *words)

    def kubeconfig_of(self, user):
        return self.kubeconfig.with_name(f"{user}.kubeconfig")

    async def get(self, path):
        async with self.http.get(path) as answer:
            if answer.status != 200:
                return None
            return await (answer.text() if answer.content_type == "text/plain" else answer.json())

    async def send(self, method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        async with self.http.request(method, path, json=body, headers={"Content-Type": kind}) as r:
            assert r.ok, await r.text()
            return await r.json()

    async def until(self, path, holds=bool):
        async with asyncio.timeout(2 * HANG_S):
            while True:
                with suppress(aiohttp.ClientConnectionError):
                    if holds(found := await self.get(path)):
                        return found
                await asyncio.sleep(0.2)

    async def delete(self, path):
        await self.send("DELETE", path)
        await self.until(path, lambda found: found is None)


def write_encryption_config(path, providers):
    def entry(resource, provider):
        key = {"name": "key1", "secret": b64encode(os.urandom(32)).decode()}
        chain = [{provider: {"keys": [key]}}, {"identity": {}}]
        return {"resources": [resource], "providers": chain}

    head = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
    path.write_text(yaml.dump(head | {"resources": [entry(*one) for one in providers.items()]}))
    return path


def _certificate_flags(client):
    files = {"ca": client.ca, "cert": client.cert, "key": client.key} if client else {}
    return [f"--etcd-{name}file={path}" for name, path in files.items()]


@asynccontextmanager
async def control_plane(folder, providers=PROVIDERS, *, storage=None, controllers=True, flags=()):
    """``storage``: a lab, with the URL and the certificates by which the API server uses it.

    ``flags``: more of the API server.
    """
    async with AsyncExitStack() as stack:
        if storage is None:
            lab = await stack.enter_async_context(Lab.start(ETCD))
            storage = lab, lab.endpoints[0], lab.certificates
        lab, etcd_url, client = storage

        async def start(program, *arguments):
            argv = (await asyncio.to_thread(find, program, VERSION)).argv
            log = folder / f"{program}.log"
            process = await children.spawn([*argv, *arguments], lab_id=lab.lab_id, log=log)
            stack.push_async_callback(children.end, process)
            return process

        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        files, server = authority(folder), f"https://127.0.0.1:{port}"
        tokens = [f"{TOKEN},admin,1,system:masters", *(f"{one}-token,{one},{one}" for one in USERS)]
        (folder / "tokens.csv").write_text("\n".join(tokens))
        http = aiohttp.ClientSession(
            server,
            headers={"Authorization": f"Bearer {TOKEN}"},
            connector=aiohttp.TCPConnector(ssl=ssl.create_default_context(cafile=files.ca)),
        )
        plane = ControlPlane(
            lab,
            await stack.enter_async_context(http),
            kubeconfig(folder / "kubeconfig", server, files.ca, TOKEN),
            write_encryption_config(folder / "encryption.yaml", providers),
        )
        plane.start_apiserver = partial(
            start,
            "kube-apiserver",
            f"--etcd-servers={etcd_url}",
            *_certificate_flags(client),
            "--etcd-compaction-interval=0",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            f"--secure-port={port}",
            f"--tls-cert-file={files.cert}",
            f"--tls-private-key-file={files.key}",
            f"--token-auth-file={folder / 'tokens.csv'}",
            "--authorization-mode=RBAC",
            f"--service-account-issuer={server}",
            f"--service-account-key-file={files.cert}",
            f"--service-account-signing-key-file={files.key}",
            "--service-cluster-ip-range=10.96.0.0/16",
            f"--encryption-provider-config={plane.encryption_config}",
            *flags,
        )
        await plane.restart_apiserver()
        if not controllers:
            yield plane
            return
        await start(
            "kube-controller-manager",
            f"--kubeconfig={plane.kubeconfig}",
            f"--root-ca-file={files.ca}",
            f"--service-account-private-key-file={files.key}",
            f"--flex-volume-plugin-dir={folder / 'plugins'}",
            "--secure-port=0",
            "--leader-elect=false",
            "--kube-api-qps=500",
            "--kube-api-burst=500",
        )
        for user, rules in USERS.items():
            named = {"metadata": {"name": user}}
            binding = {"roleRef": {"kind": "ClusterRole", "name": user}}
            binding["subjects"] = [{"kind": "User", "name": user}]
            await plane.send("POST", f"/apis/{RBAC}/v1/clusterroles", named | {"rules": rules})
            await plane.send("POST", f"/apis/{RBAC}/v1/clusterrolebindings", named | binding)
            kubeconfig(plane.kubeconfig_of(user), server, files.ca, f"{user}-token")
        await plane.until("/api/v1/namespaces/default/serviceaccounts/default")
        yield plane
