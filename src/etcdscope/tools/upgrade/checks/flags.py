"""Checks for flags that prevent a newer etcd from starting.

The tables come from etcd's own flag sets (3.4.45, 3.5.33, 3.6.14, 3.7.1), and a test compares them
with the inventory of its messages. etcd exits on an unknown flag, but ignores an unknown
environment variable.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping

from etcdscope.model.incident import Level, Step
from etcdscope.model.knowledge.version import format_version
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.values.start import StartOptions
from etcdscope.tools.upgrade.checks.releases import Minor, minors_between
from etcdscope.tools.upgrade.checks.seen import labels, oldest, responding_members
from etcdscope.tools.upgrade.checks.steps import set_flags
from etcdscope.tools.upgrade.results import Check, UpgradeFacts

FEATURE_GATES_FLAG = "--feature-gates="
_GATE = f"{FEATURE_GATES_FLAG}{{}}=true"
# Removed flags and their replacements, by the version that refuses them; empty for none.
REMOVED_FLAGS: Mapping[Minor, Mapping[str, str]] = {
    (3, 5): {
        "debug": "--log-level",
        "experimental-backend-bbolt-freelist-type": "--backend-bbolt-freelist-type",
        "log-output": "--log-outputs",
        "log-package-levels": "--log-level",
        "next-cluster-version-compatible": "",
    },
    (3, 6): dict.fromkeys(
        (
            "enable-v2",
            "experimental-enable-v2v3",
            "proxy",
            "proxy-dial-timeout",
            "proxy-failure-wait",
            "proxy-read-timeout",
            "proxy-refresh-interval",
            "proxy-write-timeout",
        ),
        "",
    ),
    (3, 7): {
        "discovery": "",
        "discovery-proxy": "",
        "experimental-compact-hash-check-enabled": _GATE.format("CompactHashCheck"),
        "experimental-enable-lease-checkpoint": _GATE.format("LeaseCheckpoint"),
        "experimental-enable-lease-checkpoint-persist": _GATE.format("LeaseCheckpointPersist"),
        "experimental-initial-corrupt-check": _GATE.format("InitialCorruptCheck"),
        "experimental-stop-grpc-service-on-defrag": _GATE.format("StopGRPCServiceOnDefrag"),
        "experimental-txn-mode-write-with-shared-buffer": _GATE.format(
            "TxnModeWriteWithSharedBuffer"
        ),
        **{
            f"experimental-{name}": f"--{name}"
            for name in (
                "bootstrap-defrag-threshold-megabytes",
                "compact-hash-check-time",
                "compaction-batch-limit",
                "compaction-sleep-interval",
                "corrupt-check-time",
                "distributed-tracing-address",
                "distributed-tracing-instance-id",
                "distributed-tracing-sampling-rate",
                "distributed-tracing-service-name",
                "downgrade-check-time",
                "enable-distributed-tracing",
                "memory-mlock",
                "peer-skip-client-san-verification",
                "snapshot-catchup-entries",
                "warning-apply-duration",
                "warning-unary-request-duration",
                "watch-progress-notify-interval",
            )
        },
    },
    (3, 8): {"max-snapshots": "", "v2-deprecation": ""},  # from the help of its alpha
}
# The version before does not support the new name: change it together with the binary.
NEEDS_NEW_BINARY = frozenset({"--backend-bbolt-freelist-type"})
# Values that are refused, as flag and as variable (embed/config_logging.go, etcdmain/config.go).
REFUSED_VALUES: Mapping[Minor, Mapping[tuple[str, str], str]] = {
    (3, 5): {("logger", "capnslog"): "--logger=zap"},
    (3, 6): {
        ("discovery-fallback", "proxy"): "--discovery-fallback=exit",
        # Not write-only: with that, 3.5 does not start while its raft snapshot has deleted v2 keys.
        ("v2-deprecation", "not-yet"): "",
    },
}


def check_flags(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield the flags that the next versions refuse, and members with unknown flags."""
    minors = minors_between(oldest(facts), facts.release[:2])
    for minor in minors:
        refused = _refused_flags(facts, minor)
        if refused:
            yield _refusal(facts, minor, refused)
        if ignored := _ignored_variables(facts, minor):
            names = join_with_and(_variable(name) for name in ignored)
            yield Check(
                "variables-ignored",
                Level.WARNING,
                f"etcd {format_version(minor)} ignores {names} and uses the defaults",
                tuple(_variable(n) + (f" is now {s}" if s else "") for n, s in ignored.items()),
                (Step("Replace or remove these variables."), set_flags(facts)),
                format_version(minor),
            )
    unknown = [m.id for m in responding_members(facts) if m.id not in facts.options]
    if unknown:
        yield Check(
            "flags-refused",
            Level.UNKNOWN,
            f"The flags of {labels(facts, unknown)} are unknown; etcd does not start with"
            " unsupported ones",
            tuple(
                f"{format_version(minor)} refuses {_abbreviate(REMOVED_FLAGS[minor])}"
                for minor in minors
            ),
            steps=(
                Step("Run etcdscope on the member's host, or with --kubernetes."),
                Step(f"Or look for these flags there, and replace them. {facts.deployment.flags}"),
            ),
            before=format_version(minors[0]),
        )


