"""TLS and tokens for the API, reloaded when their files change."""

import asyncio
import base64
import os
import ssl
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import Credentials, oidc_token, read_pem
from etcdscope.clients.kubernetes.plugins import run_plugin
from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.inputs.text import read_secret
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace

# A service account's token is replaced long before it expires; client-go reads it every minute too.
TOKEN_SECONDS = 60.0
# After a failure an exec plugin is not run again for this long, however many requests need it.
PLUGIN_PAUSE = 10.0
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
        self._until = _NEVER if credentials.token and not credentials.token_file else -_NEVER
        self._context: ssl.SSLContext | None = None
        self._stamp: tuple[object, ...] = ()
        self._renewal: asyncio.Task[None] | None = None
        self._error = ""
        self._renewable = bool(credentials.token_file or credentials.exec or credentials.oidc_user)

    async def headers(self) -> dict[str, str]:
        """Return the Authorization header, if there is one."""
        own = self._own
        if self._renewable and self._clock() >= self._until:
            if self._renewal is None or self._renewal.done():
                self._renewal = asyncio.create_task(self._renew())
            await asyncio.shield(self._renewal)  # a login outlasts the timeout of a request
        if self._error:
            raise KubernetesError(Failure.UNAUTHENTICATED, self._error)
        if self._token:
            return {"Authorization": f"Bearer {self._token}"}
        if own.username and own.password:
            both = base64.b64encode(f"{own.username}:{own.password}".encode()).decode()
            return {"Authorization": f"Basic {both}"}
        return {}

    def discard_token(self) -> bool:
        """Discard a token that the API rejects; return whether a newer one may exist."""
        if self._renewable:
            self._until = -_NEVER
        return self._renewable

    async def aclose(self) -> None:
        if self._renewal:
            self._renewal.cancel()
            await asyncio.gather(self._renewal, return_exceptions=True)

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
        own, self._error, seconds = self._own, "", TOKEN_SECONDS
        try:
            if own.token_file:
                self._token = read_secret(own.token_file)
            elif own.oidc_user:
                self._token = oidc_token(*own.oidc_user)
            elif own.exec:
                issued = await run_plugin(own.exec, own)
                self._token, self._issued = issued.token, (issued.certificate, issued.key)
                seconds = issued.seconds
        except OSError as error:
            if not own.token:
                self._error, seconds = f"the token file {own.token_file}: {reason_of(error)}.", 0.0
        except (KubernetesError, SettingsError) as error:
            self._error, seconds = str(error), PLUGIN_PAUSE
        self._until = self._clock() + seconds


def _modified(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0


def _context(own: Credentials) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # Go trusts an intermediate CA too
    try:
        if not (own.ca_file or own.ca_pem):
            context.load_default_certs()  # 40 ms, which those with an authority save
        else:
            context.load_verify_locations(cadata=own.authority())
        if own.insecure:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        _load_certificate(context, own)
    except SettingsError as error:
        raise KubernetesError(Failure.TLS_REJECTED, str(error)) from None
    except (OSError, ValueError) as error:  # ssl.SSLError is an OSError
        why = getattr(error, "reason", None) or getattr(error, "strerror", None) or "not PEM"
        raise KubernetesError(
            Failure.TLS_REJECTED,
            f"the kubeconfig's certificates cannot be loaded: {str(why).lower()}.",
        ) from None
    return context


def _load_certificate(context: ssl.SSLContext, own: Credentials) -> None:
    """Load the client certificate; OpenSSL needs a file for one inside the kubeconfig."""
    if not (own.cert_file or own.cert_pem):
        return
    if not (own.key_file or own.key_pem):
        raise SettingsError("The kubeconfig has a client certificate, but no client-key.")
    if own.cert_file and not (own.cert_pem or own.key_pem):
        with suppress(OSError):  # otherwise the files are decoded below, or reported by name
            context.load_cert_chain(own.cert_file, own.key_file, password="")
            return
    pem = f"{own.cert_pem or read_pem(own.cert_file)}\n{own.key_pem or read_pem(own.key_file)}\n"
    with tempfile.TemporaryDirectory(prefix="etcdscope-") as folder:  # 0700
        both = Path(folder, "client.pem")
        with os.fdopen(os.open(both, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            file.write(pem)
        context.load_cert_chain(both, password="")
