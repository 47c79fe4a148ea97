"""When certificates end, whether they fit, and what is open to everybody."""

from itertools import product

import pytest
from tests.core.detect.windows import NOW, Signals, ago, found, look, window

from etcdscope.core.detect.facts.peer_certificates import matches_host, peer_certificate_fault
from etcdscope.core.detect.families.members.security import (
    auth_off,
    certificate_expired,
    certificate_expiring,
    certificate_mismatched,
    tls_off,
)
from etcdscope.model.cluster import Certificate, Member
from etcdscope.model.knowledge.certificates import DAY_SECONDS
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    AUTH_ON,
    CERTIFICATE,
    CERTIFICATE_END,
    FLAGS,
    MEMBER_LIST,
    Signal,
)
from etcdscope.model.timeseries.window import Window


def ends_in(days: float, port: str = "client") -> Signals:
    return {CERTIFICATE_END: {port: NOW + days * DAY_SECONDS}}


@pytest.mark.parametrize(
    ("days", "expiring", "expired"),
    [
        pytest.param(30.1, [], [], id="far away"),
        pytest.param(30, [("m1", "warning")], [], id="at the limit"),
        pytest.param(3.1, [("m1", "warning")], [], id="some days"),
        pytest.param(3, [("m1", "critical")], [], id="three days are no change window"),
        pytest.param(0, [], [("m1", "critical")], id="now"),
        pytest.param(-1, [], [("m1", "critical")], id="past its end"),
    ],
)
def test_certificate_is_graded_by_its_end(
    days: float, expiring: list[tuple[str, str]], expired: list[tuple[str, str]]
) -> None:
    seen = window({"m1": ends_in(days)})

    assert found(certificate_expiring, seen) == expiring
    assert found(certificate_expired, seen) == expired


@pytest.mark.parametrize(
    ("port", "whose"),
    [
        pytest.param("client", "of m1 on its client port", id="client"),
        pytest.param("peer", "of m1 on its peer port", id="peer"),
        pytest.param("ours", "of etcdscope", id="ours"),
    ],
)
def test_certificate_is_named_by_where_it_is_presented(port: str, whose: str) -> None:
    (finding,) = certificate_expiring(window({"m1": ends_in(10, port)}))

    assert finding.summary == f"The certificate {whose} expires in 10 days"


@pytest.mark.parametrize(
    ("life_days", "left_days", "severity"),
    [
        pytest.param(1, 0.99, None, id="just issued for a day"),
        pytest.param(1, 0.3, None, id="its renewal is due"),
        pytest.param(1, 0.15, "warning", id="its renewal is late"),
        pytest.param(1, 0.04, "critical", id="its last hour"),
        pytest.param(90, 29, None, id="cert-manager renews it about now"),
        pytest.param(90, 4, "warning", id="a share never makes it more severe"),
        pytest.param(365, 29, "warning", id="a year"),
        pytest.param(3650, 100, None, id="a small share of ten years"),
    ],
)
def test_a_certificate_is_also_graded_by_the_share_of_its_life(life_days, left_days, severity):
    end = NOW + left_days * DAY_SECONDS
    issued = Certificate("", "", "m1", "ca", "", (), end, not_before=end - life_days * DAY_SECONDS)
    seen = window({"m1": {**ends_in(left_days), CERTIFICATE: {"client": issued}}})

    assert found(certificate_expiring, seen) == ([("m1", severity)] if severity else [])


def test_a_later_expiry_does_not_hide_a_critical_one_of_the_same_member():
    ends = {"client": NOW + 2 * DAY_SECONDS, "peer": NOW + 20 * DAY_SECONDS}

    assert found(certificate_expiring, window({"m1": {CERTIFICATE_END: ends}})) == [
        ("m1", "critical")
    ]


def test_our_own_certificate_is_reported_once() -> None:
    seen = window({m: ends_in(10, "ours") for m in ("m1", "m2", "m3")})

    assert found(certificate_expiring, seen) == [("etcdscope", "warning")]


@pytest.mark.parametrize(
    ("failure", "expected"),
    [
        pytest.param(Failure.TLS_EXPIRED, [("m1", "critical")], id="for its age"),
        pytest.param(Failure.TLS_UNTRUSTED, [], id="for another reason"),
    ],
)
def test_handshake_that_is_refused_for_age_tells_as_well(
    failure: Failure, expected: list[tuple[str, str]]
) -> None:
    seen = window(targets=[look("status", "m1", failure, ok=60, detail="it has expired")])

    assert found(certificate_expired, seen) == expected


def test_expired_certificate_of_an_unknown_member_is_reported_of_its_endpoint() -> None:
    unknown = replace(look("status", "m9", Failure.TLS_EXPIRED), member="")

    assert found(certificate_expired, window(targets=[unknown])) == [("http://m9:2379", "critical")]


