"""A message is known although its end is cut off, and in the words of other TLS libraries."""

import json
import re

import pytest
from tests.tools.explain.paste.test_cases import answer

from etcdscope.clients.etcd.logs.wrappings import parse
from etcdscope.core.reference import messages
from etcdscope.tools.explain.paste.cleanup.truncation import complete_line

FATAL = '{"level":"fatal","ts":"2024-05-31T21:57:31.069Z","caller":"etcdmain/etcd.go:204","msg":'


@pytest.mark.exhaustive
@pytest.mark.parametrize("before", [FATAL, f'{FATAL}"discovery failed","error":'])
def test_nearly_every_long_message_keeps_its_answer_without_its_last_quarter(before: str) -> None:
    texts = (text for one in messages().values() if one.steps for text in one.messages)
    filled = (re.sub(r"%[-+#0-9.]*[a-zA-Z]", "12", text) for text in texts)
    # What tells one deprecated flag from another stands at the end.
    long = [json.dumps(text) for text in filled if len(text) > 80 and "deprecated" not in text]

    kept = [
        text
        for text in long
        if answer(before + text[: len(text) * 3 // 4] + ">").name
        == answer(before + text + "}").name
    ]

    assert len(kept) > 0.9 * len(long) > 50


def test_a_line_that_is_cut_off_does_not_swallow_the_next_one() -> None:
    cut = '{"level":"info","ts":"2025-01-20T09:10:05Z","msg":"Running: ","args":["etcd","--na>'

    assert answer(f"{cut}\nauth: missing key data").name == "auth-token-option-wrong"


@pytest.mark.parametrize(
    "line",
    [
        "the member has been",
        "Unable to connect to the server: x509",
        "etcd.service: Main process exited, code=killed",
        "the member has been permanently removed from the cluster",
        "the member has been permanently removed by somebody",
        "--advertise-client-urls http://10.0.0.1:2379 \\",
    ],
)
def test_what_is_whole_or_may_be_anything_stays_as_it_is(line: str) -> None:
    assert complete_line(parse(line)) == parse(line)


@pytest.mark.parametrize(
    ("said", "name"),
    [
        ("certificate host mismatch. Retrying", "certificate-of-another-host"),
        ("No name matching etcd-0 found", "certificate-of-another-host"),
        (
            "no alternative certificate subject name matches target host name '10.0.0.1'",
            "certificate-of-another-host",
        ),
        ("altnames: IP: 10.0.0.1 is not in the cert's list", "certificate-of-another-host"),
        ("Peer name 10.0.0.1 is not in peer certificate", "certificate-of-another-host"),
        ('certificate not valid for name "etcd-0"; it is', "certificate-of-another-host"),
        ("invalid peer certificate: UnknownIssuer", "certificate-of-another-authority"),
        ("21: unable to verify the first certificate", "certificate-of-another-authority"),
        ("Received fatal alert: bad_certificate", "port-refuses-certificate"),
        ("Received fatal alert: certificate_required", "port-refuses-certificate"),
        ("not an SSL/TLS record", "plain-text-on-tls-port"),
        ("[X509] key values mismatch", "private key does not match public key"),
        ("[Errno -2] Name or service not known", "name-unresolved"),
    ],
)
def test_other_libraries_have_the_same_troubles(said: str, name: str) -> None:
    assert answer(f"2024/02/19 05:47:03 [warn] https://10.0.0.1:2379: {said}").name == name


def test_a_typing_error_is_corrected_and_the_answer_says_so() -> None:
    found = answer("etcdserver: mvcc: databse space exceded")

    assert found.facts["Read as"] == "etcdserver: mvcc: database space exceeded"


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("Drop collection failed: etcdserver: mvcc: datab", "quota-reached"),
        ("2022-01-12 08:20:14.169194 W | wal: sync duration of 2.88067165s, e", "disk-slow"),
        (
            "etcd 06:17:55.32 ERROR ==> Headless service domain does not have an IP per initial m",
            "replicas-without-address",
        ),
        (
            '2022-01-12 08:20:14.169194 W | etcdserver: read-only range request "key:\\"/registr',
            "apply request took too long",
        ),
        (
            f'{FATAL}"rejected connection","error":"tls: first record does n>',
            "plain-text-on-tls-port",
        ),
    ],
)
def test_the_words_of_any_program_are_known_without_their_end(line: str, name: str) -> None:
    assert answer(line).name == name


def test_an_answer_to_a_guessed_end_says_so() -> None:
    whole = "Drop collection failed: etcdserver: mvcc: database space exceeded"

    assert "Cut off" not in answer(whole).facts
    assert "Cut off" in answer(whole[:-18]).facts
    assert answer(whole[:-18]).facts["Sure"].startswith("Likely")


@pytest.mark.parametrize("lost", range(1, 24))
def test_half_an_index_is_no_lag(lost: int) -> None:
    row = "10.0.0.%d:2379, 8e9e05c52164694%d, 3.5.30, 57 MB, %s, false, 12, 59480510, 59480510,"
    rows = row % (1, 1, "true"), row % (2, 2, "false"), row % (3, 3, "false")

    assert answer("\n".join(rows)[:-lost]).name == "output-cut"


def test_a_whole_index_counts_without_its_comma() -> None:
    row = "10.0.0.1:2379, 8e9e05c521646941, 3.5.30, 57 MB, true, false, 12, 900000, 100000"

    assert answer(row).name == "member-applies-late"
