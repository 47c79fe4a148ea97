"""The flags of the etcd server and the values that they take, for 3.4 to 3.7.

The table comes from the flag sets of 3.4.45, 3.5.33, 3.6.14 and 3.7.1.
"""

import re
from collections.abc import Mapping
from typing import Final, Literal, NamedTuple

from etcdscope.model.text.addresses import split_url

FlagKind = Literal["bool", "int", "uint", "duration", "urls", "list", "text"]
OLDEST_MINOR, NEWEST_MINOR = 4, 7
# The last release of each minor version whose flags are all in the table.
KNOWN_PATCHES: Final = {4: 45, 5: 33, 6: 14, 7: 1}


class ServerFlag(NamedTuple):
    kind: FlagKind
    minors: range


_BY_KIND: Final[Mapping[tuple[FlagKind, int, int], str]] = {
    ("bool", 4, 4): "debug next-cluster-version-compatible",
    ("bool", 4, 5): "enable-v2",
    ("bool", 4, 6): """experimental-enable-lease-checkpoint experimental-initial-corrupt-check
        experimental-enable-lease-checkpoint-persist
        experimental-peer-skip-client-san-verification""",
    ("bool", 4, 7): """auto-tls client-cert-auth enable-grpc-gateway enable-pprof force-new-cluster
        initial-election-tick-advance peer-auto-tls peer-client-cert-auth pre-vote
        strict-reconfig-check unsafe-no-fsync""",
    ("bool", 5, 6): """experimental-compact-hash-check-enabled experimental-memory-mlock
        experimental-enable-distributed-tracing experimental-stop-grpc-service-on-defrag
        experimental-txn-mode-write-with-shared-buffer""",
    ("bool", 5, 7): "enable-log-rotation socket-reuse-address socket-reuse-port",
    ("bool", 6, 7): """discovery-insecure-skip-tls-verify discovery-insecure-transport
        enable-distributed-tracing memory-mlock peer-skip-client-san-verification""",
    ("duration", 4, 6): """experimental-corrupt-check-time experimental-warning-apply-duration
        experimental-watch-progress-notify-interval""",
    ("duration", 4, 7): """backend-batch-interval grpc-keepalive-interval grpc-keepalive-min-time
        grpc-keepalive-timeout""",
    ("duration", 5, 6): """experimental-compact-hash-check-time experimental-downgrade-check-time
        experimental-compaction-sleep-interval""",
    ("duration", 5, 7): "raft-read-timeout raft-write-timeout",
    ("duration", 6, 6): "experimental-warning-unary-request-duration",
    ("duration", 6, 7): """compact-hash-check-time compaction-sleep-interval corrupt-check-time
        discovery-dial-timeout discovery-keepalive-time discovery-keepalive-timeout
        discovery-request-timeout downgrade-check-time warning-apply-duration
        warning-unary-request-duration watch-progress-notify-interval""",
    ("int", 4, 6): "experimental-compaction-batch-limit",
    ("int", 4, 7): "backend-batch-limit quota-backend-bytes",
    ("int", 5, 6): "experimental-distributed-tracing-sampling-rate",
    ("int", 6, 7): "compaction-batch-limit distributed-tracing-sampling-rate max-learners",
    ("uint", 4, 5): """proxy-dial-timeout proxy-failure-wait proxy-read-timeout
        proxy-refresh-interval proxy-write-timeout""",
    ("uint", 4, 7): """auth-token-ttl bcrypt-cost election-timeout heartbeat-interval
        max-concurrent-streams max-request-bytes max-snapshots max-txn-ops max-wals
        snapshot-count""",
    ("uint", 5, 6): """experimental-bootstrap-defrag-threshold-megabytes
        experimental-snapshot-catchup-entries""",
    ("uint", 5, 7): "self-signed-cert-validity",
    ("uint", 6, 7): "bootstrap-defrag-threshold-megabytes snapshot-catchup-entries",
    ("urls", 4, 7): """advertise-client-urls initial-advertise-peer-urls listen-client-http-urls
        listen-client-urls listen-metrics-urls listen-peer-urls""",
    ("list", 4, 4): "log-output",
    ("list", 4, 7): """cipher-suites client-cert-allowed-hostname log-outputs peer-cert-allowed-cn
        peer-cert-allowed-hostname""",
    ("text", 4, 4): "experimental-backend-bbolt-freelist-type log-package-levels",
    ("text", 4, 5): "experimental-enable-v2v3 proxy",
    ("text", 4, 6): "discovery discovery-proxy",
    ("text", 4, 7): """auth-token auto-compaction-mode auto-compaction-retention cert-file
        client-crl-file config-file cors data-dir discovery-fallback discovery-srv
        discovery-srv-name host-whitelist initial-cluster initial-cluster-state
        initial-cluster-token key-file log-level logger metrics name peer-cert-file peer-crl-file
        peer-key-file peer-trusted-ca-file tls-max-version tls-min-version trusted-ca-file wal-dir
        cluster-active-size cluster-remove-delay cluster-sync-interval config force
        max-result-buffer max-retry-attempts peer-election-timeout peer-heartbeat-interval
        retry-interval snapshot v vv""",
    ("text", 5, 6): """experimental-distributed-tracing-address
        experimental-distributed-tracing-instance-id
        experimental-distributed-tracing-service-name""",
    ("text", 5, 7): """backend-bbolt-freelist-type client-cert-file client-key-file
        log-rotation-config-json peer-client-cert-file peer-client-key-file v2-deprecation""",
    ("text", 6, 7): """discovery-cacert discovery-cert discovery-endpoints discovery-key
        discovery-password discovery-token discovery-user distributed-tracing-address
        distributed-tracing-instance-id distributed-tracing-service-name feature-gates
        log-format""",
}
SERVER_FLAGS: Final = {
    name: ServerFlag(kind, range(first, last + 1))
    for (kind, first, last), names in _BY_KIND.items()
    for name in names.split()
}
# A flag that no later minor version has. The first that a binary contains shows its version.
LAST_WITH_FLAG: Final = {
    4: "log-package-levels",
    5: "experimental-enable-v2v3",
    6: "experimental-compaction-batch-limit",
    7: "compaction-batch-limit",
}
TRUE_WORDS: Final = ("1", "t", "T", "true", "TRUE", "True")  # Go's strconv.ParseBool
_FALSE_WORDS: Final = ("0", "f", "F", "false", "FALSE", "False")
_UNITS: Final = r"(?:ns|us|µs|μs|ms|s|m|h)"
_DURATION: Final = re.compile(rf"[-+]?(?:0|(?:(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+){_UNITS})+)")
_MAX_NUMBER_CHARS: Final = 64


