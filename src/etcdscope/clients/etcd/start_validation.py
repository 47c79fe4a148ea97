"""The combinations of settings that etcd refuses at its start (Validate in embed/config.go)."""

from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from etcdscope.clients.etcd.server_flags import is_go_duration
from etcdscope.clients.etcd.start_settings import StartError, StartSettings
from etcdscope.model.text.addresses import host_of, is_address

LISTEN_FLAGS: Final = (
    *("listen-peer-urls", "listen-client-urls"),
    *("listen-client-http-urls", "listen-metrics-urls"),
)
_MAX_ELECTION_MS: Final = 50_000
_TLS_VERSIONS: Final = ("TLS1.2", "TLS1.3")
_CHOICES: Final[Mapping[str, tuple[str, ...]]] = {
    "auto-compaction-mode": ("periodic", "revision"),
    "discovery-fallback": ("exit", "proxy"),
    "initial-cluster-state": ("new", "existing"),
    "log-format": ("json", "console"),
    "tls-max-version": _TLS_VERSIONS,
    "tls-min-version": _TLS_VERSIONS,
}
_LOG_LEVELS: Final = ("debug", "info", "warn", "error", "dpanic", "panic", "fatal")
# HTTP/2 needs one of these (RFC 7540, 9.2.2), and Go refuses to serve it otherwise.
_HTTP2_SUITES: Final = frozenset(
    f"TLS_ECDHE_{key}_WITH_AES_128_GCM_SHA256" for key in ("RSA", "ECDSA")
)
_CIPHERS: Final = (
    *("RC4_128_SHA", "AES_128_CBC_SHA", "AES_256_CBC_SHA", "AES_128_CBC_SHA256"),
    *("AES_128_GCM_SHA256", "AES_256_GCM_SHA384"),
)
_CIPHER_SUITES: Final = frozenset(
    {f"TLS_{key}_WITH_{one}" for key in ("RSA", "ECDHE_RSA", "ECDHE_ECDSA") for one in _CIPHERS}
    | {f"TLS_{key}_WITH_3DES_EDE_CBC_SHA" for key in ("RSA", "ECDHE_RSA")}
    | {
        f"TLS_ECDHE_{key}_WITH_CHACHA20_POLY1305{end}"
        for key in ("RSA", "ECDSA")
        for end in ("", "_SHA256")
    }
    | {"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"}
)


def refusals(settings: StartSettings, minor: int) -> Iterator[StartError]:
    yield from _of_choices(settings, minor)
    yield from _of_urls(settings)
    yield from _of_times(settings)
    yield from _of_tls(settings)
    yield from _of_pairs(settings)
    if minor > 4 and settings.is_on("enable-log-rotation"):
        yield from _of_log_rotation(settings)


def _of_choices(settings: StartSettings, minor: int) -> Iterator[StartError]:
    choices = {**_CHOICES, "logger": ("zap", "capnslog") if minor == 4 else ("zap",)}
    if minor > 4 or settings.get("logger") == "zap":
        choices["log-level"] = _LOG_LEVELS
    for name, allowed in choices.items():
        value = settings.get(name)
        if value and (value.lower() if name == "log-level" else value) not in allowed:
            yield StartError(
                f"{settings.at(name)} has a value that etcd refuses",
                f"Set {settings.at(name)} to one of {', '.join(allowed)}.",
            )
    if settings.get("auth-token").partition(",")[0] not in ("", "simple", "jwt"):
        yield StartError(
            f"{settings.at('auth-token')} has an unknown type", "Begin it with simple or jwt."
        )


def _of_urls(settings: StartSettings) -> Iterator[StartError]:
    for name in LISTEN_FLAGS:
        for url in settings.items(name):
            host = host_of(url)
            if url.startswith("http") and host != "localhost" and not is_address(host):
                yield StartError(
                    f"{settings.at(name)} needs an IP address, not {host or 'an empty host'}",
                    f"Write this host's address or 0.0.0.0 in {settings.spelled(name)}.",
                )
    for name in ("advertise-client-urls", "initial-advertise-peer-urls"):
        if any(url.startswith("http") and not host_of(url) for url in settings.items(name)):
            yield StartError(f"{settings.at(name)} has no host", "Write this host's address there.")
    is_advertised = settings.from_file or settings.get("advertise-client-urls")
    if settings.get("listen-client-urls") and not is_advertised:
        yield StartError(
            f"{settings.at('listen-client-urls')} needs --advertise-client-urls",
            f"Set --advertise-client-urls in {settings.origin}.",
        )


