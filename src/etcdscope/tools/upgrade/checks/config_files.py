"""Settings of a --config-file that a newer etcd refuses or ignores.

etcd skips the keys of that file which it does not know (embed/config.go), so a removed setting
does not prevent the start as its flag would: it silently stops working.
"""

from collections.abc import Iterator, Mapping

from etcdscope.model.incident import Level, Step
from etcdscope.model.knowledge.version import format_version
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.upgrade.checks.flags import FEATURE_GATES_FLAG, removed_settings
from etcdscope.tools.upgrade.checks.releases import Minor, minors_between
from etcdscope.tools.upgrade.checks.seen import labels, oldest
from etcdscope.tools.upgrade.checks.steps import set_flags
from etcdscope.tools.upgrade.results import Check, UpgradeFacts

# Of the refused values, only the logger is also tested when it comes from the file.
_ZAP_ONLY_SINCE: Minor = (3, 5)


def check_settings(facts: UpgradeFacts) -> Iterator[Check]:
    """Check the configuration files against the next versions, and report any unread files."""
    minors = minors_between(oldest(facts), facts.release[:2])
    by_member = {
        m: options.settings for m, options in facts.options.items() if options.settings is not None
    }
    capnslog = [
        member for member, values in by_member.items() if values.get("logger") == "capnslog"
    ]
    if capnslog and _ZAP_ONLY_SINCE in minors:
        yield Check(
            "settings-refused",
            Level.CRITICAL,
            "etcd 3.5 does not start with `logger: capnslog` in its configuration file",
            (f"{labels(facts, capnslog)}: logger: capnslog",),
            (Step("Write `logger: zap` while the members run 3.4."), set_flags(facts)),
            format_version(_ZAP_ONLY_SINCE),
        )
    for minor in minors:
        yield from _check_ignored(facts, minor, by_member)
    unread = {
        m: o.config_file for m, o in facts.options.items() if o.config_file and m not in by_member
    }
    if unread and minors:
        yield Check(
            "settings-unread",
            Level.UNKNOWN,
            f"The configuration file of {labels(facts, unread)} was not checked; etcd silently"
            " ignores the settings there that it no longer knows",
            tuple(sorted(set(unread.values()))),
            (Step("Run etcdscope as root on the member's host."),),
            format_version(minors[0]),
        )


def _check_ignored(
    facts: UpgradeFacts, minor: Minor, by_member: Mapping[str, Mapping[str, str]]
) -> Iterator[Check]:
    removed = {
        member: removed_settings(facts, minor, _in_use(values))
        for member, values in by_member.items()
    }
    successors = {
        name: new for replacements in removed.values() for name, new in replacements.items()
    }
    if not successors:
        return
    changes = (
        f"replace {name} by `{_as_key(new)}`" if new else f"remove {name}"
        for name, new in successors.items()
    )
    steps = [Step(f"Change the file together with the binary: {'; '.join(changes)}.")]
    if any(new.startswith(FEATURE_GATES_FLAG) for new in successors.values()):
        steps.append(Step("Write all feature gates into one `feature-gates`, with commas."))
    yield Check(
        "settings-ignored",
        Level.WARNING,
        f"etcd {format_version(minor)} ignores {join_with_and(successors)}"
        " in its configuration file",
        tuple(f"{labels(facts, (m for m in removed if n in removed[m]))}: {n}" for n in successors),
        (*steps, set_flags(facts)),
        format_version(minor),
    )


def _in_use(values: Mapping[str, str]) -> Mapping[str, str]:
    """Drop the proxy settings, which etcd's widely copied sample file lists but does not use."""
    return {name: value for name, value in values.items() if not name.startswith("proxy-")}


def _as_key(flag: str) -> str:
    return flag.removeprefix("--").replace("=", ": ", 1)
