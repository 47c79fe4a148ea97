"""Detects advertised client and peer URLs at which the member cannot be reached."""

from collections.abc import Iterator, Mapping

from etcdscope.core.detect.causality import LINKS, on_member_or_its_links
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.model.cluster import Member
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.place import K0S
from etcdscope.model.remedy import restart
from etcdscope.model.signal import ADVERTISED_STATE, MEMBER_LIST, PORT_STATE, Signal
from etcdscope.model.text.addresses import is_local
from etcdscope.model.text.printable import shell_word
from etcdscope.model.timeseries.window import Window

# Advertised URLs are probed every ten seconds, peer ports twice a second.
MAX_URL_PROBE_AGE_SECONDS = 25.0
MAX_PEER_PROBE_AGE_SECONDS = 2.0
# If the peer port refuses connections for this long while the member serves clients, the member is
# listening on a different port.
MIN_REFUSAL_SECONDS = 10.0
_OPEN, _LOOPBACK = "open", "loopback"
_MISCONFIGURED_STATES = frozenset({"refused", _LOOPBACK})


@detector(
    "advertised-url-unreachable",
    needs=(),
    opens_after=1.0,
    closes_after=10.0,
    explains=(on_member_or_its_links(*LINKS, before=30),),
    impact="If clients discover endpoints from the member list, they cannot use this member."
    " Kubernetes' API servers have a fixed list. With an unreachable peer URL, the member may lag"
    " and cannot receive snapshots.",
    runbook=(
        Step("Check the advertised URLs.", "etcdctl --endpoints {endpoints} member list"),
        Step("If they are right, check the firewall of {member}.", "iptables -S; nft list ruleset"),
        restart(
            "If a client URL is wrong: correct --advertise-client-urls of {member}, restart it."
        ),
        Step(
            "If a peer URL is wrong: correct it in the member list."
            " If the member is a learner, replace it: an update can leave it without a vote.",
            "etcdctl --endpoints {endpoints} member update {member_id} --peer-urls={peer_scheme}://ADDRESS:PORT",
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
    # Log and Kubernetes targets have no URL and are skipped.
    is_remote = not all(is_local(e) for e in {e for _, e in window.targets} if "://" in e)
    for member in window.members:
        if not member.started or not member.client_urls:
            continue
        polled = _polled_urls(window, member.id)
        if polled and not responds(window, member.id):
            continue
        states = {
            url: state
            for url in member.client_urls
            if (state := _url_state(window, member.id, url, is_remote))
        }
        if unreachable := {url: state for url, state in states.items() if state != _OPEN}:
            yield _client_url_finding(window, member, unreachable, len(states) == len(unreachable))
        elif is_remote and len(window.members) > 1:
            yield from _check_peer_urls(window, member)


def _polled_urls(window: Window, member: str) -> frozenset[str]:
    targets = (target for target in window.targets.values() if target.member == member)
    return frozenset(_normalize_url(target.endpoint) for target in targets)


def _url_state(window: Window, member: str, url: str, is_remote: bool) -> str | None:
    """Return the state of an advertised URL, or None if it is unknown."""
    if _normalize_url(url) in _polled_urls(window, member):
        return _OPEN
    if is_local(url):
        # k0s advertises loopback on purpose: each API server uses only its own member.
        return _LOOPBACK if is_remote and detect_platform(window) != K0S else None
    return window.string(member, ADVERTISED_STATE, url, within=MAX_URL_PROBE_AGE_SECONDS)


_STATE_DESCRIPTIONS = {
    _LOOPBACK: "a loopback address",
    "refused": "which refuses connections",
    "silent": "which does not answer etcdscope",
    "unresolved": "which does not resolve on etcdscope's host",
}


def _client_url_finding(
    window: Window, member: Member, unreachable: Mapping[str, str], no_url_works: bool
) -> Finding:
    certain = no_url_works and any(state in _MISCONFIGURED_STATES for state in unreachable.values())
    state = _STATE_DESCRIPTIONS.get(
        next(iter(unreachable.values())), "which etcdscope cannot reach"
    )
    polled = sorted(_polled_urls(window, member.id))
    return Finding(
        Subject.member(member.id),
        Severity.WARNING if certain else Severity.INFO,
        f"{member.label} advertises {', '.join(unreachable)}, {state}"
        + (f"; it serves at {polled[0]}" if polled else ""),
        tuple(_url_evidence(member, url, state) for url, state in unreachable.items()),
        ruled_out=(RuledOut("member-down", "it answers etcdscope"),) if polled else (),
        confidence=0.95 if certain else 0.7,
        next_test=""
        if certain
        else f"Run curl -m 10 {shell_word(next(iter(unreachable)), 'URL')}/health on a"
        " client's host: if it answers, only etcdscope cannot reach the URL.",
        latent=True,
    )


def _url_evidence(
    member: Member, url: str, state: str, signal: Signal = ADVERTISED_STATE
) -> Evidence:
    source = MEMBER_LIST.source if state == _LOOPBACK else signal.source
    return Evidence("advertised_state", state, source=source, member=member.id, says=url)


def _check_peer_urls(window: Window, member: Member) -> Iterator[Finding]:
    loopback_urls = [url for url in member.peer_urls if is_local(url)]
    # With TLS, the peer port is probed only while the client port is unresponsive. Older probe
    # results do not apply to a member that has recovered since.
    fresh = (
        window.last(member.id, PORT_STATE, "peer", within=MAX_PEER_PROBE_AGE_SECONDS) is not None
    )
    refused = fresh and _peer_port_refusal_seconds(window, member.id) >= MIN_REFUSAL_SECONDS
    if not (loopback_urls or refused) or not member.peer_urls:
        return
    url = (loopback_urls or list(member.peer_urls))[0]
    state = _LOOPBACK if loopback_urls else "refused"
    yield Finding(
        Subject.member(member.id),
        Severity.WARNING,
        f"Peer URL {url} of {member.label} "
        + ("is a loopback address" if loopback_urls else "refuses connections"),
        (_url_evidence(member, url, state, PORT_STATE),),
        ruled_out=(RuledOut("member-down", "it answers etcdscope"),),
        confidence=0.85,
    )


def _peer_port_refusal_seconds(window: Window, member: str) -> float:
    """Return how long the peer port has refused connections while the client port has not.

    Probes that timed out are inconclusive and are ignored.
    """
    peer_probes = window.points(member, PORT_STATE, "peer", over=60.0)
    if not (refusals := [p.at for p in peer_probes if p.value == "refused"]):
        return 0.0
    client_probes = window.points(member, PORT_STATE, "client", over=60.0)
    interruptions = [p.at for p in peer_probes if p.value == _OPEN]
    interruptions += [p.at for p in client_probes if p.value == "refused"]
    since = max(interruptions, default=0.0)
    consecutive = [at for at in refusals if at > since]
    return consecutive[-1] - consecutive[0] if consecutive else 0.0


def _normalize_url(url: str) -> str:
    return url.strip().rstrip("/").lower()
