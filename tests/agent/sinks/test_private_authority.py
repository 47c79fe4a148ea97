"""Receivers trust an authority from a plain ``openssl req -x509``, as curl does."""

import ssl
import subprocess
from types import SimpleNamespace

import pytest
from tests.agent.sinks.fakes import receiving
from tests.agent.sinks.receivers.test_on_call import STORY, deliver, to_mailbox, to_teams
from tests.agent.sinks.services import AIOSMTPD_WARNING, mail_server

pytestmark = [pytest.mark.system, pytest.mark.filterwarnings(AIOSMTPD_WARNING)]


@pytest.fixture(autouse=True)
def strict_default_context(monkeypatch):
    """Give every Python the default of 3.13."""
    create = ssl.create_default_context

    def strict(*args, **options):
        context = create(*args, **options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", strict)


@pytest.fixture
def files(tmp_path, monkeypatch):
    request = "openssl req -x509 -newkey ed25519 -nodes -days 1"
    for options in (
        "-subj /CN=authority -keyout ca.key -out ca.pem",
        (
            "-subj /CN=server -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca.key"
            " -addext subjectAltName=IP:127.0.0.1"
        ),
    ):
        subprocess.run(f"{request} {options}".split(), cwd=tmp_path, check=True)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    return SimpleNamespace(**{name: tmp_path / f"{name}.pem" for name in ("ca", "cert", "key")})


async def test_https_accepts_it(files):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert, files.key)
    async with receiving(tls=context) as there:
        health = await deliver(to_teams(there.url), STORY[:1])

    assert (health.last_error, health.delivered) == ("", 1)


@pytest.mark.parametrize("security", ["starttls", "tls"])
async def test_smtp_accepts_it(files, security, tmp_path):
    async with mail_server(tmp_path, security, files) as mailbox:
        health = await deliver(to_mailbox(mailbox), STORY[:1])

    assert (health.last_error, health.delivered) == ("", 1)
