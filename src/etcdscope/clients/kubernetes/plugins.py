"""Runs the exec plugin of a kubeconfig, which prints a credential and may ask for a login."""

import asyncio
import json
import os
import termios
import time
from asyncio.subprocess import DEVNULL, PIPE
from base64 import b64encode
from contextlib import nullcontext, suppress
from datetime import datetime
from itertools import pairwise
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import (
    Credentials,
    Exec,
    KubernetesSettings,
    credentials,
)
from etcdscope.clients.kubernetes.kubeconfig_files import parse_document
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.reading import Failure
from etcdscope.model.text.printable import one_line
from etcdscope.model.text.redact import without_passwords, without_secrets

# Without a terminal nobody sees a prompt, so a plugin that waits for a login would never end.
PLUGIN_SECONDS = 15.0
_STDIN, _STDERR = 0, 2
_QUOTED_CHARACTERS = 400
_KEPT_BYTES = 1 << 20
_SECRET_NAMES = ("secret", "token", "password", "key")
# The plugins of several clusters take turns at the terminal.
_TERMINAL: WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock] = WeakKeyDictionary()


class IssuedCredential(NamedTuple):
    """A token, a certificate with its key, or both; and for how many seconds to use them."""

    token: str
    certificate: str
    key: str
    seconds: float


# By plugin and server: credentials that ``log_in_early`` got, until a client takes them.
_EARLY: dict[tuple[str, str], IssuedCredential] = {}


async def log_in_early(settings: KubernetesSettings) -> None:
    """Let the user log in before a full-screen view opens, which then reports any failure."""
    with suppress(KubernetesError, SettingsError):
        cluster = credentials(settings)
        if cluster.exec:
            _EARLY[repr(cluster.exec), cluster.server] = await run_plugin(cluster.exec, cluster)


async def run_plugin(plugin: Exec, cluster: Credentials) -> IssuedCredential:
    """Run the plugin; on a terminal without a timeout, as kubectl. Errors: KubernetesError."""
    if early := _EARLY.pop((repr(plugin), cluster.server), None):
        return early
    shown = cluster.interactive and _is_free_terminal(_STDERR)
    interactive = plugin.interactive_mode != "Never" and shown and _is_free_terminal(_STDIN)
    if plugin.interactive_mode == "Always" and not interactive:
        raise _failed(plugin, "needs a terminal, because its interactiveMode is Always.")
    environ = {
        **os.environ,
        **{one.name: one.value for one in plugin.env or ()},
        "KUBERNETES_EXEC_INFO": _exec_info(plugin, cluster, interactive=interactive),
    }
    turn = _TERMINAL.setdefault(asyncio.get_running_loop(), asyncio.Lock())
    async with turn if interactive else nullcontext():
        errors = _ErrorPipe()
        try:
            process = await asyncio.create_subprocess_exec(
                plugin.command,
                *(plugin.args or ()),
                env=environ,
                stdin=None if interactive else DEVNULL,
                stdout=PIPE,
                stderr=None if shown else errors.writer,
            )
        except (OSError, ValueError):
            hint = (plugin.install_hint or "").strip()
            raise _failed(plugin, f"cannot be run. {hint}".strip()) from None
        finally:
            errors.close_writer()
        printed = await _output(plugin, process, errors, None if shown else PLUGIN_SECONDS)
    try:
        return _credential(printed)
    except (SettingsError, ValueError, KeyError, TypeError, AttributeError):
        raise _failed(plugin, "printed no credential.") from None


def _is_free_terminal(descriptor: int) -> bool:
    """Return whether it is a terminal that neither another job nor a full-screen view uses."""
    try:
        local_modes = termios.tcgetattr(descriptor)[3]
        return bool(local_modes & termios.ICANON) and os.tcgetpgrp(descriptor) == os.getpgrp()
    except (termios.error, OSError):
        return False