@pytest.mark.parametrize("failure", [Failure.TLS_EXPIRED, Failure.TLS_REJECTED])
def test_no_member_is_blamed_for_refusing_our_expired_certificate(failure):
    accepts = replace(look("status", "m1", None), endpoint="https://m1:2379")
    refuses = replace(look("status", "m2", failure, ok=60), failures=5)
    seen = window({"m1": ends_in(-1, "ours")}, targets=[accepts, refuses])

    assert found(certificate_expired, seen) == [("etcdscope", "critical")]
    assert found(certificate_mismatched, seen) == []


def test_our_certificate_is_named_if_it_had_expired_before_any_member_answered():
    url = "http://m9:2379"
    failures = {"status": Failure.TLS_EXPIRED, "certificate": None}
    polls = [replace(look(source, "m9", why), member="") for source, why in failures.items()]
    seen = window({url: ends_in(-1, "ours")}, members="", targets=polls)
    both = {CERTIFICATE_END: {"ours": NOW - 9, "client": NOW - 5}}

    assert found(certificate_expired, seen) == [("etcdscope", "critical")]
    assert found(certificate_expired, window({url: both}, members="", targets=polls)) == [
        (url, "critical")
    ]


def test_a_member_s_certificate_decides_the_advice_if_ours_expires_too():
    (finding,) = certificate_expiring(window({"m1": ends_in(5, "ours"), "m2": ends_in(10)}))

    assert finding.subject.name == "m2"
    assert finding.summary.endswith("also renew those of etcdscope")


def test_our_certificate_is_reported_if_it_is_more_urgent_than_those_of_the_members():
    both = {CERTIFICATE_END: {"ours": NOW + DAY_SECONDS, "client": NOW + 20 * DAY_SECONDS}}

    (finding,) = certificate_expiring(window({"m1": both}))

    assert str(finding.severity) == "critical"
    assert finding.summary == (
        "The certificate of etcdscope expires in 24 h; also renew those of m1"
    )


def test_a_second_certificate_never_lowers_the_severity():
    places = ("m1", "ours"), ("m1", "client"), ("m1", "peer"), ("m2", "client")

    def severity(*ends):
        seen = {"m1": {CERTIFICATE_END: {}}, "m2": {CERTIFICATE_END: {}}}
        for (member, port), days in ends:
            seen[member][CERTIFICATE_END][port] = NOW + days * DAY_SECONDS
        findings = *certificate_expiring(window(seen)), *certificate_expired(window(seen))
        return max((finding.severity for finding in findings), default=0)

    for days in product((-1, 1, 20, 90), repeat=len(places)):
        ends = [*zip(places, days, strict=True)]
        assert severity(*ends) == max(map(severity, ends)), ends


# --- certificates that do not fit ----------------------------------------------------------------


def presents(*names: str, port: str = "client", ca: str = "a", auto: bool = False) -> Signals:
    shown = Certificate("f", "1", "m", f"authority {ca}", ca, names, NOW + 90 * DAY_SECONDS, auto)
    return {CERTIFICATE: {port: shown}}


def over_tls(
    seen: dict[str, Signals] | None = None, *, targets: tuple[TargetHealth, ...] = ()
) -> Window:
    """Return a cluster that advertises https everywhere."""
    plain = window(seen, targets=targets)
    members = tuple(
        replace(m, client_urls=(f"https://{m.id}:2379",), peer_urls=(f"https://{m.id}:2380",))
        for m in plain.members
    )
    safe = {
        at: replace(look, endpoint=look.endpoint.replace("http:", "https:"))
        for at, look in plain.targets.items()
    }
    return replace(plain, members=members, targets=safe)


@pytest.mark.parametrize(
    ("m3", "expected"),
    [
        pytest.param(presents("m3", "localhost"), [], id="it is for its name"),
        pytest.param(presents("m1"), [("m3", "warning")], id="it is for another one"),
        pytest.param(presents(), [("m3", "warning")], id="it is for nobody"),
        pytest.param(presents("m1", port="peer"), [("m3", "warning")], id="on the peer port"),
        pytest.param(presents("other", auto=True), [], id="etcd made it itself"),
    ],
)
def test_certificate_that_is_not_for_its_address_is_reported(
    m3: Signals, expected: list[tuple[str, str]]
) -> None:
    assert found(certificate_mismatched, over_tls({"m3": m3})) == expected


VERIFIED = ("peer-cert-file", "peer-trusted-ca-file")


