"""Chooses an endpoint for each member."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import lru_cache

from msgspec import Struct

from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.model.cluster import Member
from etcdscope.model.reading import Failure
from etcdscope.model.signal import ADVERTISED_STATE, PORT_STATE
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import host_of, is_local, is_loopback, is_unspecified
from etcdscope.model.timeseries.window import Window

_SHARED_LOOPBACK = (
    "Several members advertise the same loopback URL. To see all of them, run etcdscope on each"
    " host, or name their endpoints with --endpoints."
)
# At an open port, these failures may be due to the URL: a certificate that lacks its host, the
# wrong scheme, or a proxy.
_WRONG_LISTENER = frozenset(
    {Failure.TLS_UNTRUSTED, Failure.TLS_MISMATCH, Failure.NOT_ETCD, Failure.CLOSED}
)


class EndpointChoice(Struct, frozen=True):
    """The endpoints to poll.

    ``endpoints`` maps each URL to a hex member id, which is empty if unknown. ``notices`` describe
    ignored or misconfigured endpoints.
    """

    endpoints: Mapping[str, str]
    notices: tuple[str, ...] = ()


@lru_cache(maxsize=4096)
def normalise_url(url: str) -> str:
    """Return the canonical form of a listener's URL. An invalid URL is only stripped."""
    scheme, separator, rest = url.strip().partition("://")
    try:
        return parse_endpoint(f"{scheme.lower()}{separator}{rest.lower()}").url
    except SettingsError:
        return url.strip()


def proxy_notices(window: Window) -> dict[str, str]:
    """Return a notice for each polled URL that has turned out to be etcd's gRPC proxy."""
    return {
        url: target.detail
        for (_, url), target in window.targets.items()
        if target.failure is Failure.GRPC_PROXY
    }


def balanced_urls(window: Window) -> set[str]:
    """Return the polled URLs whose connections lead to different members, as at a load balancer."""
    reached: dict[str, set[str]] = {}
    for (source, url), target in window.targets.items():
        if target.failure is None and not source.auxiliary and window.member(target.member):
            reached.setdefault(url, set()).add(target.member)
    return {url for url, members in reached.items() if len(members) > 1}


def choose_from_window(
    window: Window,
    configured: Sequence[str],
    dropped: Sequence[str],
    polled: Collection[str] = (),
    tried: Collection[str] = (),
) -> EndpointChoice:
    """Choose endpoints based on the poll results in the window.

    ``dropped`` lists the configured URLs that the agent recently stopped polling. ``polled``
    has the URLs of the last choice, and ``tried`` all that it has ever stopped polling.
    """
    status = {
        url: target
        for (source, url), target in window.targets.items()
        if source is SourceName.STATUS
    }
    id_by_url = {
        url: target.member for url, target in status.items() if target.last_ok and target.member
    }
    failed = {url: target.failure for url, target in status.items() if target.failure is not None}
    # A URL that leads to the same member as another one is not polled again for a while.
    duplicates = {
        url: m
        for url in dropped
        if url not in status and (m := window.endpoints.get(url, "")) in id_by_url.values()
    }
    # After a restart, use the persisted member list, since the configured endpoint may be down.
    members = window.members or tuple(
        Member(m.id, m.name, m.peer_urls, m.client_urls) for m in window.persisted.members
    )
    preferred = {_working_url(window, url, tried) for url in polled}
    choice = choose_endpoints(configured, members, duplicates | id_by_url, failed, preferred)
    unknown = (
        f"{url} belongs to no known member: {status[url].detail}"
        for url, member in choice.endpoints.items()
        if not member and window.members and url in failed
    )
    return EndpointChoice(choice.endpoints, (*choice.notices, *unknown))


def urls_to_probe(window: Window, endpoint: str) -> tuple[str, ...]:
    """Return the member's other advertised client URLs, which etcdscope does not poll."""
    member = window.member(window.endpoints.get(endpoint, ""))
    if member is None:
        return ()
    polled = {normalise_url(t.endpoint) for t in window.targets.values() if t.member == member.id}
    # Loopback leads to the member only if etcdscope has found it at such an advertised URL.
    is_here = is_local(endpoint) and endpoint in map(normalise_url, member.client_urls)
    return tuple(
        url
        for url in member.client_urls
        if normalise_url(url) not in polled
        and (not is_local(url) or (is_here and is_loopback(host_of(url))))
    )


def _working_url(window: Window, url: str, tried: Collection[str]) -> str:
    """Return the URL, or another one of its member if only this way to the member is broken.

    A member that is down or frozen keeps its URL: a change discards what its polls have shown.
    """
    member = window.member(window.endpoints.get(url, ""))
    poll = window.targets.get((SourceName.STATUS, url))
    if member is None or (poll and poll.failure is None):
        return url
    failing_since = poll.since if poll and poll.last_ok else 0.0
    others = [other for other in _open_urls(window, member, failing_since) if other != url]
    port = window.columns(member.id, PORT_STATE, "client").newest.value
    if (SourceName.PORTS, url) in window.targets and port != "open":
        return next(iter(others), url)
    # The port is open. Each other URL gets one try, since all may fail in the same way.
    leads_astray = poll is not None and poll.last_ok is None and poll.failure in _WRONG_LISTENER
    return next((other for other in others if leads_astray and other not in tried), url)