def _of_times(settings: StartSettings) -> Iterator[StartError]:
    heartbeat = settings.number("heartbeat-interval", 100)
    election = settings.number("election-timeout", 1000)
    if not 0 < 5 * heartbeat <= election <= _MAX_ELECTION_MS:
        yield StartError(
            f"etcd refuses the election timeout of {election} ms with the heartbeat interval of"
            f" {heartbeat} ms in {settings.origin}",
            f"Set {settings.spelled('election-timeout')} to at least five heartbeat intervals, and"
            f" to at most {_MAX_ELECTION_MS}.",
        )
    retention = settings.get("auto-compaction-retention")
    if retention and not (retention.isdecimal() or is_go_duration(retention)):
        yield StartError(
            f"{settings.at('auto-compaction-retention')} has a value that etcd refuses",
            "Write a number, or a duration with a unit up to hours, such as 24h.",
        )


def _of_tls(settings: StartSettings) -> Iterator[StartError]:
    suites, where = settings.items("cipher-suites"), settings.at("cipher-suites")
    serves_tls = any(url.startswith("https") for url in settings.items("listen-client-urls"))
    if unknown := [suite for suite in suites if suite not in _CIPHER_SUITES]:
        yield StartError(f"{where} has the unknown suite {unknown[0]}", "Use Go's name for it.")
    elif suites and serves_tls and _HTTP2_SUITES.isdisjoint(suites):
        yield StartError(
            f"{where} lacks the suite that HTTP/2 requires",
            f"Add {' and '.join(sorted(_HTTP2_SUITES))}.",
        )
    if settings.get("tls-min-version") == "TLS1.3":
        if suites:
            yield StartError(f"{where} cannot be set with only TLS 1.3", "Remove the suites.")
        if settings.get("tls-max-version") == "TLS1.2":
            yield StartError(
                f"{settings.at('tls-min-version')} is above the maximum", "Remove the maximum."
            )


def _of_pairs(settings: StartSettings) -> Iterator[StartError]:
    for names in (
        ("initial-cluster", "discovery", "discovery-srv"),
        ("peer-cert-allowed-cn", "peer-cert-allowed-hostname"),
    ):
        if len(given := [settings.spelled(name) for name in names if settings.get(name)]) > 1:
            yield StartError(
                f"{settings.origin} sets both {given[0]} and {given[1]}", "Remove one of them."
            )
    checkpoint = "experimental-enable-lease-checkpoint"
    if settings.is_on(f"{checkpoint}-persist") and not settings.is_on(checkpoint):
        yield StartError(
            f"{settings.at(f'{checkpoint}-persist')} needs {settings.spelled(checkpoint)}",
            "Set both, or neither.",
        )
    if "default" in (outputs := settings.items("log-outputs")) and len(outputs) > 1:
        yield StartError(
            f"{settings.at('log-outputs')} has default beside another output",
            "Write stderr instead of default.",
        )


def _of_log_rotation(settings: StartSettings) -> Iterator[StartError]:
    """These are the checks of setupLogRotation in embed/config_logging.go."""
    outputs = settings.items("log-outputs") or ["default"]
    files = [one for one in outputs if one not in ("default", "stderr", "stdout")]
    if len(files) > 1 or (len(outputs) == 1 and not files):
        yield StartError(
            f"{settings.at('enable-log-rotation')} needs exactly one log file",
            f"Name one file in {settings.spelled('log-outputs')}.",
        )
    try:
        msgspec.json.decode(settings.get("log-rotation-config-json") or "{}", type=dict)
    except msgspec.DecodeError:
        yield StartError(
            f"{settings.at('log-rotation-config-json')} is not a JSON object",
            'Write it with quoted names, such as {"maxsize": 100}.',
        )
