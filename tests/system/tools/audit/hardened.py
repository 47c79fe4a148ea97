"""A real etcd member that is set up as the audit demands, for tests to weaken in one way."""

import ipaddress
import os
import shutil
import socket
import subprocess
import time
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from tests.deadline import HANG_S

from etcdscope_lab import programs

ETCD_UID = os.getuid() or 65534
PEM = serialization.Encoding.PEM


def issue(path, issuer=None, *, key=None, days=365):
    """Write PATH.crt and PATH.key; a CA without an issuer. All CAs have the same name."""
    key, now = key or ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    ca_name = x509.Name.from_rfc4514_string("CN=ca")
    address = x509.IPAddress(ipaddress.ip_address("127.0.0.1"))
    certificate = (
        x509.CertificateBuilder()
        .subject_name(x509.Name.from_rfc4514_string(f"CN={path.name}") if issuer else ca_name)
        .issuer_name(ca_name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(days=30))
        .not_valid_after(now + timedelta(days=days))
        .add_extension(x509.BasicConstraints(ca=not issuer, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName([address]), critical=False)
        .sign(issuer or key, hashes.SHA256())
    )
    private = key.private_bytes(
        PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    for suffix, content in ((".crt", certificate.public_bytes(PEM)), (".key", private)):
        path.with_suffix(suffix).touch(0o600)
        path.with_suffix(suffix).write_bytes(content)
    return key


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return f"127.0.0.1:{probe.getsockname()[1]}"


class HardenedMember:
    def __init__(self, folder):
        self.folder = folder
        self.ca, self.kubernetes_ca = issue(folder / "ca"), issue(folder / "kubernetes")
        for name in ("server", "peer", "client"):
            issue(folder / name, self.ca)
        shutil.copy(folder / "ca.crt", folder / "trusted.crt")
        (folder / "etcd.yaml").touch(0o600)
        (folder / "data").mkdir(0o700)
        os.chown(folder / "data", ETCD_UID, -1)
        self.flags = {"name": "m1", "data-dir": "data", "tls-min-version": "TLS1.3"}
        self.flags |= {"heartbeat-interval": 20, "election-timeout": 200}
        for prefix, name in (("", "server"), ("peer-", "peer")):
            self.flags |= {
                f"{prefix}cert-file": f"{name}.crt",
                f"{prefix}key-file": str(folder / f"{name}.key"),
                f"{prefix}trusted-ca-file": "trusted.crt",
                f"{prefix}client-cert-auth": True,
            }
        self.listen()

    def listen(self, client="https", peer="https"):
        self.url, peer_url = f"{client}://{free_address()}", f"{peer}://{free_address()}"
        self.flags |= {
            "listen-client-urls": self.url,
            "advertise-client-urls": self.url,
            "listen-peer-urls": peer_url,
            "initial-advertise-peer-urls": peer_url,
            "initial-cluster": f"m1={peer_url}",
        }

    def without(self, *names):
        for name in names:
            del self.flags[name]

    @property
    def access(self):
        files = {"cacert": "ca.crt", "cert": "client.crt", "key": "client.key"}
        tls = [f"--{flag}={self.folder / name}" for flag, name in files.items()]
        tls += ["--insecure-skip-tls-verify"] if "auto-tls" in self.flags else []
        return [f"--endpoints={self.url}", *(tls if self.url.startswith("https") else ())]

    def etcdctl(self, *words, text=None):
        argv = (*programs.find("etcdctl", "3.5").argv, *self.access, f"--command-timeout={HANG_S}s")
        subprocess.run((*argv, *words), input=text, text=True, check=True, capture_output=True)

    @contextmanager
    def running(self, *, version="3.5", arguments=None):
        arguments = arguments or [
            f"--{name}" if value is True else f"--{name}={value}"
            for name, value in self.flags.items()
        ]
        argv, log = (*programs.find("etcd", version).argv, *arguments), self.folder / "etcd.log"
        with log.open("w") as file, subprocess.Popen(argv, cwd=self.folder, stderr=file) as process:
            try:
                deadline = time.monotonic() + HANG_S
                while "ready to serve client requests" not in log.read_text():
                    assert process.poll() is None, log.read_text()
                    assert time.monotonic() < deadline
                    time.sleep(0.05)
                yield
            finally:
                process.kill()
