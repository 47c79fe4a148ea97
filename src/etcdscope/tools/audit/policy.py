"""What the user demands of an audit."""

from collections.abc import Iterable
from difflib import get_close_matches
from typing import Literal

from msgspec import Struct

from etcdscope.inputs.errors import SettingsError
from etcdscope.model.knowledge.releases import releases
from etcdscope.tools.audit.authorities import Bundle
from etcdscope.tools.audit.encryption import PREFIXES
from etcdscope.tools.audit.review.rules import ALL_RULES
from etcdscope.tools.audit.rules import RULES


class AuditPolicy(Struct, frozen=True, kw_only=True):
    """``skip``: ids of checks and advisories. ``prefixes``: where API servers store their keys."""

    skip: frozenset[str] = frozenset()
    min_tls: Literal["1.2", "1.3"] = "1.2"
    kubernetes_ca: Bundle = ()
    prefixes: tuple[str, ...] = PREFIXES


def skipped_ids(words: Iterable[str]) -> frozenset[str]:
    """Resolve ids of checks, CIS numbers and advisories. Errors: SettingsError."""
    advisories = releases().advisories
    known = {name.lower(): name for name in (*ALL_RULES, *(one.id for one in advisories))}
    known |= {rule.cis: rule.id for rule in RULES.values() if rule.cis}
    known |= {alias.lower(): one.id for one in advisories for alias in one.aliases}
    given = [part.strip().lower() for word in words for part in word.split(",") if part.strip()]
    for name in given:
        if name not in known:
            close = get_close_matches(name, known, n=1)
            hint = f"did you mean {known[close[0]]}?" if close else f"use {', '.join(ALL_RULES)}."
            raise SettingsError(f"--skip {name} is not a check or an advisory; {hint}")
    return frozenset(known[name] for name in given)
