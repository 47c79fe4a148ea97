"""The dated list of etcd's releases, advisories and defects, from ``releases.toml`` beside it.

The list says nothing about a release that it does not cover. The file is read on first use.
"""

from datetime import date
from functools import cache
from typing import Final, Literal

from msgspec import Struct, convert

from etcdscope.model.knowledge.version import Version, format_version, version_of

# The defects that have a check of their own.
LOSES_WRITES: Final = "etcd-io/etcd#13766"
PANICS_ON_WAL_OF_35: Final = "etcd-io/etcd#22804"

# Authentication, or a flag of that name.
Feature = Literal["auth", "client-crl-file", "enable-grpc-gateway", "listen-client-http-urls"]
Condition = Literal["auth", "defragmented", "learners", "one-member", "peers"]


class ReleaseSeries(Struct, frozen=True, forbid_unknown_fields=True):
    """A minor version, with its ``newest`` patch and the day on which that was ``released``.

    ``requires``: the patch that every member must run before the upgrade to this series.
    ``because``: the reason for it. ``advises``: the patch that etcd's upgrade guide recommends.
    """

    newest: Version
    released: date
    end_of_life: date | None = None
    requires: Version = (0, 0, 0)
    because: str = ""
    advises: Version = (0, 0, 0)


class Flaw(Struct, frozen=True, forbid_unknown_fields=True):
    """``fixed``: the first release with the fix in each series, oldest first; none if unreleased.

    ``introduced``: the same for the flaw itself, unless all older releases have it.
    """

    id: str
    summary: str
    fixed: tuple[Version, ...]
    introduced: tuple[Version, ...] = ()

    def affects(self, version: Version) -> bool:
        is_unfixed = not self.fixed or self.fix_for(version) is not None
        return is_unfixed and _next(self.introduced, version) is None

    def fix_for(self, version: Version) -> Version | None:
        """Return the nearest later release with the fix."""
        return _next(self.fixed, version)

    def fixed_in(self, version: Version) -> str:
        fix = self.fix_for(version)
        return f"fixed in {format_version(fix)}" if fix else "not fixed in any release"


class Advisory(Flaw, frozen=True):
    """``needs``: a member that lacks one of these features is not vulnerable."""

    aliases: tuple[str, ...] = ()
    needs: tuple[Feature, ...] = ()


class Defect(Flaw, frozen=True):
    """``level``: of the incident that it opens in a cluster that meets all of ``needs``.

    Mere advice opens none: only `audit`, `upgrade` and the plans of a defragmentation name it.
    ``defrag``: what such a plan does about it. It names each defect that has this field.
    """

    level: Literal["warning", "info", "advice"] = "advice"
    needs: tuple[Condition, ...] = ()
    defrag: Literal["refuse", "check-disk", "warn"] | None = None


class Releases(Struct, frozen=True, forbid_unknown_fields=True):
    """``checked``: the day on which the list was last compared with etcd's changelogs."""

    checked: date
    series: tuple[ReleaseSeries, ...]
    advisories: tuple[Advisory, ...]
    defects: tuple[Defect, ...]

    @property
    def name(self) -> str:
        """Return what a sentence calls the list."""
        return f"list of {self.checked}"

    @property
    def by_minor(self) -> dict[tuple[int, int], ReleaseSeries]:
        return {one.newest[:2]: one for one in self.series}

    def is_older_than(self, version: Version) -> bool:
        """Return whether the version is a later patch or series than the list knows."""
        return version > self.by_minor.get(version[:2], self.series[-1]).newest

    def defect(self, name: str) -> Defect:
        return next(one for one in self.defects if one.id == name)

    def defects_of(self, version: Version) -> list[Defect]:
        return [one for one in self.defects if one.affects(version)]


def _next(changes: tuple[Version, ...], version: Version) -> Version | None:
    """Return the release that brings a change to this version; None if it has the change."""
    nearest = next((one for one in changes if one[:2] >= version[:2]), None)
    return nearest if nearest and version < nearest else None


@cache
def releases() -> Releases:
    import tomllib  # noqa: PLC0415  # most commands never ask for the list
    from pkgutil import get_data  # noqa: PLC0415

    text = (get_data(__name__, "releases.toml") or b"").decode()
    return convert(_with_versions(tomllib.loads(text)), Releases)


def _with_versions(value: object) -> object:
    if isinstance(value, dict):
        return {key: _with_versions(one) for key, one in value.items()}
    if isinstance(value, list):
        return [_with_versions(one) for one in value]
    version = version_of(value) if isinstance(value, str) else None
    return version if version and format_version(version) == value else value


def crashes_on_full_disk(version: str) -> bool:
    numbers = version_of(version)
    return numbers is not None and any(
        defect.defrag == "check-disk" for defect in releases().defects_of(numbers)
    )


def defrag_defects(version: str, *, only_refused: bool = False) -> list[str]:
    """Return a sentence about each defect that a defragmentation can meet in this version."""
    if (numbers := version_of(version)) is None:
        return []
    known = releases()
    if known.is_older_than(numbers) and not only_refused:
        return [f"The defects of etcd {version} are not known: it is newer than the {known.name}."]
    return [
        f"In etcd {version}, {defect.summary}"
        f" ({defect.id}, {defect.fixed_in(numbers)}, {known.name})."
        for defect in known.defects_of(numbers)
        if defect.defrag == "refuse" or (defect.defrag and not only_refused)
    ]
