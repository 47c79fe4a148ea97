"""Kubeconfigs, logins and throttling that kubectl copes with."""

import asyncio
import base64
import json
import os
import ssl
import subprocess
import sys
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from tests.agent.sources.kubernetes.test_kubeconfig import _pipe, config, plugin, written
from tests.clients.kubernetes.server import TOKEN, FakeKubernetes, Trouble, serving
from tests.clients.kubernetes.stacked import authority, server_context
from tests.deadline import HANG_S

from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.kubernetes import plugins
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.identity import Identity
from etcdscope.clients.kubernetes.kubeconfig import Credentials, flags_of_kubectl, of_files
from etcdscope.model.records import replace

PEM = f"-----BEGIN CERTIFICATE-----\n{'A' * 64}\n-----END CERTIFICATE-----\n"
PRINTS_TOKEN = """echo '{"status": {"token": "'$token'"}}'"""


def kubeconfig(folder, cluster=None, user=None):
    clusters = [{"name": "c", "cluster": {"server": "https://c:6443", **(cluster or {})}}]
    return written(folder, config(clusters=clusters, users=[{"name": "u", "user": user}]))


async def status_of(credentials):
    async with KubernetesClient(credentials) as client:
        return (await client.get("/api/v1/namespaces"))[0]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
async def test_files_as_people_save_them(tmp_path, encoding):
    wrapped = base64.encodebytes(f"subject=Zürich\n{PEM}end".encode(encoding)).decode()
    cluster = {"certificate-authority-data": wrapped, "proxy-url": None, "extensions": None}
    path = kubeconfig(tmp_path, cluster, {"tokenFile": "token", "username": None})
    path.write_text(f"---\n{path.read_text()}---\n", encoding, newline="\r\n")
    (tmp_path / "token").write_text("secret\r\n", encoding)
    (empty := tmp_path / "empty").touch()

    found = of_files([empty, path])

    assert (found.server, found.ca_pem) == ("https://c:6443", PEM)
    assert await Identity(found).headers() == {"Authorization": "Bearer secret"}


@pytest.mark.parametrize(
    ("cluster", "user", "says"),
    [
        ({"certificate-authority-data": "DATA+OMITTED"}, {}, "kubectl config view --raw"),
        ({}, {"token": "REDACTED"}, "kubectl config view --raw"),
        ({"server": "c:6443"}, {}, "server c:6443 is not a URL that starts with https://"),
        ({"proxy-url": "ftp://jo:secret@p"}, {}, r"proxy-url \*\*\*@p is not"),
        ({}, {"as-groups": ["a"]}, "need a user"),
    ],
)
def test_errors_name_the_field_and_the_fix(tmp_path, cluster, user, says):
    with pytest.raises(SettingsError, match=says):
        of_files([kubeconfig(tmp_path, cluster, user)])


def test_a_yaml_error_names_its_line_without_quoting_it(tmp_path):
    (path := tmp_path / "config").write_text("kind: Config\ntoken: secret: x\n")

    with pytest.raises(SettingsError, match=r"valid YAML: see line 2, column 14\.$"):
        of_files([path])


def test_the_kubectl_plugin_prefers_a_kubeconfig_to_the_service_account(tmp_path):
    assert flags_of_kubectl({"KUBECONFIG": str(kubeconfig(tmp_path))}) == ["--context=one"]
    assert flags_of_kubectl({"KUBECONFIG": str(tmp_path / "none")}) == []


async def test_an_oidc_token_is_read_again_after_kubectl_has_renewed_it(tmp_path):
    def with_token(token):
        provider = {"name": "oidc", "config": {"id-token": token}}
        return kubeconfig(tmp_path, user={"auth-provider": provider})

    identity = Identity(of_files([with_token("old")]))
    assert await identity.headers() == {"Authorization": "Bearer old"}
    with_token("new")
    assert identity.discard_token()
    assert await identity.headers() == {"Authorization": "Bearer new"}


async def test_a_user_is_impersonated_with_all_groups(tmp_path):
    sent = []

    async def answer(request):
        sent.extend(one for one in request.headers.items() if one[0].startswith("Impersonate"))
        return web.Response()

    user = {"as": "guest", "as-groups": ["a", "b"], "as-user-extra": {"x.io/y": ["z"]}}
    async with RawTestServer(answer) as server:
        await status_of(
            of_files([kubeconfig(tmp_path, {"server": str(server.make_url(""))}, user)])
        )

    assert sent == [
        ("Impersonate-User", "guest"),
        ("Impersonate-Group", "a"),
        ("Impersonate-Group", "b"),
        ("Impersonate-Extra-x.io%2Fy", "z"),
    ]


@pytest.mark.system
async def test_a_certificate_file_goes_with_an_inline_key(tmp_path):
    files = authority(tmp_path)
    context = server_context(files)
    context.load_verify_locations(files.ca)
    context.verify_mode = ssl.CERT_REQUIRED
    async with serving(FakeKubernetes(token=""), context=context) as api:
        own = Credentials(server=api.url, ca_file=files.ca, cert_file=files.cert)

        assert await status_of(replace(own, key_pem=files.key.read_text())) == 200
        with pytest.raises(KubernetesError, match="no client-key"):
            await status_of(own)


