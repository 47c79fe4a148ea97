"""Reads connection settings from etcdctl's flags and ETCDCTL_* variables."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from msgspec import Struct

from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.urls import without_invisible

DEFAULT_ENDPOINTS = "127.0.0.1:2379"  # etcdctl's default
# Flags that etcdctl has as well; each has an ETCDCTL_* variable.
FLAGS = (
    "endpoints", "cacert", "cert", "key", "user", "password", "insecure-skip-tls-verify",
    "insecure-transport", "command-timeout", "dial-timeout", "discovery-srv", "discovery-srv-name",
    "insecure-discovery", "auth-jwt-token",
)  # fmt: skip

# The values that Go's strconv.ParseBool accepts.
_TRUE = {"1", "t", "T", "true", "TRUE", "True"}
_FALSE = {"0", "f", "F", "false", "FALSE", "False"}


@dataclass(frozen=True, slots=True)
class Security:
    """Credentials and the trusted authority; files are in PEM.

    ``token``: a JWT to use instead of a login. ``server_name``: the name that the certificates of
    all members must have, if not their hosts.
    """

    cacert: Path | None = None
    cert: Path | None = None
    key: Path | None = None
    insecure_skip_tls_verify: bool = False
    user: str = ""
    password: str = field(default="", repr=False)
    password_file: Path | None = None
    token: str = field(default="", repr=False)
    server_name: str = ""

    def current_password(self) -> str:
        """Return the password. Its file is read again, so that a rotation needs no restart."""
        from etcdscope.inputs.text import read_secret  # noqa: PLC0415

        with suppress(OSError):
            if self.password_file and self.password_file.is_file():  # a pipe can be read only once
                return read_secret(self.password_file) or self.password
        return self.password

    @property
    def files(self) -> tuple[Path, ...]:
        """Return the certificate files, which are reloaded when they change."""
        return tuple(path for path in (self.cacert, self.cert, self.key) if path)


@dataclass(frozen=True, slots=True)
class Access:
    """Endpoints (URLs), credentials and timeouts (seconds) of a cluster.

    ``http_urls``, ``metrics_urls``: URL templates by host or host:port; "" stands for all members.
    """

    endpoints: tuple[str, ...]
    security: Security = Security()
    command_timeout: float = 5.0
    dial_timeout: float = 2.0
    discovery_srv: str = ""
    discovery_srv_name: str = ""
    insecure_discovery: bool = True
    command_timeout_given: bool = False
    dial_timeout_given: bool = False
    http_urls: tuple[tuple[str, str], ...] = ()
    metrics_urls: tuple[tuple[str, str], ...] = ()
    scrape_interval: float | None = None

    def deadline(self, default: float) -> float:
        """Return the deadline of a call, which includes the time to connect."""
        if self.command_timeout_given:
            return self.command_timeout
        dial = self.dial_timeout if self.dial_timeout_given else 0.0
        return dial + min(default, self.command_timeout)


def access_from(
    flags: Mapping[str, str | None], environ: Mapping[str, str]
) -> tuple[Access, tuple[str, ...]]:
    """Read etcdctl's flags (``{"endpoints": "…"}``) and variables; also return notices.

    A flag overrides its variable with a notice, whereas etcdctl refuses to run if both are set.
    Errors: SettingsError.
    """
    if repeats_exported_user(flags, environ):
        flags = {**flags, "user": None}
    settings = {name: _Setting.resolve(name, flags, environ) for name in FLAGS}
    insecure_discovery = _bool(settings["insecure-discovery"], default=True)
    domain = without_invisible(settings["discovery-srv"].value)
    security = _security(settings, "" if insecure_discovery else domain)
    insecure_transport = _bool(settings["insecure-transport"], default=True)
    tls = bool(security.files) or security.insecure_skip_tls_verify or not insecure_transport
    endpoints = settings["endpoints"]
    access = Access(
        endpoints=tuple(
            parse_endpoint(part.strip(), endpoints.origin, tls=tls).url
            for part in without_invisible(endpoints.value or DEFAULT_ENDPOINTS).split(",")
            if part.strip()
        ),
        security=security,
        command_timeout=_seconds(settings["command-timeout"], 5.0),
        dial_timeout=_seconds(settings["dial-timeout"], 2.0),
        discovery_srv=domain,
        discovery_srv_name=settings["discovery-srv-name"].value,
        insecure_discovery=insecure_discovery,
        command_timeout_given=bool(settings["command-timeout"].value),
        dial_timeout_given=bool(settings["dial-timeout"].value),
    )
    if not access.endpoints:
        raise SettingsError(f"{endpoints.origin} names no endpoint; use host:2379.")
    return access, tuple(setting.notice for setting in settings.values() if setting.notice)


def repeats_exported_user(flags: Mapping[str, str | None], environ: Mapping[str, str]) -> bool:
    """Return whether --user NAME has its password only in ETCDCTL_USER=NAME:PASSWORD."""
    name, colon, _ = environ.get("ETCDCTL_USER", "").partition(":")
    has_password = flags.get("password") or environ.get("ETCDCTL_PASSWORD")
    return bool(colon) and flags.get("user") == name and not has_password


class _Setting(Struct, frozen=True):
    """A value, and the flag or variable that it comes from."""

    value: str
    origin: str
    notice: str = ""

    @classmethod
    def resolve(
        cls, name: str, flags: Mapping[str, str | None], environ: Mapping[str, str]
    ) -> "_Setting":
        variable = "ETCDCTL_" + name.upper().replace("-", "_")
        flag, exported = flags.get(name), environ.get(variable, "")
        if flag is None:
            return cls(exported, variable if exported else f"--{name}")
        notice = f"--{name} overrides {variable}." if exported and exported != flag else ""
        return cls(flag, f"--{name}", notice)


def _security(settings: Mapping[str, _Setting], server_name: str) -> Security:
    cert, key = _file(settings["cert"]), _file(settings["key"])
    if bool(cert) != bool(key):
        given, missing = ("cert", "key") if cert else ("key", "cert")
        raise SettingsError(
            f"{settings[given].origin} {settings[given].value} also needs --{missing}."
        )
    user, password = _user(settings["user"], settings["password"])
    token = settings["auth-jwt-token"]
    if token.value and user:
        raise SettingsError(f"Use either {token.origin} or {settings['user'].origin}, not both.")
    return Security(
        cacert=_file(settings["cacert"]),
        cert=cert,
        key=key,
        insecure_skip_tls_verify=_bool(settings["insecure-skip-tls-verify"], default=False),
        user=user,
        password=password,
        token=token.value.strip(),
        server_name=server_name,
    )


def _user(user: _Setting, password: _Setting) -> tuple[str, str]:
    if not user.value:
        if password.value:
            raise SettingsError(f"{password.origin} also needs --user NAME.")
        return "", ""
    if password.value:  # then etcdctl takes all of --user as the name
        return user.value, password.value
    name, colon, secret = user.value.partition(":")
    if not colon:
        raise SettingsError(
            f"{user.origin} {name} has no password; set ETCDCTL_PASSWORD or use {name}:PASSWORD."
        )
    return name, secret


def _file(setting: _Setting) -> Path | None:
    if not setting.value:
        return None
    path = expand_path(setting.value)
    try:
        with path.open("rb") as file:
            first_byte = file.read(1)
    except OSError as error:
        reason = (error.strerror or "unreadable").lower()
        raise SettingsError(
            f"{setting.origin} {path}: {reason}; use a PEM file that this user may read."
        ) from None
    if not first_byte:
        raise SettingsError(f"{setting.origin} {path} is empty; use a PEM file.")
    return path


def _bool(setting: _Setting, *, default: bool) -> bool:
    if not setting.value:
        return default
    if setting.value in _TRUE | _FALSE:
        return setting.value in _TRUE
    raise SettingsError(f"{setting.origin} {setting.value} must be true or false.")


def _seconds(setting: _Setting, default: float) -> float:
    return parse_duration(setting.value, setting.origin) if setting.value else default
