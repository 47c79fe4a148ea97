"""The specification of a lab, and the error that a lab raises."""

import json
import re
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import Any, Final, Literal, get_args

from etcdscope_lab.platforms import PLATFORMS, Platform

NetworkKind = Literal["auto", "loopback", "namespaces"]
Rights = Literal["root", "read-only", "no-role"]
StatusVersion = Literal["3.6.5"]
LoadShape = Literal["steady", "sine", "steps"]

SIGNING_KEY: Final = "jwt.key"
KIB: Final = 1024
MIB: Final = 1024 * KIB


class LabError(Exception):
    """The lab cannot do what was requested; one sentence says why and what to do instead."""


class HostUnsupported(LabError):
    """A fault needs root, or a program that this machine lacks."""


@dataclass(frozen=True, slots=True)
class LoadSpec:
    """What the API servers of a Kubernetes cluster ask of all members.

    `rate` is the maximum of requests per second: `steady` keeps it, `sine` oscillates between
    `low` x rate and rate with `period_s`, `steps` switches between the two every half period.
    `reads` is the share of linearizable reads; the rest are transactions that update a key whose
    revision the client knows. Each member gets `workers` connections; requests that find all of
    them busy are counted as missed, not queued. Each member also gets `watches` open watch streams
    and `leases` that are kept alive.
    """

    rate: float = 50.0
    shape: LoadShape = "steady"
    period_s: float = 20.0
    low: float = 0.2
    reads: float = 0.0
    keys: int = 1_000
    value_bytes: int = 256
    workers: int = 4
    watches: int = 200
    leases: int = 10

    def __post_init__(self) -> None:
        if self.shape not in get_args(LoadShape):
            raise LabError(f"load shape {self.shape!r}: write {_either(LoadShape)}")
        if self.rate < 0 or not 0 <= self.reads <= 1 or not 0 <= self.low <= 1:
            raise LabError(
                "load: rate must be at least 0; reads and low must be ratios from 0 to 1"
            )
        if min(self.keys, self.value_bytes, self.workers) < 1 or self.period_s <= 0:
            raise LabError(
                "load: keys, value_bytes and workers must be at least 1, period_s above 0"
            )
        if min(self.watches, self.leases) < 0:
            raise LabError("load: watches and leases must be at least 0")


@dataclass(frozen=True, slots=True)
class Distance:
    """Milliseconds one way, plus or minus `jitter_ms`, and percent of the packets lost."""

    delay_ms: float = 0.0
    jitter_ms: float = 0.0
    loss: float = 0.0

    @classmethod
    def read(cls, delay: str, loss: float) -> "Distance":
        """Parse a delay such as "60" or "60+20"."""
        found = re.fullmatch(r"(\d+(?:\.\d+)?)(?:\+(\d+(?:\.\d+)?))?", delay or "0")
        if not found or not 0 <= loss < 100:
            raise LabError(
                f"distance {delay}, loss {loss:g}: write milliseconds as 60 or 60+20,"
                " and the loss in percent, below 100"
            )
        return cls(float(found[1]), float(found[2] or 0), loss)

    def __bool__(self) -> bool:
        return bool(self.delay_ms or self.loss)

    def __str__(self) -> str:
        return f"{self.delay_ms:g} ± {self.jitter_ms:g} ms each way, {self.loss:g} % loss"

    @property
    def flags(self) -> tuple[str, ...]:
        return ("-d", f"{self.delay_ms:g}+{self.jitter_ms:g}", "-l", f"{self.loss:g}")


@dataclass(frozen=True, slots=True)
class LabSpec:
    """The cluster that a lab starts.

    `network="auto"` uses network namespaces, which network faults need, if the user may create
    them (root, with `ip` and `nsenter`), and loopback addresses otherwise. `version` is a series or
    a release ("3.4", "3.5.21"; None: any). The lab creates a directory below `directory` (None: the
    temporary directory) and removes it afterwards unless `keep` is set. `metrics_listener` adds
    `--listen-metrics-urls` on port 2381. `certificate_days` is negative for expired certificates.
    `distance` is between this host and the members; the members and the load are near each other.
    `timeouts_in_environment`: the command line does not show raft's timeouts, as under Kubespray.
    `auth` turns authentication on, with JWTs and the users of `auth.py`; `rights` chooses the one
    that the lab hands out. `like` names a platform to imitate, which decides on TLS and overrides
    other settings. `status_as` is the version that its members then report in Status.
    Imitations and the faults that block a port need the usual `client_port` and `peer_port`.
    """

    members: int = 3
    version: str | None = None
    network: NetworkKind = "auto"
    tls: bool = False
    certificate_days: float = 365.0
    quota_bytes: int | None = None
    load: LoadSpec | None = None
    directory: Path | None = None
    extra_flags: tuple[str, ...] = ()
    heartbeat_ms: int = 100
    election_ms: int = 1_000
    timeouts_in_environment: bool = False
    metrics_listener: bool = False
    keep: bool = False
    distance: Distance = Distance()
    auth: bool = False
    rights: Rights = "root"
    like: str = ""
    status_as: StatusVersion | None = None
    client_port: int = 2379
    peer_port: int = 2380

    def __post_init__(self) -> None:
        if not 1 <= self.members <= 9:
            raise LabError(f"{self.members} members: write 1 to 9")
        if self.network not in get_args(NetworkKind):
            raise LabError(f"network {self.network!r}: write {_either(NetworkKind)}")
        if self.election_ms < 5 * self.heartbeat_ms:  # checked by etcd too (embed/config.go)
            raise LabError(
                "election_ms must be at least five times heartbeat_ms; etcd refuses less"
            )
        if self.like and self.like not in PLATFORMS:
            raise LabError(f"no platform {self.like!r}: write one of {', '.join(PLATFORMS)}")
        if self.like and self.network == "loopback":
            raise LabError("--like gives each member its own 127.0.0.1: use --network namespaces")
        if self.tls and self.platform and not self.platform.tls:
            raise LabError(f"the imitation of {self.platform.title} has no TLS: leave out --tls")
        if self.status_as and not (self.like and (self.version or "").startswith("3.5")):
            raise LabError("--status-as needs --like and --etcd 3.5")

    @property
    def platform(self) -> Platform | None:
        return PLATFORMS.get(self.like)

    def to_json(self) -> str:
        return json.dumps(asdict(self), default=str)

    @classmethod
    def from_json(cls, text: str) -> "LabSpec":
        known: dict[str, Any] = json.loads(text)
        known["extra_flags"] = tuple(known["extra_flags"])
        known["directory"] = Path(known["directory"]) if known["directory"] else None
        known["load"] = LoadSpec(**known["load"]) if known["load"] else None
        known["distance"] = Distance(**known["distance"])
        return cls(**{field.name: known[field.name] for field in fields(cls)})


def _either(literal: Any) -> str:  # noqa: ANN401
    return " or ".join(get_args(literal))
