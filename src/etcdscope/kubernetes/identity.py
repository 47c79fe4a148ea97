"""TLS and tokens for the API, reloaded when their files change."""

import asyncio
import base64
import json
import os
import ssl
import tempfile
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from etcdscope.kubernetes.errors import KubernetesError
from etcdscope.kubernetes.kubeconfig import Credentials, Exec
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace

# A service account's token is replaced long before it expires; client-go reads it every minute too.
TOKEN_SECONDS = 60.0
# An exec plugin may ask a cloud; one that prompts for input never ends.
PLUGIN_SECONDS = 15.0
_NEVER = float("inf")


class Identity:
    """Headers and TLS context of requests. Errors: KubernetesError."""

    def __init__(
        self, credentials: Credentials, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._own = credentials
        self._clock = clock
        self._token = credentials.token
        self._issued = ("", "")  # certificate and key of an exec plugin, in PEM
        self._until = _NEVER if credentials.token else -_NEVER
        self._context: ssl.SSLContext | None = None
        self._stamp: tuple[object, ...] = ()
        self._asking = asyncio.Lock()

    async def headers(self) -> dict[str, str]:
        """Return the Authorization header, if there is one."""
        own = self._own
        if (own.token_file or own.exec) and self._clock() >= self._until:
            async with self._asking:
                if self._clock() >= self._until:
                    await self._renew()
        if self._token:
            return {"Authorization": f"Bearer {self._token}"}
        if own.username and own.password:
            both = base64.b64encode(f"{own.username}:{own.password}".encode()).decode()
            return {"Authorization": f"Basic {both}"}
        return {}

    def discard_token(self) -> bool:
        """Discard a token that the API rejects; return whether a newer one may exist."""
        renewable = bool(self._own.token_file or self._own.exec)
        if renewable:
            self._until = -_NEVER
        return renewable

    def tls(self) -> ssl.SSLContext:
        """Return the TLS context, a new one if a certificate has changed. Call it after headers."""
        own = self._own
        if all(self._issued):
            own = replace(own, cert_pem=self._issued[0], key_pem=self._issued[1])
        files = (own.ca_file, own.cert_file, own.key_file)
        stamp = (self._issued, *(_modified(p) for p in files if p))
        if self._context is None or stamp != self._stamp:
            self._context, self._stamp = _context(own), stamp
        return self._context

    async def _renew(self) -> None:
        if self._own.token_file:
            try:
                self._token = self._own.token_file.read_text().strip()
            except OSError as error:
                why = (error.strerror or "unreadable").lower()
                raise KubernetesError(
                    Failure.UNAUTHENTICATED, f"the token file {self._own.token_file}: {why}."
                ) from None
            self._until = self._clock() + TOKEN_SECONDS
        elif self._own.exec:
            issued = await _run_plugin(self._own.exec)
            self._token, self._issued = issued.token, (issued.certificate, issued.key)
            self._until = self._clock() + issued.seconds


def _modified(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0


def _context(own: Credentials) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        if not (own.ca_file or own.ca_pem):
            context.load_default_certs()  # 40 ms, which those with an authority save
        else:
            context.load_verify_locations(
                cafile=own.ca_file if not own.ca_pem else None, cadata=own.ca_pem or None
            )
        if own.insecure:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        _load_certificate(context, own)
    except (OSError, ValueError) as error:  # ssl.SSLError is an OSError
        why = getattr(error, "reason", None) or getattr(error, "strerror", None) or "not PEM"
        raise KubernetesError(
            Failure.TLS_REJECTED,
            f"the kubeconfig's certificates cannot be loaded: {str(why).lower()}.",
        ) from None
    return context


def _load_certificate(context: ssl.SSLContext, own: Credentials) -> None:
    """Load the client certificate; OpenSSL needs a file for one inside the kubeconfig."""
    if own.cert_file and own.key_file:
        context.load_cert_chain(own.cert_file, own.key_file)
    elif own.cert_pem and own.key_pem:
        with tempfile.TemporaryDirectory(prefix="etcdscope-") as folder:  # 0700
            both = Path(folder, "client.pem")
            with os.fdopen(os.open(both, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
                file.write(f"{own.cert_pem}\n{own.key_pem}\n")
            context.load_cert_chain(both)


class _Issued(NamedTuple):
    """What an exec plugin prints: a token, a certificate with its key, or both."""

    token: str
    certificate: str
    key: str
    seconds: float


async def _run_plugin(plugin: Exec) -> _Issued:
    info = {
        "kind": "ExecCredential",
        "apiVersion": plugin.api_version,
        "spec": {"interactive": False},
    }
    environ = {
        **os.environ,
        **{one.name: one.value for one in plugin.env or ()},
        "KUBERNETES_EXEC_INFO": json.dumps(info),
    }
    name = f"the kubeconfig's exec plugin {plugin.command}"
    hint = f" {plugin.install_hint.strip()}" if plugin.install_hint else ""
    try:
        running = await asyncio.create_subprocess_exec(
            plugin.command,
            *(plugin.args or ()),
            env=environ,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
        )
    except OSError:
        raise _no_token(f"{name} cannot be run.{hint}") from None
    try:
        async with asyncio.timeout(PLUGIN_SECONDS):
            printed, _ = await running.communicate()
    except (TimeoutError, asyncio.CancelledError) as ended:
        running.kill()
        await running.wait()
        if isinstance(ended, asyncio.CancelledError):
            raise
        raise _no_token(f"{name} did not finish in {PLUGIN_SECONDS:.0f} s.") from None
    if running.returncode:
        raise _no_token(f"{name} failed with exit code {running.returncode}; run it by hand.")
    try:
        return _credential(printed)
    except (ValueError, KeyError, TypeError, AttributeError):
        raise _no_token(f"{name} printed no credential.") from None


def _credential(printed: bytes) -> _Issued:
    status = json.loads(printed)["status"]
    names = ("token", "clientCertificateData", "clientKeyData")
    token, certificate, key = (str(status.get(name, "")) for name in names)
    if not token and not (certificate and key):
        raise ValueError
    ends = status.get("expirationTimestamp")
    until = datetime.fromisoformat(ends).timestamp() - time.time() if ends else 600.0
    return _Issued(token, certificate, key, max(until - 30.0, 10.0))


def _no_token(detail: str) -> KubernetesError:
    return KubernetesError(Failure.UNAUTHENTICATED, detail)
