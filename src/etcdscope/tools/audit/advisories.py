"""Compares a member with the published vulnerabilities of its version."""

from collections.abc import Collection, Mapping
from types import MappingProxyType

from etcdscope.model.knowledge.releases import Advisory, Feature, releases
from etcdscope.model.knowledge.version import Version, format_version, version_of
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.audit.report import Assessment, unknown


def unused_features(settings: Mapping[str, str], *, auth_off: bool) -> dict[Feature, str]:
    """Return the features that a member was seen not to use, each with the observation.

    ``settings``: all that it runs with, or none. A command line alone rules nothing out.
    """
    unused: dict[Feature, str] = {"auth": "authentication is off"} if auth_off else {}
    off_by_default: tuple[Feature, ...] = ("listen-client-http-urls", "client-crl-file")
    for flag in off_by_default:
        if settings and not settings.get(flag):
            unused[flag] = f"--{flag} is not set"
    if settings.get("enable-grpc-gateway", "").lower() in ("false", "f", "0"):
        unused["enable-grpc-gateway"] = "the gRPC gateway is off"
    return unused


def assess_version(
    text: str, skip: Collection[str] = (), unused: Mapping[Feature, str] = MappingProxyType({})
) -> Assessment:
    version, known = version_of(text), releases()
    if version is None:
        return unknown("the member did not report its version")
    if known.is_older_than(version):
        return unknown(
            f"the advisories of etcd {text} are not known: it is newer than the {known.name};"
            " upgrade etcdscope"
        )
    affected = [one for one in known.advisories if one.affects(version)]
    by_reason: dict[str, list[Advisory]] = {}
    for one in affected:
        if one.id not in skip:
            reason = next((unused[feature] for feature in one.needs if feature in unused), "")
            by_reason.setdefault(reason, []).append(one)
    possible = by_reason.pop("", [])
    ruled_out = "".join(
        f"; {join_with_and(one.id for one in group)} cannot apply, because {reason}"
        for reason, group in by_reason.items()
    )
    if possible:
        found = ", ".join(f"{one.id} ({one.summary})" for one in possible)
        return Assessment(
            "fail",
            f"etcd {text} has advisories in the {known.name} that may apply: {found};"
            f" {_fixes(possible, version)}{ruled_out}",
        )
    count = sum(one.id in skip for one in affected)
    skipped = f", apart from {count} skipped" if count else ""
    return Assessment(
        "pass", f"no advisory in the {known.name} applies to etcd {text}{skipped}{ruled_out}"
    )


def _fixes(advisories: Collection[Advisory], version: Version) -> str:
    fixes = [fix for one in advisories if (fix := one.fix_for(version))]
    released = f"fixed in {format_version(max(fixes))}" if fixes else ""
    if len(fixes) == len(advisories):
        return released
    unreleased = f"no release fixes {join_with_and(one.id for one in advisories if not one.fixed)}"
    return f"{unreleased}, and the rest is {released}" if released else unreleased