def variable_of(flag: str) -> str:
    return f"ETCD_{flag.upper().replace('-', '_')}"


def go_integer(text: str) -> int | None:
    """Parse a number as Go's flags do, for which a leading zero means octal."""
    if len(text) > _MAX_NUMBER_CHARS or not text.isascii() or text != text.strip():
        return None
    try:
        number = int(text, 8 if text.isdecimal() and text[0] == "0" else 0)
    except ValueError:
        return None
    return number if -(2**63) <= number < 2**64 else None


def is_go_duration(text: str) -> bool:
    return len(text) <= _MAX_NUMBER_CHARS and bool(_DURATION.fullmatch(text))


def expected_value(kind: FlagKind, text: str) -> str:
    """Return what a flag of this kind needs instead of the text; "" if it takes the text."""
    if kind == "bool" and text not in (*TRUE_WORDS, *_FALSE_WORDS):
        return "true or false"
    if kind in ("int", "uint"):
        number = go_integer(text)
        if number is None or (kind == "uint" and text[0] in "+-"):
            return "a whole number without a unit"
    if kind == "duration" and not is_go_duration(text):
        return "a duration with a unit up to hours, such as 10s"
    if kind == "urls" and text and not all(_is_url(url.strip()) for url in text.split(",")):
        return "URLs of the form https://HOST:PORT, without a path and separated by commas"
    return ""


def _is_url(url: str) -> bool:
    parts = split_url(url)
    if parts.scheme in ("unix", "unixs"):
        return True
    is_plain = not parts.path and " " not in url
    return parts.scheme in ("http", "https") and parts.port is not None and is_plain
