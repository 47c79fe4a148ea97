"""A failure has the same answer in the words of another program, language or system."""

import pytest
from tests.tools.explain.paste.test_cases import answer

FAILURES = {
    "url-malformed": "URL scheme must be http, https, unix, or unixs: abc",
    "listen-url-without-address": "expected IP in URL for binding (http://m1:2380)",
}
REPORTS = [
    'E0110 14:40:29.286492 1 a.go:145] "Reconciler error" err="etcd: try 3 gave {}, next in 5s"',
    "F0110 14:40:29.286492 1 a.go:145] cannot run etcd [{}], giving up",
    'time="2022-09-05T20:34:04Z" level=fatal msg="embedded etcd failed with {} - exiting"',
    '{{"level":"error","caller":"x/y.go:1","msg":"no etcd","error":"got {}, giving up"}}',
]


@pytest.mark.parametrize("report", REPORTS)
@pytest.mark.parametrize("failure", FAILURES)
def test_a_failure_of_etcd_is_found_amid_the_words_of_a_program(failure: str, report: str) -> None:
    assert answer(report.format(FAILURES[failure])).name == failure


def test_a_line_that_does_not_name_etcd_quotes_nothing() -> None:
    text = "k3s[7]: F0110 14:40:29.286492 1 a.go:145] cannot run the proxy [{}], exit"

    assert answer(text.format(FAILURES["url-malformed"])).name == "not-understood"


def test_a_message_whose_last_value_is_empty_is_known() -> None:
    text = "[talos] service[etcd](Failed): Failed to run pre stage: " + FAILURES["url-malformed"]

    assert answer(text.removesuffix(" abc")).name == "url-malformed"


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("Error: connect ECONNREFUSED 127.0.0.1:2379", "own-etcd-refuses"),
        ("Error: connect ECONNREFUSED ::1:2379", "own-etcd-refuses"),
        ("Error: connect EHOSTUNREACH 10.0.0.5:2379", "no route to host"),
        ("Error: connect ETIMEDOUT 10.0.0.5:2379", "i/o timeout"),
        (
            "Error: 14 UNAVAILABLE: Name resolution failed for target dns:etcd:2379",
            "name-unresolved",
        ),
        ("ConnectException: Connection refused: localhost/127.0.0.1:2379", "own-etcd-refuses"),
        ("curl: (6) Could not resolve host: etcd-0", "name-unresolved"),
        (
            "listen tcp 10.0.0.5:2380: bind: The requested address is not valid in its context.",
            "address-not-local",
        ),
    ],
)
def test_a_failed_socket_is_known_in_other_words_and_shown_in_them(text: str, name: str) -> None:
    found = answer(text)

    assert found.name == name
    assert all(line.endswith(text[-20:]) for line in found.lines)


def test_healthy_endpoints_do_not_hide_a_refused_connection() -> None:
    text = (
        '{"level":"warn","msg":"retrying of unary invoker failed","error":"dial tcp 10.0.0.3:2379:'
        ' connectex: No connection could be made because the target machine actively refused it."}'
        "\n10.0.0.1:2379 is healthy: successfully committed proposal: took = 14.5208ms"
    )

    assert answer(text).name != "all-healthy"
