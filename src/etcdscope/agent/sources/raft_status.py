"""Reads raft's status from a member's ``/debug/vars``."""

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Annotated

import msgspec
from msgspec import Meta

from etcdscope.agent.sources.pages import PageFetcher, UrlLookup, fetch_page, page_url
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.cluster import Role
from etcdscope.model.knowledge.kept_flags import BOOLEAN_FLAGS, KEPT_FLAGS, kept_flags
from etcdscope.model.knowledge.place import K3S, platform_from_command
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import (
    DATA_DIR,
    FLAGS,
    LEAD_TRANSFEREE,
    PLACE,
    PROGRESS_MATCH,
    PROGRESS_STATE,
    RAFT_APPLIED,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_STATUS_SECONDS,
    RAFT_TERM,
)
from etcdscope.model.source import RAFT_POLL_SECONDS, SourceName

# The page has 5 kB; only a very long command line or a huge cluster makes it larger.
MAX_BYTES = 128 << 10

_ROLES = {
    "StateLeader": Role.LEADER,
    "StateFollower": Role.FOLLOWER,
    "StateCandidate": Role.CANDIDATE,
    "StatePreCandidate": Role.PRE_CANDIDATE,
}

_CONFIG_FILE_FLAG = "config-file"
# Of these, only the fact that they are given is kept.
NOTED_FLAGS = frozenset(
    {_CONFIG_FILE_FLAG, "peer-cert-file", "peer-client-cert-file", "peer-trusted-ca-file"}
)
_DATA_DIR = re.compile(r"\0--?data-dir[=\0]([^\0]{1,255})(?![^\0])")


# Strings and peers are limited because they are stored twice a second. An id has 16 digits, and
# "ProgressStateReplicate" has 22 letters.
_ShortString = Annotated[str, Meta(max_length=32)]
_MAX_PEERS = 100


class PeerProgress(msgspec.Struct):
    """A peer's replication progress, as the leader sees it."""

    match: int
    state: _ShortString


class RaftStatus(msgspec.Struct):
    """The JSON form of raft.Status. Ids are hexadecimal, and "0" means no member."""

    id: _ShortString
    term: int
    lead: _ShortString
    raft_state: _ShortString = msgspec.field(name="raftState")
    commit: int
    applied: int
    progress: Annotated[dict[_ShortString, PeerProgress], Meta(max_length=_MAX_PEERS)] = {}
    leadtransferee: _ShortString = "0"


class Vars(msgspec.Struct):
    """The fields of ``/debug/vars`` that are used. ``cmdline`` is filtered before it is stored."""

    # The status is null until raft has started.
    raft: RaftStatus | None = msgspec.field(name="raft.status")
    cmdline: tuple[str, ...] = ()


_DECODER = msgspec.json.Decoder(Vars)


class RaftStatusSource:
    """Reads ``raft.status``, the only place where etcd exposes failing elections.

    ``urls`` has the URLs of members with a separate HTTP listener (``--listen-client-http-urls``).

    Returns: a Reading with indexes in entries and hex ids. Only the leader reports progress.
    Errors: never raised; the reading fails with UNSUPPORTED if the listener does not serve the
        page.
    """

    name = SourceName.RAFTVARS
    schedule = Schedule(interval=RAFT_POLL_SECONDS, timeout=1.0, fast_interval=RAFT_POLL_SECONDS)

    def __init__(self, http: PageFetcher, urls: UrlLookup | None = None) -> None:
        self._http = http
        self._urls: UrlLookup = urls or {}
        self._parse_cmdline = lru_cache(maxsize=16)(lambda cmdline: tuple(parse_cmdline(cmdline)))

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        url = page_url(endpoint, "/debug/vars", self._urls)
        try:
            response = await fetch_page(self._http, url, MAX_BYTES)
            vars_ = _DECODER.decode(response.body)
            status = vars_.raft
        except EtcdError as error:
            return poll.failed(error)
        except (ValueError, RecursionError) as error:  # the message quotes no values
            return poll.failure(Failure.NOT_ETCD, f"{url} has no raft.status: {error}.")
        if status is None:
            return poll.failure(Failure.UNSUPPORTED, f"{url}: raft has not started yet.")
        duration = Observation(RAFT_STATUS_SECONDS, response.seconds)
        observations = (*parse(status), *self._parse_cmdline(vars_.cmdline), duration)
        return poll.result(observations, member_id(status.id))


def parse(status: RaftStatus) -> Iterator[Observation]:
    yield Observation(RAFT_STATE, _ROLES.get(status.raft_state, Role.UNKNOWN).value)
    yield Observation(RAFT_TERM, status.term)
    yield Observation(RAFT_LEAD, member_id(status.lead))
    yield Observation(RAFT_COMMIT, status.commit)
    yield Observation(RAFT_APPLIED, status.applied)
    if status.raft_state == "StateLeader":
        yield Observation(LEAD_TRANSFEREE, member_id(status.leadtransferee))
    for peer, progress in status.progress.items():  # the leader has a match of its own
        yield Observation(PROGRESS_MATCH, progress.match, peer)
        if peer != status.id:
            yield Observation(PROGRESS_STATE, progress_state(progress.state), peer)


def parse_cmdline(cmdline: Sequence[str]) -> Iterator[Observation]:
    """Yield the kept flags, the platform and the data directory from etcd's command line.

    Go's flag package accepts ``--flag=value``, ``-flag=value`` and ``--flag value``.
    """
    flags: list[tuple[str, str]] = []
    for argument, following in pairwise((*cmdline[1:], "")):
        flag, equals, value = argument.lstrip("-").partition("=")
        if not argument.startswith("-") or flag not in KEPT_FLAGS | NOTED_FLAGS:
            continue
        if flag in NOTED_FLAGS:
            flags.append((flag, "given"))
            continue
        value = value if equals else "true" if flag in BOOLEAN_FLAGS else following
        flags += kept_flags({flag: value}).items()
    if cmdline:
        yield Observation(FLAGS, tuple(dict(flags).items()))  # the last occurrence wins
    if platform := platform_from_command(cmdline):
        yield Observation(PLACE, platform)
    directories = _DATA_DIR.findall("\0".join(cmdline))
    # etcd ignores its flags if it has a configuration file. k3s has a --data-dir of its own.
    if directories and _CONFIG_FILE_FLAG not in dict(flags) and platform != K3S:
        yield Observation(DATA_DIR, directories[-1])


def member_id(member: str) -> str:
    """Return a hex id, empty for raft's "0"."""
    return "" if member == "0" else member


def progress_state(state: str) -> str:
    """Return probe, replicate or snapshot for ``StateProbe``, or ``ProgressStateProbe``."""
    return state.rpartition("State")[2].lower()
