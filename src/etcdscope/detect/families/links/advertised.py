"""Advertised URLs at which nobody can reach the member."""

from collections.abc import Iterator, Mapping

from etcdscope.detect.causality import LINKS, touching
from etcdscope.detect.detector import detector
from etcdscope.model.addresses import is_local
from etcdscope.model.cluster import Member
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.printable import shell_word
from etcdscope.model.signal import ADVERTISED_STATE, MEMBER_LIST, PORT_STATE, Signal
from etcdscope.model.window import Window

# Advertised URLs are probed every ten seconds, peer ports twice a second.
URLS_PROBED = 25.0
PEERS_PROBED = 2.0
# If the peer port refuses for this long while the member serves, the member listens on another one.
REFUSED_FOR = 10.0
_OPEN, _LOOPBACK = "open", "loopback"
_WRONG = frozenset({"refused", _LOOPBACK})


def urls_to_probe(window: Window, endpoint: str) -> tuple[str, ...]:
    """Return the member's other advertised client URLs, which etcdscope does not poll."""
    member = window.member(window.endpoints.get(endpoint, ""))
    if member is None:
        return ()
    polled = _polled_urls(window, member.id)
    return tuple(u for u in member.client_urls if _normalised(u) not in polled and not is_local(u))


@detector(
    "advertised-url-unreachable",
    needs=(),
    opens_after=1.0,
    closes_after=10.0,
    explains=(touching(*LINKS, before=30),),
    impact="Clients that discover endpoints from the member list cannot use this member. Clients"
    " with a fixed list, such as Kubernetes' API servers, are not affected. With an unreachable"
    " peer URL, the member may lag and cannot receive snapshots.",
    runbook=(
        Step("Check the advertised URLs.", "etcdctl --endpoints {endpoints} member list"),
        Step("If they are right, check the firewall of {member}.", "iptables -S; nft list ruleset"),
        Step("If a client URL is wrong: correct --advertise-client-urls of {member}, restart it."),
        Step(
            "If a peer URL is wrong: correct it in the member list."
            " If the member is a learner, replace it: an update can leave it without a vote.",
            "etcdctl --endpoints {endpoints} member update {member_id} --peer-urls={peer_scheme}://ADDRESS:{peer_port}",
        ),
    ),
)
def advertised_url_unreachable(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member serves clients, but advertises a URL at which others cannot reach it.

    Signal:  TCP probes of the client URLs in the member list, where they differ from the polled
             URL; a loopback or unspecified address while etcdscope runs elsewhere; a peer port that
             refuses connections while the member serves.
    Source:  Cluster.MemberList, TCP probe.
    Means:   A flag copied from an example, an old address, a wrong port, or NAT. A warning if the
             URL is wrong for everybody (loopback, refused). Info if perhaps only etcdscope cannot
             reach it (silent, unresolved), or if another URL of the member works.
    """
    # Targets without a URL are logs and Kubernetes.
    remote = not all(is_local(e) for e in {e for _, e in window.targets} if "://" in e)
    for member in window.members:
        if not member.started or not member.client_urls:
            continue
        polled = _polled_urls(window, member.id)
        if polled and not window.reachable(member.id):
            continue
        states = {u: s for u in member.client_urls if (s := _state(window, member.id, u, remote))}
        if wrong := {u: s for u, s in states.items() if s != _OPEN}:
            yield _client(window, member, wrong, len(states) == len(wrong))
        elif remote and len(window.members) > 1:
            yield from _peer(window, member)


def _polled_urls(window: Window, member: str) -> frozenset[str]:
    targets = (target for target in window.targets.values() if target.member == member)
    return frozenset(_normalised(target.endpoint) for target in targets)


def _state(window: Window, member: str, url: str, remote: bool) -> str | None:
    """Return the state of an advertised URL; None if not known."""
    if _normalised(url) in _polled_urls(window, member):
        return _OPEN
    if is_local(url):
        return _LOOPBACK if remote else None
    return window.word(member, ADVERTISED_STATE, url, within=URLS_PROBED)


_STATES = {
    _LOOPBACK: "a loopback address",
    "refused": "which refuses connections",
    "silent": "which does not answer etcdscope",
    "unresolved": "which does not resolve on etcdscope's host",
}


def _client(window: Window, member: Member, wrong: Mapping[str, str], alone: bool) -> Finding:
    certain = alone and any(state in _WRONG for state in wrong.values())
    state = _STATES.get(next(iter(wrong.values())), "which etcdscope cannot reach")
    polled = sorted(_polled_urls(window, member.id))
    return Finding(
        Subject.member(member.id),
        Severity.WARNING if certain else Severity.INFO,
        f"{member.label} advertises {', '.join(wrong)}, {state}"
        + (f"; it serves at {polled[0]}" if polled else ""),
        tuple(_evidence(member, url, state) for url, state in wrong.items()),
        ruled_out=(RuledOut("member-down", "it answers etcdscope"),) if polled else (),
        confidence=0.95 if certain else 0.7,
        next_test=""
        if certain
        else f"Run curl {shell_word(next(iter(wrong)), 'URL')}/health on a client's host: if it"
        " answers, only etcdscope cannot reach the URL.",
        latent=True,
    )


def _evidence(member: Member, url: str, state: str, signal: Signal = ADVERTISED_STATE) -> Evidence:
    source = MEMBER_LIST.source if state == _LOOPBACK else signal.source
    return Evidence("advertised_state", state, source=source, member=member.id, says=url)


def _peer(window: Window, member: Member) -> Iterator[Finding]:
    local = [url for url in member.peer_urls if is_local(url)]
    # Behind TLS the peer port is only probed while the client port does not answer: older results
    # say nothing of a member that is back.
    fresh = window.last(member.id, PORT_STATE, "peer", within=PEERS_PROBED) is not None
    refused = fresh and _peers_refused_for(window, member.id) >= REFUSED_FOR
    if not (local or refused) or not member.peer_urls:
        return
    url = (local or list(member.peer_urls))[0]
    state = _LOOPBACK if local else "refused"
    yield Finding(
        Subject.member(member.id),
        Severity.WARNING,
        f"Peer URL {url} of {member.label} "
        + ("is a loopback address" if local else "refuses connections"),
        (_evidence(member, url, state, PORT_STATE),),
        ruled_out=(RuledOut("member-down", "it answers etcdscope"),),
        confidence=0.85,
    )


def _peers_refused_for(window: Window, member: str) -> float:
    """Return for how long only its peer port has refused. A probe that timed out proves nothing."""
    peer = window.points(member, PORT_STATE, "peer", over=60.0)
    if not (refusals := [p.at for p in peer if p.value == "refused"]):
        return 0.0
    client = window.points(member, PORT_STATE, "client", over=60.0)
    breaks = [p.at for p in peer if p.value == _OPEN]
    breaks += [p.at for p in client if p.value == "refused"]
    since = max(breaks, default=0.0)
    unbroken = [at for at in refusals if at > since]
    return unbroken[-1] - unbroken[0] if unbroken else 0.0


def _normalised(url: str) -> str:
    return url.strip().rstrip("/").lower()
