"""Logs of kube-apiserver 1.34.3 beside etcd 3.5.30. Each begins with many harmless failed dials."""

import gzip
from pathlib import Path

import pytest
from tests.paste.test_cases import answer

FOLDER = Path(__file__).parents[1] / "recorded" / "apiserver"


@pytest.mark.parametrize(
    ("log", "name"),
    [
        ("healthy", "apiserver-closes-own-connections"),
        ("etcd-killed", "own-etcd-refuses"),
        ("other-authority", "certificate-of-another-authority"),
        ("client-of-another-authority", "certificate-of-another-authority"),
        ("etcd-without-tls", "authentication handshake failed: EOF"),
        ("one-member-down", "connection refused"),
        ("quorum-lost", "no-quorum"),
        ("start-without-quorum", "etcdserver: request timed out"),
    ],
)
@pytest.mark.exhaustive_sampled
def test_the_log_of_an_api_server_shows_what_etcd_suffers(log: str, name: str) -> None:
    text = gzip.decompress((FOLDER / f"{log}.log.gz").read_bytes()).decode()

    assert answer(text).name == name
