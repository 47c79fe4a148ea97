"""Loads the certificates of a member's next start, as etcd's transport/listener.go does."""

import ssl
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal

from msgspec import Struct

from etcdscope.agent.sources.next_start.files import StartFiles
from etcdscope.clients.etcd import chains
from etcdscope.clients.etcd.chains import Chain
from etcdscope.clients.etcd.pem import format_problem
from etcdscope.clients.etcd.start_settings import StartError, StartSettings

PortName = Literal["client", "peer"]
_VERSIONS: Final = {"TLS1.2": ssl.TLSVersion.TLSv1_2, "TLS1.3": ssl.TLSVersion.TLSv1_3}


class NextTls(Struct, frozen=True):
    """What one port would present and accept. Everything is empty with --auto-tls.

    ``roots``: None without a CA file. ``dials_with``: the chain that it presents as a client.
    ``context``: dials as the member would. ``revoked``: the serial numbers in its revocation list.
    """

    chain: Chain = ()
    cert_file: str = ""
    roots: Chain | None = None
    ca_file: str = ""
    dials_with: Chain = ()
    context: ssl.SSLContext | None = None
    revoked: frozenset[int] = frozenset()
    allowed_names: tuple[str, ...] = ()
    allowed_hosts: tuple[str, ...] = ()


def next_tls(files: StartFiles, settings: StartSettings, port: PortName) -> NextTls | None:
    """Return None for a port without TLS. Errors: StartError, OSError."""
    prefix = "peer-" if port == "peer" else ""
    urls = settings.items(f"listen-{port}-urls") + settings.items(f"listen-{port}-http-urls")
    if not any(url.startswith(("https:", "unixs:")) for url in urls):
        return None
    if not (settings.get(f"{prefix}cert-file") or settings.get(f"{prefix}key-file")):
        if settings.is_on(f"{prefix}auto-tls"):
            return NextTls()
        raise StartError(
            f"{settings.origin} sets no certificate for its {port} port",
            f"Set cert-file and key-file under {port}-transport-security."
            if settings.from_file
            else f"Set --{prefix}cert-file and --{prefix}key-file.",
        )
    chain = dials_with = _pair(files, settings, dialing := prefix)
    if settings.get(f"{prefix}client-cert-file") or settings.get(f"{prefix}client-key-file"):
        dials_with = _pair(files, settings, dialing := f"{prefix}client-")
    return NextTls(
        chain,
        settings.get(f"{prefix}cert-file"),
        _roots(files, settings, f"{prefix}trusted-ca-file"),
        settings.get(f"{prefix}trusted-ca-file"),
        dials_with,
        _context(files, settings, dialing) if port == "peer" else None,
        _revoked(files, settings, f"{port}-crl-file"),
        tuple(settings.items(f"{port}-cert-allowed-cn")),
        tuple(settings.items(f"{port}-cert-allowed-hostname")),
    )


def require_token_keys(files: StartFiles, settings: StartSettings) -> None:
    """Errors: StartError if a key of the JSON Web Tokens cannot be read."""
    for option in settings.items("auth-token"):
        name, _, path = option.partition("=")
        if name in ("priv-key", "pub-key") and path:
            files.read(path, settings.at("auth-token"))


def _pair(files: StartFiles, settings: StartSettings, prefix: str) -> Chain:
    names = f"{prefix}cert-file", f"{prefix}key-file"
    cert, key = map(settings.get, names)
    if not (cert and key):
        raise StartError(
            f"{settings.origin} sets only one of {' and '.join(map(settings.spelled, names))}",
            "Set both.",
        )
    if not (chain := chains.pem_chain(files.read(cert, settings.at(names[0])))):
        raise _unreadable(files, cert, "certificate")
    fits = chains.is_key_of(files.read(key, settings.at(names[1])), chain[0])
    if fits is None:
        raise _unreadable(files, key, "private key")
    if not fits:
        raise StartError(
            f"{key} does not belong to the first certificate in {cert}",
            f"Install the key that was issued with {cert}, or put the previous certificate back.",
        )
    return chain


def _roots(files: StartFiles, settings: StartSettings, name: str) -> Chain | None:
    if not (path := settings.get(name)):
        return None
    blocks = [*chains.pem_blocks(files.read(path, settings.at(name)))]
    if other := next((kind for kind, _ in blocks if "CERTIFICATE" not in kind), ""):
        raise StartError(
            f"{path} has a block of the type {other:.30}, which is no certificate",
            f"Leave only certificates in {path}.",
        )
    if not (roots := chains.parsed_chain([der for _, der in blocks])):
        raise _unreadable(files, path, "certificate")
    return roots


def _revoked(files: StartFiles, settings: StartSettings, name: str) -> frozenset[int]:
    if not (path := settings.get(name)):
        return frozenset()
    if (serials := chains.revoked_serials(files.read(path, settings.at(name)))) is None:
        raise StartError(f"{path} is no revocation list", f"Correct {settings.at(name)}.")
    return serials


def _unreadable(files: StartFiles, path: str, what: str) -> StartError:
    found = files.find(path)
    advice = format_problem(Path(found), key=what != "certificate").replace(found, path)
    repair = f"Write {path} again as plain PEM, without a password or a byte order mark."
    return StartError(f"etcd cannot read a {what} from {path}", f"{repair} {advice}".rstrip())


def _context(files: StartFiles, settings: StartSettings, prefix: str) -> ssl.SSLContext | None:
    """Return None for a key that Go takes and OpenSSL does not."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.minimum_version = _VERSIONS.get(settings.get("tls-min-version"), _VERSIONS["TLS1.2"])
    context.maximum_version = _VERSIONS.get(settings.get("tls-max-version"), _VERSIONS["TLS1.3"])
    cert, key = (files.find(settings.get(f"{prefix}{one}-file")) for one in ("cert", "key"))
    with suppress(OSError):
        context.load_cert_chain(cert, key, password=str)
        return context
    return None
