"""Settings are refused exactly where a real etcd refuses them."""

import pytest

from etcdscope.clients.etcd.server_flags import SERVER_FLAGS
from etcdscope.clients.etcd.start_settings import (
    StartError,
    parse_arguments,
    parse_config_file,
    with_variables,
)
from etcdscope.clients.etcd.start_validation import refusals

# A command line, NAME=VALUE of the environment, or the text of a file; and a part of the reason.
CASES = [
    ("-snapshot-count 0x10 --pre-vote --enable-pprof=0", ""),
    ("--auto-compaction-retention=1h30m --log-level=WARN", ""),
    ("--snapshot-cont=5", "no flag --snapshot-cont"),
    ("--pre-vote true", "no flag, after --pre-vote"),
    ("--pre-vote=yes", "value that etcd refuses"),
    ("--snapshot-count=09", "value that etcd refuses"),
    ("--snapshot-count", "has no value"),
    ("--grpc-keepalive-timeout=20", "value that etcd refuses"),
    ("--auto-compaction-retention=7d", "value that etcd refuses"),
    ("--log-level=warning", "value that etcd refuses"),
    ("--heartbeat-interval=201", "election timeout of 1000 ms"),
    ("--listen-metrics-urls=http://etcd-1:2381", "needs an IP address"),
    ("--listen-metrics-urls=http://127.0.0.1:2381/", "value that etcd refuses"),
    ("--cipher-suites=AES128-SHA", "unknown suite"),
    ("--tls-min-version=TLS1.3 --tls-max-version=TLS1.2", "above the maximum"),
    ("--log-outputs=default,stderr", "default beside"),
    ('--enable-log-rotation --log-outputs=etcd.log --log-rotation-config-json={"maxsize":9}', ""),
    ("--enable-log-rotation --log-outputs=etcd.log --log-rotation-config-json={maxsize:9}", "JSON"),
    ("--enable-log-rotation", "exactly one log file"),
    ("--enable-log-rotation --log-outputs=a.log,b.log", "exactly one log file"),
    ("ETCD_SNAPSHOT_CONT=5 ETCD_MAX_WALS=", ""),
    ("ETCD_MAX_WALS=5 --max-wals=5", "both --max-wals and ETCD_MAX_WALS"),
    ("ETCD_QUOTA_BACKEND_BYTES=8G", "ETCD_QUOTA_BACKEND_BYTES in the unit"),
    (
        "\ufeffauto-compaction-retention: '1'\r\nunknown: x\r\npre-vote: yes\r\nmax-wals:\r\n",
        "",
    ),
    ("snapshot-count: '5'\n", "not a whole number"),
    ("auto-compaction-retention: 1\n", "not a text in quotes"),
    ("pre-vote: 'true'\n", "not true or false"),
    ("grpc-keepalive-timeout: 20s\n", "not a number of nanoseconds"),
    ("log-outputs: stderr\n", "not a list"),
    ("Election-Timeout: 400\n", "election timeout of 400 ms"),
    ("name: a\n\tmax-wals: 1\n", "not valid YAML near line"),
]


def split(case):
    words = case.split()
    environ = dict(word.split("=") for word in words if word.startswith("ETCD_"))
    return [word for word in words if not word.startswith("ETCD_")], environ


def reason_of(case):
    try:
        if "\n" in case:
            settings = parse_config_file(case.encode(), "etcd.yml", 5)
        else:
            arguments, environ = split(case)
            flags = parse_arguments(arguments, "the unit", SERVER_FLAGS.__contains__)
            settings = with_variables(flags, environ, "the unit", 5)
    except StartError as error:
        return error.reason
    return "".join(error.reason for error in refusals(settings, 5))


@pytest.mark.parametrize(("case", "reason"), CASES)
def test_a_mistake_is_named(case, reason):
    assert reason in reason_of(case) if reason else reason_of(case) == ""


def test_a_value_that_may_be_a_secret_is_not_repeated():
    for case in ("--name=a secret", "--auth-token=secret", "--discovery-pasword=secret"):
        assert reason_of(case)
        assert "secret" not in reason_of(case)