@pytest.mark.parametrize(
    ("flaw", "given", "warns", "fault"),
    [
        ({}, VERIFIED, False, ""),
        ({"lacks": ("clientAuth",)}, VERIFIED, True, "lacks the key usage clientAuth"),
        ({"lacks": ("clientAuth",)}, (*VERIFIED, "peer-client-cert-file"), False, ""),
        ({"lacks": ("clientAuth",)}, ("peer-cert-file",), False, ""),
        ({"lacks": ("clientAuth",)}, (), True, None),
        ({"lacks": ("clientAuth",)}, (*VERIFIED, "config-file"), True, None),
        ({"lacks": ("clientAuth",), "self_signed": True}, (), False, ""),
        ({"lacks": ("serverAuth",)}, (), True, "lacks the key usage serverAuth"),
        ({"names": ("m1",)}, (), True, "is not valid for m3"),
        ({"not_after": NOW - 1}, (), False, "has expired"),
        ({"not_before": NOW + 60}, (), False, "is not valid yet"),
    ],
)
def test_peer_certificate_must_work_for_the_next_connection(flaw, given, warns, fault):
    certificate = replace(presents("m3", port="peer")[CERTIFICATE]["peer"], **flaw)
    flags = tuple((flag, "given") for flag in given)
    seen = over_tls({"m3": {CERTIFICATE: {"peer": certificate}, FLAGS: flags}})

    assert found(certificate_mismatched, seen) == [("m3", "warning")] * warns
    assert peer_certificate_fault(seen, seen.member("m3")) == fault


def test_certificate_does_not_matter_where_nothing_speaks_tls() -> None:
    assert found(certificate_mismatched, window({"m3": presents("other")})) == []


@pytest.mark.parametrize(
    ("refusals", "expected"),
    [
        pytest.param({"m3": Failure.TLS_UNTRUSTED}, [("m3", "warning")], id="we trust the others"),
        pytest.param({"m3": Failure.TLS_REJECTED}, [("m3", "warning")], id="others take ours"),
        pytest.param(
            dict.fromkeys(("m1", "m2", "m3"), Failure.TLS_UNTRUSTED), [], id="our own authority"
        ),
        pytest.param({"m3": Failure.REFUSED}, [], id="it is something else"),
    ],
)
def test_handshake_that_fails_with_one_member_alone_is_reported(
    refusals: dict[str, Failure], expected: list[tuple[str, str]]
) -> None:
    targets = tuple(look("status", m, why, ok=99, detail="it is so") for m, why in refusals.items())

    assert found(certificate_mismatched, over_tls(targets=targets)) == expected


@pytest.mark.parametrize(
    ("authority", "active", "expected"),
    [
        pytest.param("a", 0.0, [], id="the same authority"),
        pytest.param("b", 1.0, [], id="another one that all trust, as in a rotation"),
        pytest.param("b", 0.0, [("m3", "warning")], id="another one, and its peers have lost it"),
    ],
)
def test_other_authority_is_reported_when_peers_do_not_trust_it(
    authority: str, active: float, expected: list[tuple[str, str]]
) -> None:
    peers: dict[Signal, object] = {ACTIVE_PEERS: {"m3": ago((7, active), (1, active))}}
    seen = {
        "m1": presents("m1", port="peer") | peers,
        "m2": presents("m2", port="peer"),
        "m3": presents("m3", port="peer", ca=authority),
    }

    assert found(certificate_mismatched, over_tls(seen)) == expected


@pytest.mark.parametrize(
    ("host", "names", "does"),
    [
        ("m1", ("m1",), True),
        ("M1.example", ("m1.example",), True),
        ("m1.example", ("*.example",), True),
        ("a.m1.example", ("*.example",), False),
        ("m1", ("*",), False),
        ("10.0.0.1", ("10.0.0.1",), True),
        ("10.0.0.1", ("10.0.0.2",), False),
        ("::1", ("::1",), True),
        ("m1", (), False),
    ],
)
def test_names_fit_as_go_has_it(host: str, names: tuple[str, ...], does: bool) -> None:
    assert matches_host(host, names) is does


# --- what is open --------------------------------------------------------------------------------


def advertising(*urls: str, auth: float | None = None) -> Window:
    members = tuple(Member(f"m{i}", f"m{i}", (u,), (u,)) for i, u in enumerate(urls, start=1))
    reported: Signals = {MEMBER_LIST: "seen"} | ({} if auth is None else {AUTH_ON: auth})
    return replace(window({m.id: reported for m in members}), members=members)


@pytest.mark.parametrize(
    ("seen", "tls", "auth"),
    [
        pytest.param(advertising("http://10.0.0.1", auth=0), True, True, id="open to a network"),
        pytest.param(advertising("http://127.0.0.1", auth=0), False, False, id="one host alone"),
        pytest.param(advertising("http://localhost", auth=0), False, False, id="by its name"),
        pytest.param(advertising("https://10.0.0.1", auth=1), False, False, id="closed"),
        pytest.param(advertising("https://10.0.0.1"), False, False, id="not known who is asked"),
        pytest.param(
            advertising("https://10.0.0.1", "http://10.0.0.2", auth=0), True, True, id="half open"
        ),
    ],
)
def test_what_is_open_is_a_note(seen: Window, tls: bool, auth: bool) -> None:
    assert found(tls_off, seen) == [("cluster", "info")] * tls
    assert found(auth_off, seen) == [("cluster", "info")] * auth