def _open_urls(window: Window, member: Member, since: float) -> Iterator[str]:
    """Yield the advertised URLs whose last probe came after ``since``, and found the port open."""
    for url in member.client_urls:
        probe = window.columns(member.id, ADVERTISED_STATE, url).newest
        if probe.value == "open" and probe.at > since:
            yield normalise_url(url)


def choose_endpoints(
    configured: Sequence[str],
    members: Sequence[Member],
    id_by_url: Mapping[str, str],
    failed: Mapping[str, Failure],
    preferred: Collection[str] = (),
) -> EndpointChoice:
    """Choose one URL for each member, preferring configured endpoints to advertised URLs.

    ``id_by_url`` maps each URL to the hex id of the member that responded there. ``failed`` has the
    URLs whose last poll failed. Of a member's own URLs, one in ``preferred`` is chosen even then.
    """
    id_by_url = {normalise_url(url): member for url, member in id_by_url.items()}
    failing = {normalise_url(url) for url in failed}
    chosen, notices = _choose_configured(configured, members, id_by_url, failing)
    local = any(is_loopback(host_of(url)) for url in chosen) or not chosen
    schemes = {url.partition(":")[0] for url in chosen}
    shared = shared_urls(members)

    def rank(url: str) -> tuple[bool, ...]:
        has_other_scheme = url.partition(":")[0] not in schemes
        return url in shared, url not in preferred, url in failing, has_other_scheme

    for member in members:
        if member.id in chosen.values() or not member.started:
            continue
        if _shares_loopback(member, shared):
            notices.append(_SHARED_LOOPBACK)
            continue
        urls, url_notices = _check_advertised(member, id_by_url, local=local)
        notices += url_notices
        if urls:
            chosen[min(urls, key=rank)] = member.id  # the first URL wins a tie
    return EndpointChoice(chosen, tuple(dict.fromkeys(notices)))


def _shares_loopback(member: Member, shared: set[str]) -> bool:
    """Return whether its URLs lead to whichever member runs on the client's own host, as in k0s."""
    urls = [normalise_url(url) for url in member.client_urls]
    return bool(urls) and all(url in shared and is_loopback(host_of(url)) for url in urls)


def _choose_configured(
    configured: Sequence[str],
    members: Sequence[Member],
    id_by_url: Mapping[str, str],
    failing: set[str],
) -> tuple[dict[str, str], list[str]]:
    ids = {member.id for member in members}
    advertised = {normalise_url(url): m.id for m in members for url in m.client_urls}
    chosen: dict[str, str] = {}
    notices: list[str] = []
    urls = list(dict.fromkeys(normalise_url(url) for url in configured))
    # If a member has several endpoints, the first working one is used.
    for url in sorted(urls, key=lambda url: (url not in id_by_url, url in failing)):
        member = id_by_url.get(url) or advertised.get(url, "")
        duplicate_of = next(
            (other for other, other_member in chosen.items() if member and other_member == member),
            None,
        )
        if duplicate_of:
            notices.append(
                f"{url} is polled only once a minute: it has the member id of {duplicate_of}."
            )
            continue
        chosen[url] = member
        if ids and url in id_by_url and member not in ids:
            notices.append(
                f"{url} is member {member}, which is not in the member list: it was removed, or"
                " belongs to another cluster."
            )
    return {url: chosen[url] for url in urls if url in chosen}, notices


def shared_urls(members: Sequence[Member]) -> set[str]:
    """Return the client URLs that several members advertise, such as that of a load balancer."""
    counts = Counter(
        url for member in members for url in set(map(normalise_url, member.client_urls))
    )
    return {url for url, count in counts.items() if count > 1}


def usable_urls(member: Member, configured: Sequence[str]) -> list[str]:
    """Return the member's advertised URLs that may be reachable from this host."""
    return _check_advertised(
        member, {}, local=any(is_loopback(host_of(url)) for url in configured)
    )[0]


def _check_advertised(
    member: Member, id_by_url: Mapping[str, str], *, local: bool
) -> tuple[list[str], list[str]]:
    """Return the member's usable URLs, and notices about the others.

    ``local``: etcdscope runs on the same host, so that loopback addresses are usable.
    """
    urls = [normalise_url(url) for url in member.client_urls]
    usable = [u for u in urls if _can_connect(u) and (local or not is_loopback(host_of(u)))]
    matching = [url for url in usable if id_by_url.get(url, member.id) == member.id]
    url_notices = [
        f"{member.label} ({member.id}) advertises {url}, but member {id_by_url[url]} answers there."
        for url in usable
        if url not in matching
    ]
    if matching or url_notices:
        return matching, url_notices
    problem = f"only {', '.join(urls)}, which is unreachable from here" if urls else "no client URL"
    notice = f"{member.label} ({member.id}) advertises {problem}"
    return [], [f"{notice}: name its endpoint with --endpoints."]


def _can_connect(url: str) -> bool:
    try:
        return not is_unspecified(parse_endpoint(url).host)
    except SettingsError:  # a Unix socket or an invalid URL
        return False