def _exec_info(plugin: Exec, cluster: Credentials, *, interactive: bool) -> str:
    spec: dict[str, object] = {"interactive": interactive}
    if plugin.provide_cluster_info:
        described = {
            "server": cluster.server,
            "tls-server-name": cluster.server_name,
            "insecure-skip-tls-verify": cluster.insecure,
            "certificate-authority-data": b64encode(cluster.authority().encode()).decode(),
            "proxy-url": cluster.proxy,
            "config": cluster.exec_config,
        }
        spec["cluster"] = {name: value for name, value in described.items() if value}
    info = {"kind": "ExecCredential", "apiVersion": plugin.api_version, "spec": spec}
    return json.dumps(info, default=str)


class _ErrorPipe:
    """Keeps the end of a plugin's standard error.

    A plugin may leave a helper running that inherits the pipe. asyncio would wait for that helper,
    and closing the pipe would end it, so it is read in the background for as long as it is open.
    """

    def __init__(self) -> None:
        self._reader, self.writer = os.pipe()
        self._is_open = True
        self._kept = bytearray()
        self._loop = asyncio.get_running_loop()
        os.set_blocking(self._reader, False)
        self._loop.add_reader(self._reader, self._read)

    def close_writer(self) -> None:
        os.close(self.writer)
        self._read()

    def text(self) -> str:
        self._read()
        return self._kept.decode(errors="replace")

    def _read(self) -> None:
        with suppress(BlockingIOError):
            if self._is_open and (piece := os.read(self._reader, _KEPT_BYTES)):
                self._kept += piece
                del self._kept[:-_KEPT_BYTES]
            elif self._is_open:
                self._is_open = False
                self._loop.remove_reader(self._reader)
                os.close(self._reader)


async def _output(
    plugin: Exec, process: asyncio.subprocess.Process, errors: _ErrorPipe, seconds: float | None
) -> bytes:
    printed = bytearray()
    try:
        async with asyncio.timeout(seconds):
            await _read(process.stdout, printed)
            code = await process.wait()
    except TimeoutError:
        late = f"did not finish in {seconds:.0f} s{_quoted(plugin, errors)}"
        raise _failed(plugin, f"{late}; if it waits for a login, log in with kubectl.") from None
    finally:
        if process.returncode is None:
            process.kill()
            with suppress(TimeoutError):  # its children may keep the pipes open
                async with asyncio.timeout(1.0):
                    await process.wait()
    if code:
        raise _failed(plugin, f"failed with exit code {code}{_quoted(plugin, errors)}.")
    return bytes(printed)


async def _read(stream: asyncio.StreamReader | None, into: bytearray) -> None:
    while stream and (piece := await stream.read(_KEPT_BYTES)):
        into += piece
        del into[:-_KEPT_BYTES]


def _quoted(plugin: Exec, errors: _ErrorPipe) -> str:
    """Return the end of its standard error, without the secrets that the kubeconfig gave it."""
    words = [part for argument in plugin.args or () for part in argument.split("=", 1)]
    named = [(a, b) for a, b in pairwise(words) if a.startswith("-")]
    named += [(one.name, one.value) for one in plugin.env or ()]
    secrets = [value for name, value in named if any(s in name.lower() for s in _SECRET_NAMES)]
    text = without_passwords(without_secrets(errors.text(), secrets))
    text = one_line(" ".join(text.split())[-_QUOTED_CHARACTERS:]).rstrip(".")
    return f": {text}" if text else ""


def _credential(printed: bytes) -> IssuedCredential:
    document: Any = parse_document(printed.decode(), "the credential")  # kubectl takes YAML too
    status = document["status"]
    names = ("token", "clientCertificateData", "clientKeyData")
    token, certificate, key = (str(status.get(name) or "") for name in names)
    if not token and not (certificate and key):
        raise ValueError
    ends = status.get("expirationTimestamp")
    # Without an expiry it is used until the API server rejects it.
    until = datetime.fromisoformat(ends).timestamp() - time.time() if ends else float("inf")
    return IssuedCredential(token, certificate, key, max(until - 30.0, 10.0))


def _failed(plugin: Exec, what: str) -> KubernetesError:
    detail = f"the kubeconfig's exec plugin {plugin.command} {what}"
    return KubernetesError(Failure.UNAUTHENTICATED, detail)
