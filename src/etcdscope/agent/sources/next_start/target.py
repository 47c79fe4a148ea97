"""What the window knows of each member, as the input of a dry run."""

from collections.abc import Iterator
from math import inf

from msgspec import Struct

from etcdscope.core.detect.facts.durability import fsync_off_evidence
from etcdscope.core.detect.facts.locations import process_setup
from etcdscope.core.detect.facts.restart import local_pid
from etcdscope.model.cluster import Certificate, Member
from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.model.signal import (
    CERTIFICATE,
    DB_BYTES,
    DOWNGRADE_TARGET,
    PROCESS_START,
    QUOTA_BYTES,
    VERSION,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


class StartTarget(Struct, frozen=True):
    """A member. If anything but its size changes, its next start is examined again.

    ``pid``: 0 on another host. ``cluster_minor``: the minor version that the cluster runs.
    ``quota``: infinite if it is not known. ``certificates``: those that its ports last presented.
    """

    member: Member
    endpoint: str = ""
    pid: int = 0
    unit: str = ""
    version: Version | None = None
    cluster_minor: int = 0
    started: float = 0.0
    quota: float = inf
    db_bytes: float = 0.0
    has_peers: bool = True
    certificates: tuple[str, ...] = ()
    fsync_off: bool = False


def start_targets(window: Window) -> Iterator[StartTarget]:
    def version(member: Member) -> Version | None:
        return version_of(window.string(member.id, VERSION, within=inf))

    lower = (version_of(window.string(m.id, DOWNGRADE_TARGET)) for m in window.members)
    known = [*filter(None, map(version, window.members))]
    minors = [one[1] for one in (*known, *lower) if one and one[0]]
    for member in window.members:
        setup = process_setup(window, member.id)
        yield StartTarget(
            member,
            window.polled_url(member.id),
            local_pid(window, member.id),
            setup.unit if setup else "",
            version(member) or min(known, default=None),  # its own handshakes may fail
            min(minors, default=0),
            window.number(member.id, PROCESS_START, within=inf) or 0.0,
            window.number(member.id, QUOTA_BYTES, within=inf) or inf,
            window.number(member.id, DB_BYTES, within=inf) or 0.0,
            len(window.members) > 1,
            tuple(_certificates(window, member.id)),
            fsync_off_evidence(window, member.id) is not None,
        )


def _certificates(window: Window, member: str) -> Iterator[str]:
    """A port that has sent no certificate at the last poll is left out."""
    poll = window.targets_of(member).get(SourceName.CERTIFICATE)
    for port in ("client", "peer"):
        point = window.last(member, CERTIFICATE, port)
        if poll and point and point.at >= poll.at and isinstance(point.value, Certificate):
            yield point.value.fingerprint
