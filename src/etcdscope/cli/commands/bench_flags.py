"""The flags that describe a load test."""

import secrets
from dataclasses import dataclass
from typing import Annotated, Final

from cyclopts import Group, Parameter

from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.numbers import parse_rate
from etcdscope.inputs.sizes import parse_size
from etcdscope.tools.bench.options import LoadOptions
from etcdscope.tools.bench.results import WorkloadName

DEFAULT_RATE: Final = 100.0
HIGHEST_RATE: Final = 10_000_000
LONGEST_PREFIX: Final = 256


@Parameter(name="*", group=Group("Load", sort_key=5), negative=())
@dataclass(frozen=True, kw_only=True)
class LoadFlags:
    rate: Annotated[str | None, Parameter(help="Requests per second. Default: 100.")] = None
    find_max: Annotated[bool, Parameter(help="Find the highest rate that meets --target-p99.")] = (
        False
    )
    duration: Annotated[
        str | None, Parameter(help="How long to test a rate. Default: 10s, with --find-max 5s.")
    ] = None
    target_p99: Annotated[
        str, Parameter(name="--target-p99", help="Highest acceptable p99 latency.")
    ] = "100ms"
    workload: Annotated[
        WorkloadName,
        Parameter(
            help="put: writes. read: linearizable and serializable reads. watch: the delay from a"
            " write to its event. kubernetes: updates of 2 to 8 kB, reads, lists and watches."
        ),
    ] = "put"
    value_size: Annotated[
        str | None, Parameter(help="Size of the values, 8B to 1MiB. Default: 256B.")
    ] = None
    leader_only: Annotated[
        bool, Parameter(help="Send all requests to the leader instead of to all voters.")
    ] = False
    prefix: Annotated[
        str, Parameter(help="Each run creates its keys under a random name below this prefix.")
    ] = "/etcdscope-bench/"
    max_bytes: Annotated[
        str | None,
        Parameter(help="Maximum growth of the database. Default with --find-max: 500MB."),
    ] = None
    quota: Annotated[
        str | None, Parameter(help="etcd's --quota-backend-bytes, if the members do not report it.")
    ] = None

    def options(self) -> LoadOptions:
        """Errors: SettingsError."""
        return LoadOptions(
            prefix=self._own_prefix(),
            workload=self.workload,
            rate=self._rate(),
            duration=checked_duration(self.duration or ("5s" if self.find_max else "10s")),
            target_p99=parse_duration(self.target_p99, "--target-p99"),
            value_bytes=self._value_bytes(),
            leader_only=self.leader_only,
            max_bytes=_positive_size(self.max_bytes, "--max-bytes"),
            quota=_positive_size(self.quota, "--quota"),
        )

    def _rate(self) -> float | None:
        if self.rate is None:
            return None if self.find_max else DEFAULT_RATE
        if self.find_max:
            raise SettingsError("Use either --rate or --find-max, not both.")
        rate = parse_rate(self.rate, "--rate")
        if not 1 <= rate <= HIGHEST_RATE:
            raise SettingsError(f"--rate {self.rate} must be between 1 and {HIGHEST_RATE}.")
        return rate

    def _value_bytes(self) -> int:
        if self.value_size and self.workload == "kubernetes":
            raise SettingsError("--value-size does not apply: this workload writes 2 to 8 kB.")
        size = parse_size(self.value_size or "256", "--value-size")
        if not 8 <= size <= 1 << 20:
            raise SettingsError(f"--value-size {self.value_size} must be between 8B and 1MiB.")
        return size

    def _own_prefix(self) -> str:
        if not self.prefix.isprintable() or not 0 < len(self.prefix) <= LONGEST_PREFIX:
            raise SettingsError(f"--prefix must have 1 to {LONGEST_PREFIX} printable characters.")
        prefix = f"{self.prefix.removesuffix('/')}/{secrets.token_hex(4)}/"
        if prefix.startswith(("/registry/", "/kubernetes.io/", "/openshift.io/")):
            raise SettingsError(
                f"--prefix {self.prefix} belongs to Kubernetes, which cannot decode such values."
            )
        return prefix


def checked_duration(text: str) -> float:
    seconds = parse_duration(text, "--duration")
    if not 0.1 <= seconds <= 3600:
        raise SettingsError(f"--duration {text} must be between 100ms and 1h.")
    return seconds


def _positive_size(text: str | None, flag: str) -> int | None:
    size = parse_size(text, flag) if text else None
    if size == 0:
        raise SettingsError(f"{flag} must be greater than zero.")
    return size