def check_revocation_lists(facts: UpgradeFacts) -> Iterator[Check]:
    """Warn that 3.6 cannot read a CRL as PEM (client/pkg/transport/listener_tls.go, checkCRL)."""
    crl_flags = [
        f"{labels(facts, [member])}: --{name}={file}"
        for member, options in facts.options.items()
        for name, file in {**_variables(options), **options.flags}.items()
        if name.endswith("-crl-file") and file
    ]
    if crl_flags and (3, 6) in minors_between(oldest(facts), facts.release[:2]):
        convert = Step(
            "If a file begins with -----BEGIN, convert it, and have later lists issued as DER too."
            " 3.5 reads both forms, and needs no restart.",
            "cp -p FILE FILE.pem && openssl crl -in FILE.pem -outform DER -out FILE",
        )
        summary = "etcd 3.6 rejects every certificate if the revocation list is PEM"
        yield Check("crl-format", Level.WARNING, summary, tuple(crl_flags), (convert,), "3.6")


def _abbreviate(names: Collection[str]) -> str:
    """List flags for a sentence, shortening more than three with one prefix, as in --proxy*."""
    family = {name: name.partition("-")[0] for name in names}
    sizes = Counter(family.values())
    short = (f"--{word}*" if sizes[word] > 3 else f"--{name}" for name, word in family.items())
    return join_with_and(dict.fromkeys(short))


def _refused_flags(facts: UpgradeFacts, minor: Minor) -> dict[tuple[str, str], list[str]]:
    """Return the members by refused flag and its replacement."""
    members: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    for member, options in facts.options.items():
        for name, successor in REMOVED_FLAGS[minor].items():
            if name in options.flags:
                members[f"--{name}", _with_value(name, successor, options.flags[name])].append(
                    member
                )
        for (name, value), successor in REFUSED_VALUES.get(minor, {}).items():
            if options.flags.get(name) == value:
                members[f"--{name}={value}", successor].append(member)
            elif _variables(options).get(name) == value:
                members[f"{_variable(name)}={value}", successor].append(member)
    return dict(sorted(members.items()))


def _with_value(name: str, successor: str, value: str) -> str:
    """Return the replacement flag, with a value if it is a feature gate or a log level."""
    if name == "debug":
        return f"{successor}={'info' if value == 'false' else 'debug'}"
    if name == "log-package-levels":
        return f"{successor}=info"
    gate = successor.startswith(FEATURE_GATES_FLAG)
    return successor.removesuffix("true") + value if gate else successor


def _refusal(
    facts: UpgradeFacts, minor: Minor, refused: Mapping[tuple[str, str], list[str]]
) -> Check:
    version, before = format_version(minor), format_version((minor[0], minor[1] - 1))
    deferred = [new for _, new in refused if new in NEEDS_NEW_BINARY]
    changes = [f"replace {old} by {new}" if new else f"remove {old}" for old, new in refused]
    when = f"while the members run {before}"
    steps = [Step(f"Change the flags {when}: {'; '.join(changes)}.")]
    if deferred:
        steps.append(
            Step(
                f"Only {join_with_and(deferred)} must wait for the new binary: {before} refuses it."
            )
        )
    gates = [
        new.removeprefix(FEATURE_GATES_FLAG)
        for _, new in refused
        if new.startswith(FEATURE_GATES_FLAG)
    ]
    configured = sorted(
        {options.flags.get("feature-gates", "") for options in facts.options.values()} - {""}
    )
    if gates and len(all_gates := [*configured, *gates]) > 1:
        steps.append(
            Step(f"Set all feature gates in one flag: {FEATURE_GATES_FLAG}{','.join(all_gates)}.")
        )
    return Check(
        "flags-refused",
        Level.CRITICAL,
        f"etcd {version} does not start with {join_with_and(old for old, _ in refused)}",
        tuple(f"{labels(facts, members)}: {old}" for (old, _), members in refused.items()),
        (*steps, set_flags(facts)),
        version,
    )


def _ignored_variables(facts: UpgradeFacts, minor: Minor) -> dict[str, str]:
    configured = {
        n: v for options in facts.options.values() for n, v in _variables(options).items()
    }
    return removed_settings(facts, minor, configured)


def removed_settings(
    facts: UpgradeFacts, minor: Minor, configured: Mapping[str, str]
) -> dict[str, str]:
    """Return the settings that stop working with a version, and what replaces them."""
    return {
        name: _with_value(name, new, configured[name])
        for name, new in REMOVED_FLAGS[minor].items()
        if configured.get(name)
        and name not in (*facts.deployment.sets, "enable-v2")  # stores.py checks enable-v2
        and (new or configured[name].lower() not in ("false", "off"))
    }


def _variables(options: StartOptions) -> Mapping[str, str]:
    """Return the environment variables in effect. etcd ignores them if it has a config file."""
    return {} if options.config_file else options.variables or {}


def _variable(flag: str) -> str:
    return f"ETCD_{flag.upper().replace('-', '_')}"
