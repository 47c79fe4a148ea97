"""The faults that a lab can inject, by name."""

from collections.abc import Mapping
from typing import Final

from etcdscope_lab.faults import (
    applications,
    certificates,
    clients,
    crash_loop,
    data,
    delay,
    files,
    host,
    identity,
    machine,
    membership,
    neighbours,
    network,
    process,
    space,
)
from etcdscope_lab.injection import FaultKind

FAMILIES: Final = (
    process,
    crash_loop,
    network,
    delay,
    machine,
    space,
    membership,
    files,
    identity,
    certificates,
    clients,
    applications,
    data,
    host,
    neighbours,
)
FAULTS: Final[Mapping[str, FaultKind]] = {
    kind.name: kind for family in FAMILIES for kind in family.KINDS
}
