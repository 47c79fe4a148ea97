"""The causes that a team knows of and has accepted."""

from collections.abc import Mapping
from typing import Protocol

from msgspec import Struct, field

from etcdscope.model.finding import Severity


class LabelCondition(Protocol):
    def matches(self, labels: Mapping[str, str]) -> bool: ...


class Acceptance(Struct, frozen=True, kw_only=True):
    """One ``[accept]`` table or ``--skip``.

    ``causes``: with wildcards expanded. ``severity``: the highest one that is accepted.
    ``name``: of the table.
    """

    causes: frozenset[str]
    reason: str
    severity: Severity = Severity.WARNING
    matchers: tuple[LabelCondition, ...] = ()
    until: float | None = None
    name: str = ""


class AcceptedCauses(Struct, frozen=True):
    """All acceptances, with the configured name and labels of the cluster to match them with."""

    acceptances: tuple[Acceptance, ...] = ()
    cluster_name: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
