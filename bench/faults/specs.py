"""The clusters that rows and works ask for, by name."""

from typing import Any, Final

from etcdscope.model.records import replace
from etcdscope_lab.spec import KIB, MIB, Distance, LabSpec, LoadSpec

# Changing load, a fifth of it linearizable reads; with the watches and leases of API servers.
LOAD: Final = LoadSpec(rate=60, shape="sine", period_s=30, low=0.3, reads=0.2)
# Only this flag brings the histogram of request latency, which a rule of the mixin reads too.
FLAGS: Final = ("--metrics=extensive",)

SERIES: Final = "3.5"
SPECS: Final = {
    "three": LabSpec(version=SERIES, load=LOAD, extra_flags=FLAGS),
    # No seed makes five of it: two faults must cost the quorum.
    "only-three": LabSpec(version=SERIES, load=LOAD, extra_flags=FLAGS),
    "three-3.4": LabSpec(version="3.4", load=LOAD, extra_flags=FLAGS),
    "five": LabSpec(version=SERIES, members=5, load=LOAD, extra_flags=FLAGS),
    "no-grpc-watches": LabSpec(
        version=SERIES, load=replace(LOAD, watches=0, leases=0), extra_flags=FLAGS
    ),
    "idle": LabSpec(version=SERIES, load=None, extra_flags=FLAGS),
    "one": LabSpec(version=SERIES, members=1, load=LOAD, extra_flags=FLAGS),
    "two": LabSpec(version=SERIES, members=2, load=LOAD, extra_flags=FLAGS),
    "small-quota": LabSpec(
        version=SERIES, quota_bytes=64 * MIB, load=LoadSpec(rate=20), extra_flags=FLAGS
    ),
    # More bytes than a thin line carries.
    "bulky": LabSpec(
        version=SERIES, load=LoadSpec(rate=80, value_bytes=4 * KIB, keys=200), extra_flags=FLAGS
    ),
    # After a minute a member that is away needs a snapshot.
    "snapshots": LabSpec(
        version=SERIES,
        load=LoadSpec(rate=120, value_bytes=4 * KIB),
        extra_flags=(*FLAGS, "--snapshot-count=500"),
    ),
    "tls": LabSpec(version=SERIES, tls=True, load=LOAD, extra_flags=FLAGS),
    "certificates-end": LabSpec(
        version=SERIES, tls=True, certificate_days=2, load=LOAD, extra_flags=FLAGS
    ),
}

# What a seed may add to a name above: "three+far+five".
VARIANTS: Final[dict[str, dict[str, Any]]] = {
    "far": {"distance": Distance(delay_ms=60, jitter_ms=20, loss=1)},
    "near": {"distance": Distance(delay_ms=5, jitter_ms=2)},
    "five": {"members": 5},
    "3.4": {"version": "3.4"},
    "secured": {"tls": True},
    # Raft's timeouts as these distributions set them, where no command line shows them.
    "k3s": {"heartbeat_ms": 500, "election_ms": 5_000, "timeouts_in_environment": True},
    "kubespray": {"heartbeat_ms": 250, "election_ms": 5_000, "timeouts_in_environment": True},
}


def cluster(name: str, etcd: str = SERIES) -> LabSpec:
    """Return the cluster of that name, with its variants; ``etcd`` in place of 3.5."""
    first, *variants = name.split("+")
    spec = SPECS[first]
    if spec.version == SERIES:
        spec = replace(spec, version=etcd)
    for variant in variants:
        spec = replace(spec, **VARIANTS[variant])
    return spec
