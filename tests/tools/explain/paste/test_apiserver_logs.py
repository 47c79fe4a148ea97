"""Logs of kube-apiserver 1.34.3 beside etcd 3.5.30. Each begins with many harmless failed dials."""

import gzip
from pathlib import Path

import pytest
from tests.tools.explain.paste.test_cases import answer

FOLDER = Path(__file__).parents[3] / "recorded" / "apiserver"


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


SERVING = "I0102 03:04:05.000000       1 secure_serving.go:211] Serving securely on [::]:6443\n"
NOT_READY = (
    "I0102 03:04:06.000000       1 healthz.go:243] healthz check failed: poststarthook/rbac\n"
    "[-]poststarthook/rbac/bootstrap-roles failed: not finished\n"
    "[-]autoregister-completion failed: missing APIService: [v1.apps]\n"
)


def test_the_checks_that_fail_at_every_start_are_no_fault() -> None:
    page = answer(SERVING + 20 * NOT_READY)

    assert (page.name, page.family) == ("apiserver-checks-of-start", "harmless")
    assert answer(SERVING + 20 * f"{NOT_READY}[+]etcd ok\n").confidence == "possible"


def test_the_checks_of_a_start_do_not_hide_that_of_etcd() -> None:
    failed = "[-]etcd failed: reason withheld"

    assert answer(SERVING + 20 * f"{NOT_READY}{failed}\n").name == failed
