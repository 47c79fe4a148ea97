"""Endpoints, files and etcdctl's flags as people really write them."""

import base64
import ssl
from types import SimpleNamespace

import dns.exception
import dns.name
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, pkcs7, pkcs12
from tests.clients.etcd.servers import hang, saying, serving
from tests.deadline import HANG_S

from etcdscope.agent.sources.pages import UrlTemplates, page_url
from etcdscope.cli.configuration.settings import access_of
from etcdscope.cli.flags.access import Cluster
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.discovery import endpoints
from etcdscope.clients.etcd.errors import EtcdError, SettingsError
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.etcd.tls import client_context
from etcdscope.clients.etcd.triage import diagnose_connection
from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.model.reading import Failure


def access(**flags):
    return access_of(Cluster(**flags), {})[0]


def test_the_scheme_may_have_any_case_and_skipping_verification_implies_tls():
    given = access(endpoints=["HTTP://a:1, Https://b:2/,c:3\r"], insecure_skip_tls_verify=True)

    assert given.endpoints == ("http://a:1", "https://b:2", "https://c:3")


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("http://a:2379 http://b:2379", "with commas"),
        ("a:2379;b:2379", "with commas"),
        ("a:2379\nb:2379", "with commas"),
        ('"http://a:2379,http://b:2379"', "quotes"),
        ('["http://a:2379"]', "brackets"),
        ("[a:2379,b:2379]", "brackets"),
        ("http://a:2379 # production", "comment"),
        ("m1=http://a:2379", "remove the name"),
        ("https://${HOST}:2379", "not expanded"),
    ],
)
def test_a_mistake_in_the_endpoints_is_named(text, advice):
    with pytest.raises(SettingsError, match=advice):
        access(endpoints=[text])


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_password_file_may_have_a_byte_order_mark_and_may_change(tmp_path, encoding):
    path = tmp_path / "password"
    path.write_bytes("sésame\r\n".encode(encoding))
    security = access(user="root", password_file=path).security
    path.write_bytes("rotated".encode(encoding))

    assert (security.password, security.current_password()) == ("sésame", "rotated")


def test_certificates_in_other_formats_are_named(pki, tmp_path):
    pem = pki.client.cert.read_bytes()
    cert = x509.load_pem_x509_certificate(pem)
    key = serialization.load_pem_private_key(pki.client.key.read_bytes(), None)
    path = tmp_path / "given"
    for words, content in {
        "is DER, but PEM": cert.public_bytes(Encoding.DER),
        "is PKCS#12": pkcs12.serialize_key_and_certificates(b"a", key, cert, None, NoEncryption()),
        "is PKCS#7": pkcs7.serialize_certificates([cert], Encoding.DER),
        "is UTF-16": pem.decode().encode("utf-16"),
        "is base64": base64.b64encode(pem),
        "no certificate; check": pki.client.key.read_bytes(),
        "damaged": pem.replace(b"\n", b" "),
    }.items():
        path.write_bytes(content)
        for security in (Security(path), Security(pki.client.ca, path, pki.client.key)):
            with pytest.raises(EtcdError, match=words):
                client_context(security)


class Resolver:
    def __init__(self, failing="none"):
        self.failing = failing

    async def resolve(self, name, _):
        if name.startswith(self.failing):
            raise dns.exception.Timeout
        return [SimpleNamespace(priority=0, weight=0, target=dns.name.from_text("a"), port=1)]


async def test_one_failed_srv_lookup_is_not_fatal():
    found = await endpoints(access(discovery_srv="example.org"), Resolver("_etcd-client."))

    assert found == ("https://a:1",)


@pytest.mark.parametrize(("domain", "trusted"), [("server", True), ("other", False)])
async def test_secure_discovery_needs_tls_and_a_certificate_of_the_domain(pki, domain, trusted):
    given = access(discovery_srv=domain, insecure_discovery=False, cacert=str(pki.server.ca))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pki.server.cert, pki.server.key)

    async with serving(saying(b'{"etcdserver"'), context) as port:
        error = await diagnose_connection(Endpoint("https", "127.0.0.1", port), given.security)

    assert await endpoints(given, Resolver()) == ("https://a:1",)
    assert (error is not None and error.failure is Failure.TLS_UNTRUSTED) != trusted


def test_given_timeouts_replace_the_default():
    assert access().deadline(1.0) == 1.0
    assert access(command_timeout="30s").deadline(1.0) == 30.0
    assert access(dial_timeout="3s").deadline(1.0) == 4.0


async def test_the_dial_timeout_ends_a_connection_attempt():
    clients = Clients(access(dial_timeout="1ms", command_timeout=f"{100 * HANG_S}s"))
    async with serving(hang) as port:
        with pytest.raises(EtcdError, match="in time"):
            await clients(f"127.0.0.1:{port}").status()
        await clients.aclose()


def test_the_most_specific_url_of_a_page_is_used():
    given = access(metrics_url=["http://{host}:2381", "a=http://x:1", "https://a:2=http://y:1/m"])
    urls = UrlTemplates(given.metrics_urls, {})

    found = [page_url(f"https://{at}", "/metrics", urls) for at in ("[::1]:1", "a:1", "a:2")]

    assert found == ["http://[::1]:2381/metrics", "http://x:1/metrics", "http://y:1/m"]


@pytest.mark.parametrize(
    "flags",
    [
        {"http_url": ["http://one-host-for-all:2382"]},
        {"scrape_interval": "5m"},
        {"user": "a:b", "auth_jwt_token": "c"},
    ],
)
def test_settings_that_cannot_work_are_refused(flags):
    with pytest.raises(SettingsError):
        access(**flags)
