"""Published vulnerabilities in etcd's own server code, since 2021.

Sources: etcd's changelogs and release announcements, and the Go vulnerability database. Those of
Go, of libraries and of base images depend on the build, which a version does not identify.
"""

from collections.abc import Collection
from typing import Final

from msgspec import Struct

from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.tools.audit.report import Assessment, unknown

LIST_DATE: Final = "2026-08-20"
NEWEST_SERIES: Final = (3, 7)


class Advisory(Struct, frozen=True):
    """``fixed``: the first release with the fix in each series, oldest first.

    ``introduced``: the same for the affected feature, if older releases lack it.
    """

    id: str
    summary: str
    fixed: tuple[Version, ...]
    introduced: tuple[Version, ...] = ()
    aliases: tuple[str, ...] = ()

    def fix_for(self, version: Version) -> Version | None:
        """Return the nearest release with the fix; None if the version is not affected."""
        return None if _next(self.introduced, version) else _next(self.fixed, version)


def _next(releases: tuple[Version, ...], version: Version) -> Version | None:
    """Return the release that brings a change to this version; None if it has the change."""
    nearest = next((one for one in releases if one[:2] >= version[:2]), None)
    return nearest if nearest and version < nearest else None


ADVISORIES: Final = (
    Advisory("CVE-2021-28235", "passwords are kept after a login", ((3, 4, 25), (3, 5, 8))),
    Advisory("CVE-2023-32082", "leases reveal key names despite RBAC", ((3, 4, 26), (3, 5, 9))),
    Advisory(
        "CVE-2026-33343", "nested transactions bypass RBAC", ((3, 4, 42), (3, 5, 28), (3, 6, 9))
    ),
    Advisory("CVE-2026-33413", "several APIs bypass RBAC", ((3, 4, 42), (3, 5, 28), (3, 6, 9))),
    Advisory(
        "CVE-2026-44283",
        "PrevKv and leases in transactions bypass RBAC",
        ((3, 4, 44), (3, 5, 30), (3, 6, 11)),
    ),
    Advisory(
        "GHSA-3wh4-j44w-pg92",
        "revoked certificates are accepted with --listen-client-http-urls",
        ((3, 5, 32), (3, 6, 13)),
        introduced=((3, 4, 25), (3, 5, 8)),
        aliases=("CVE-2026-59818",),
    ),
    Advisory("CVE-2026-73499", "watches bypass RBAC", ((3, 5, 33), (3, 6, 14), (3, 7, 1))),
    Advisory(
        "CVE-2026-73500", "TLS handshakes have no timeout", ((3, 5, 33), (3, 6, 14), (3, 7, 1))
    ),
)


def assess_version(text: str, skip: Collection[str] = ()) -> Assessment:
    version = version_of(text)
    if version is None:
        return unknown("the member did not report its version")
    dated = f"list of {LIST_DATE}"
    if version[:2] > NEWEST_SERIES:
        return unknown(f"etcd {text} is newer than the {dated}; upgrade etcdscope")
    affected = {one: fix for one in ADVISORIES if (fix := one.fix_for(version))}
    fixes = {one: fix for one, fix in affected.items() if one.id not in skip}
    if not fixes:
        skipped = f", apart from {len(affected)} skipped" if affected else ""
        return Assessment("pass", f"etcd {text} has no advisory in the {dated}{skipped}")
    found = ", ".join(f"{one.id} ({one.summary})" for one in fixes)
    release = ".".join(map(str, max(fixes.values())))
    return Assessment("fail", f"etcd {text} has {found}; fixed in {release} ({dated})")