@pytest.mark.system
async def test_an_intermediate_authority_is_trusted_without_its_root(tmp_path):
    keys = {name: ec.generate_private_key(ec.SECP256R1()) for name in ("root", "middle", "api")}
    now, pem = datetime.now(UTC), serialization.Encoding.PEM

    def issued(name, by, extension):
        names = (x509.Name.from_rfc4514_string(f"CN={one}") for one in (by, name))
        valid = now - timedelta(days=1), now + timedelta(days=1)
        builder = x509.CertificateBuilder(*names, keys[name].public_key(), 1, *valid)
        signed = builder.add_extension(extension, critical=True).sign(keys[by], hashes.SHA256())
        return signed.public_bytes(pem)

    middle = issued("middle", "root", x509.BasicConstraints(ca=True, path_length=0))
    leaf = issued("api", "middle", x509.SubjectAlternativeName([x509.DNSName("api")]))
    plain = serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    (tmp_path / "api.pem").write_bytes(leaf + keys["api"].private_bytes(pem, *plain))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "api.pem")
    async with serving(FakeKubernetes(token=""), context=context) as api:
        own = Credentials(server=api.url, ca_pem=middle.decode(), server_name="api")

        assert await status_of(own) == 200


@pytest.mark.system
async def test_an_api_server_is_reached_through_socks5(tmp_path):
    async def socks(reader, writer):
        await reader.readexactly((await reader.readexactly(2))[1])
        writer.write(b"\x05\x00")
        port = int.from_bytes((await reader.readexactly(10))[-2:])
        into, out = await asyncio.open_connection("127.0.0.1", port)
        with closing(out), closing(writer):
            writer.write(b"\x05\x00\x00\x01" + bytes(6))
            await asyncio.gather(_pipe(reader, out), _pipe(into, writer))

    files = authority(tmp_path)
    async with serving(FakeKubernetes(), context=server_context(files)) as api:
        async with await asyncio.start_server(socks, "127.0.0.1") as proxy:
            at = f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
            own = Credentials(server=api.url, ca_file=files.ca, token=TOKEN, proxy=f"socks5://{at}")
            assert await status_of(own) == 200
            with pytest.raises(KubernetesError, match="not trusted"):
                await status_of(replace(own, server_name="another"))
        with pytest.raises(KubernetesError, match=f"through the proxy {at}"):
            await status_of(own)


@pytest.mark.system
async def test_a_throttled_request_is_repeated():
    async with serving(FakeKubernetes(troubles={"*": Trouble(429, 2, retry_after="1")})) as api:
        assert await status_of(Credentials(server=api.url)) == 200

    assert len(api.asked) == 3


@pytest.mark.system
@pytest.mark.parametrize(("then", "says"), [("exit 1", "code 1"), ("exec sleep 60", "in 2 s")])
async def test_without_a_terminal_the_plugin_is_quoted_and_run_once(
    tmp_path, monkeypatch, then, says
):
    monkeypatch.setattr(plugins, "PLUGIN_SECONDS", 2.0)
    login = plugin(tmp_path, f"echo run >> {tmp_path}/runs; echo enter ABCD for $2 >&2; {then}")
    login = replace(login, args=["--oidc-client-secret", "hunter22"])
    identity = Identity(Credentials(server="https://c", exec=login))

    for _ in range(2):
        with pytest.raises(KubernetesError, match=rf"{says}: enter ABCD for \*\*\*"):
            await identity.headers()
    assert (tmp_path / "runs").read_text() == "run\n"


LOG_IN = """
import asyncio, fcntl, pathlib, sys, termios
from etcdscope.clients.kubernetes import identity, kubeconfig, plugins
fcntl.ioctl(0, termios.TIOCSCTTY, 0)
plugins.PLUGIN_SECONDS = 0
print(asyncio.run(identity.Identity(kubeconfig.of_files([pathlib.Path(sys.argv[1])])).headers()))
"""


@pytest.mark.system
def test_on_a_terminal_the_plugin_prompts_and_gets_the_cluster(tmp_path):
    script = f"printenv KUBERNETES_EXEC_INFO > {tmp_path}/info; echo Code: >&2; read token"
    login = {"command": plugin(tmp_path, f"{script}; {PRINTS_TOKEN}").command}
    extension = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "a"}}
    user = {"exec": login | {"provideClusterInfo": True}}
    path = kubeconfig(tmp_path, {"extensions": [extension]}, user)
    screen, terminal = os.openpty()
    with os.fdopen(screen, "r+b", 0) as user_side, os.fdopen(terminal, "r+b", 0):
        user_side.write(b"typed\n")
        printed = subprocess.check_output(
            [sys.executable, "-c", LOG_IN, path],
            stdin=terminal,
            stderr=terminal,
            start_new_session=True,
            timeout=HANG_S,
        )
        assert b"Code:" in user_side.read(1000)

    assert b"Bearer typed" in printed
    assert json.loads((tmp_path / "info").read_text())["spec"] == {
        "interactive": True,
        "cluster": {"server": "https://c:6443", "config": {"audience": "a"}},
    }
