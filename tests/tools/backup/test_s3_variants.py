"""S3 servers that differ from SeaweedFS: Object Lock, no bulk deletion, a private CA."""

import ssl
from contextlib import contextmanager
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from etcdscope.tools.backup.results import BackupError, no_progress
from etcdscope.tools.backup.s3 import BackupBucket
from etcdscope.tools.backup.s3_settings import s3_settings
from etcdscope_lab.certificates import Authority

pytestmark = pytest.mark.system
TOKEN = "a-session-token"


class LockedBucket(BaseHTTPRequestHandler):
    """Demands checksums as Object Lock does, and has no bulk deletion."""

    def do_POST(self):
        self.body()
        if "?delete" in self.path:
            self.refuse("NotImplemented", "No bulk deletion.")
        else:
            self.answer(200, b"<Result><UploadId>1</UploadId><ETag>1</ETag></Result>")

    def do_PUT(self):
        body = self.body()
        if "full" in self.path:
            self.refuse("QuotaExceeded", f"The bucket of {TOKEN} is full.")
        elif "x-amz-checksum-sha256" not in self.headers:
            self.refuse("InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required")
        else:
            self.server.objects[self.path.partition("?")[0]] = body
            self.answer(200)

    def do_HEAD(self):
        self.answer(200, self.server.objects[self.path])

    def do_GET(self):
        self.answer(206, self.server.objects[self.path])

    def do_DELETE(self):
        self.server.objects.pop(self.path, None)
        self.answer(204)

    def body(self):
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def refuse(self, code, message):
        self.answer(400, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode())

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("ETag", "1")
        self.send_header("Content-Length", str(len(body)))
        if status == 206:
            self.send_header("Content-Range", f"bytes 0-{len(body) - 1}/{len(body)}")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)


@contextmanager
def locked_bucket(monkeypatch, tls=None):
    with HTTPServer(("127.0.0.1", 0), LockedBucket) as server:
        server.objects = {}
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        url = f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        variables = {
            "AWS_ACCESS_KEY_ID": "test-key",
            "AWS_SECRET_ACCESS_KEY": "test-secret",
            "AWS_SESSION_TOKEN": TOKEN,
            "AWS_ENDPOINT_URL": url,
            "AWS_ENDPOINT_URL_S3": url,
            "NO_PROXY": "127.0.0.1",
        }
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield BackupBucket(s3_settings("s3://backups", variables)), server.objects
        finally:
            server.shutdown()


@pytest.mark.parametrize("workarounds", [False, True])
def test_uploads_and_deletions_need_no_setting(tmp_path, monkeypatch, workarounds):
    if workarounds:
        monkeypatch.setenv("AWS_CHECKSUM_ALGORITHM", "sha256")
        monkeypatch.setenv("AWS_DISABLE_BULK_DELETE", "true")
    (tmp_path / "staged").write_bytes(b"data")
    with locked_bucket(monkeypatch) as (bucket, objects):
        bucket.publish(tmp_path / "staged", "a.db", no_progress)
        assert objects == {"/backups/a.db": b"data"}
        bucket.delete("a.db")
        assert objects == {}


def test_an_error_has_the_servers_reason_without_secrets(monkeypatch):
    with locked_bucket(monkeypatch) as (bucket, _), pytest.raises(BackupError) as failed:
        bucket.write("full", b"data")

    assert failed.match(r"QuotaExceeded: The bucket of .* is full\.$")
    assert TOKEN not in str(failed.value)


def test_an_untrusted_certificate_is_named(tmp_path, monkeypatch):
    files = Authority(tmp_path / "ca").issue("s3", ["127.0.0.1"], timedelta(days=1))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(files.cert, files.key)

    with locked_bucket(monkeypatch, tls) as (bucket, _), pytest.raises(BackupError) as failed:
        bucket.names()

    assert failed.match("UnknownIssuer.*AWS_CA_BUNDLE")
