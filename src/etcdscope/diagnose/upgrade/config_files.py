"""Settings of a --config-file that a newer etcd refuses or ignores.

etcd skips the keys of that file which it does not know (embed/config.go), so a removed setting
does not prevent the start as its flag would: it silently stops working.
"""

from collections.abc import Iterator, Mapping

from etcdscope.diagnose.upgrade.flags import GATES, lost
from etcdscope.diagnose.upgrade.releases import Minor, between, dotted
from etcdscope.diagnose.upgrade.seen import labels, oldest
from etcdscope.diagnose.upgrade.steps import set_flags
from etcdscope.model.formatting import listed
from etcdscope.model.incident import Level, Step
from etcdscope.model.upgrade import Check, UpgradeFacts

# Of the refused values, only the logger is also tested when it comes from the file.
_ONLY_ZAP: Minor = (3, 5)


def settings(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield what the next versions make of the files that were read, and name the others."""
    minors = between(oldest(facts), facts.release[:2])
    read = {m: one.settings for m, one in facts.options.items() if one.settings is not None}
    capnslog = [member for member, given in read.items() if given.get("logger") == "capnslog"]
    if capnslog and _ONLY_ZAP in minors:
        yield Check(
            "settings-refused",
            Level.CRITICAL,
            "etcd 3.5 does not start with `logger: capnslog` in its configuration file",
            (f"{labels(facts, capnslog)}: logger: capnslog",),
            (Step("Write `logger: zap` while the members run 3.4."), set_flags(facts)),
            dotted(_ONLY_ZAP),
        )
    for minor in minors:
        yield from _ignored(facts, minor, read)
    unread = {m: o.config_file for m, o in facts.options.items() if o.config_file and m not in read}
    if unread and minors:
        yield Check(
            "settings-unread",
            Level.UNKNOWN,
            f"The configuration file of {labels(facts, unread)} was not checked; etcd silently"
            " ignores the settings there that it no longer knows",
            tuple(sorted(set(unread.values()))),
            (Step("Run etcdscope as root on the member's host."),),
            dotted(minors[0]),
        )


def _ignored(
    facts: UpgradeFacts, minor: Minor, read: Mapping[str, Mapping[str, str]]
) -> Iterator[Check]:
    gone = {member: lost(facts, minor, _in_use(given)) for member, given in read.items()}
    successors = {name: new for one in gone.values() for name, new in one.items()}
    if not successors:
        return
    changes = (
        f"replace {name} by `{_as_key(new)}`" if new else f"remove {name}"
        for name, new in successors.items()
    )
    steps = [Step(f"Change the file together with the binary: {'; '.join(changes)}.")]
    if any(new.startswith(GATES) for new in successors.values()):
        steps.append(Step("Write all feature gates into one `feature-gates`, with commas."))
    yield Check(
        "settings-ignored",
        Level.WARNING,
        f"etcd {dotted(minor)} ignores {listed(successors)} in its configuration file",
        tuple(f"{labels(facts, (m for m in gone if n in gone[m]))}: {n}" for n in successors),
        (*steps, set_flags(facts)),
        dotted(minor),
    )


def _in_use(given: Mapping[str, str]) -> Mapping[str, str]:
    """etcd's sample file, which many copy, lists the timeouts of a proxy that is off."""
    return {name: value for name, value in given.items() if not name.startswith("proxy-")}


def _as_key(flag: str) -> str:
    return flag.removeprefix("--").replace("=", ": ", 1)
