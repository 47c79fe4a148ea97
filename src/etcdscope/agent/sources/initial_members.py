"""Reconstructs the member list of a cluster without a leader, where that list needs a login.

A login needs a quorum, but /debug/vars and /metrics need no login. ``--initial-cluster`` has the
names and peer URLs of the first members, from which etcd derives their ids. Members may have been
added since, so the result is used only if the metrics know exactly these members.
"""

import re
from collections.abc import Callable, Sequence
from hashlib import sha1
from typing import Final

from etcdscope.agent.sources.members import MembersSource
from etcdscope.agent.sources.pages import PageFetcher, UrlLookup, page_url
from etcdscope.core.detect.facts.logins import seconds_without_login
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    MEMBER_LIST,
    PEER_SENT_BYTES,
    PEER_SENT_FAILURES,
    RAFT_LEAD,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import host_of, hosts
from etcdscope.model.timeseries.window import Window

DEFAULT_TOKEN: Final = "etcd-cluster"  # noqa: S105 - it is no secret
_FLAG: Final = re.compile(r"\0--?(initial-cluster(?:-token)?)[=\0]([^\0]*)")


class MembersOrInitialSource:
    """Reads the member list, and adds the initial one to a poll that waits for a login in vain.

    It is for `check` only: an agent has an earlier list, and must not store one that is derived.
    The list has no URL that is not polled already, and does not decide who gets the password.
    """

    name = SourceName.MEMBERS

    def __init__(
        self, real: MembersSource, http: PageFetcher, urls: UrlLookup, window: Callable[[], Window]
    ) -> None:
        self._real = real
        self._http = http
        self._urls = urls
        self._window = window

    @property
    def schedule(self) -> Schedule:
        return self._real.schedule

    async def read(self, endpoint: str, at: float) -> Reading:
        reading, window = await self._real.read(endpoint, at), self._window()
        is_leaderless = window.string(window.endpoints.get(endpoint, ""), RAFT_LEAD) == ""
        if not reading.failure or not is_leaderless or seconds_without_login(window) is None:
            return reading
        # That module imports the readers of etcd's files, which would delay every start.
        from etcdscope.agent.sources.start_options import fetch_command_line  # noqa: PLC0415

        url = page_url(endpoint, "/debug/vars", self._urls)
        initial = initial_members(await fetch_command_line(self._http, url))
        if not (members := confirmed_members(window, initial)):
            return reading
        return replace(reading, observations=(Observation(MEMBER_LIST, MemberList(members)),))

    def leave(self, endpoint: str) -> None:
        self._real.leave(endpoint)


def initial_members(argv: Sequence[str]) -> list[Member]:
    """Return the members that ``--initial-cluster`` creates, without client URLs."""
    flags = dict(_FLAG.findall("\0".join(argv)))
    urls: dict[str, list[str]] = {}
    for entry in filter(None, flags.get("initial-cluster", "").split(",")):
        name, _, url = entry.partition("=")
        urls.setdefault(name, []).append(url)
    token = flags.get("initial-cluster-token", DEFAULT_TOKEN)
    return [Member(_member_id(own, token), name, tuple(sorted(own))) for name, own in urls.items()]


def _member_id(peer_urls: Sequence[str], token: str) -> str:
    """See computeMemberId in etcdserver/api/membership/member.go."""
    text = "".join(sorted(peer_urls)) + token
    digest = sha1(text.encode(errors="replace"), usedforsecurity=False).digest()
    return f"{int.from_bytes(digest[:8]):x}"


def confirmed_members(window: Window, initial: Sequence[Member]) -> tuple[Member, ...]:
    """Return the members with their endpoints, or none unless ids and endpoints all match."""
    polled = [url for source, url in window.targets if source is SourceName.MEMBERS]
    url_by_id = {window.endpoints[url]: url for url in polled if url in window.endpoints}
    peers = {
        peer
        for member in url_by_id
        for signal in (ACTIVE_PEERS, PEER_SENT_BYTES, PEER_SENT_FAILURES)
        for peer in window.keys(member, signal)
    }
    if {*peers, *url_by_id} != {member.id for member in initial}:
        return ()
    silent = [url for url in polled if url not in window.endpoints]
    for member in (one for one in initial if one.id not in url_by_id):
        on_its_host = [url for url in silent if host_of(url) in hosts(member.peer_urls)]
        if len(on_its_host) != 1 or on_its_host[0] in url_by_id.values():
            return ()
        url_by_id[member.id] = on_its_host[0]
    return tuple(replace(member, client_urls=(url_by_id[member.id],)) for member in initial)
