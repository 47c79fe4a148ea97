"""The API's address and credentials, from a kubeconfig or a pod's service account."""

import base64
import binascii
import json
import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar

import msgspec
from msgspec import Struct

from etcdscope.etcd.errors import SettingsError
from etcdscope.model.addresses import host_port
from etcdscope.model.records import replace

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
DEFAULT = "~/.kube/config"
T = TypeVar("T")


class _Cluster(Struct, frozen=True, rename="kebab"):
    server: str = ""
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    insecure_skip_tls_verify: bool = False
    tls_server_name: str = ""
    proxy_url: str = ""


class Variable(Struct, frozen=True):
    name: str
    value: str = ""


class Exec(Struct, frozen=True, rename="camel"):
    """A program that prints a credential (client.authentication.k8s.io)."""

    command: str
    api_version: str = ""
    args: list[str] | None = None
    env: list[Variable] | None = None
    install_hint: str | None = None


class _User(Struct, frozen=True, rename="kebab"):
    token: str = ""
    token_file: str = msgspec.field(name="tokenFile", default="")
    username: str = ""
    password: str = ""
    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    exec: Exec | None = None
    auth_provider: dict[str, Any] | None = None


class _Context(Struct, frozen=True):
    cluster: str = ""
    user: str = ""


@dataclass(frozen=True, kw_only=True)
class Credentials:
    """Address and credentials of one API. ``…_pem``: PEM text. Files are reloaded on changes."""

    server: str
    ca_file: Path | None = None
    ca_pem: str = ""
    cert_file: Path | None = None
    key_file: Path | None = None
    cert_pem: str = field(default="", repr=False)
    key_pem: str = field(default="", repr=False)
    token: str = field(default="", repr=False)
    token_file: Path | None = None
    username: str = ""
    password: str = field(default="", repr=False)
    exec: Exec | None = field(default=None, repr=False)
    insecure: bool = False
    server_name: str = ""
    proxy: str = ""
    context: str = ""


@dataclass(frozen=True, kw_only=True)
class KubernetesSettings:
    """Which Kubernetes to use. By default the pod's own, else $KUBECONFIG, else ~/.kube/config.

    ``namespace``: of etcd's pods, if that is not where their distribution runs them.
    ``debug_image``: of pods that may be created to ask etcd; empty: none may.
    """

    kubeconfig: Path | None = None
    context: str = ""
    in_cluster: bool = False
    namespace: str = ""
    debug_image: str = ""


def credentials(
    settings: KubernetesSettings,
    environ: Mapping[str, str] = os.environ,
    account: Path = SERVICE_ACCOUNT,
) -> Credentials:
    """Return the credentials of the API that the settings name. Errors: SettingsError."""
    named = settings.kubeconfig is not None or bool(settings.context)
    in_pod = bool(environ.get("KUBERNETES_SERVICE_HOST")) and (account / "token").exists()
    if settings.in_cluster or (in_pod and not named):
        return of_service_account(environ, account)
    paths = [settings.kubeconfig] if settings.kubeconfig else _default_paths(environ)
    found = [path for path in paths if path.is_file()]
    if not found:
        raise SettingsError(
            f"--kubeconfig {paths[0]}: no such file; name a kubeconfig, or use --in-cluster in a"
            " pod."
        )
    return of_files(found, settings.context)


def _default_paths(environ: Mapping[str, str]) -> list[Path]:
    paths = (environ.get("KUBECONFIG") or DEFAULT).split(os.pathsep)
    return [Path(path).expanduser() for path in paths if path] or [Path(DEFAULT)]


def of_service_account(
    environ: Mapping[str, str] = os.environ, account: Path = SERVICE_ACCOUNT
) -> Credentials:
    """Return a pod's credentials; Kubernetes replaces the token file about once an hour."""
    host, port = environ.get("KUBERNETES_SERVICE_HOST", ""), environ.get("KUBERNETES_SERVICE_PORT")
    if not host or not (account / "token").exists():
        raise SettingsError(
            "--in-cluster: not in a pod with a service account; use --kubeconfig FILE instead."
        )
    ca = account / "ca.crt"
    return Credentials(
        server=f"https://{host_port(host, port or 443)}",
        ca_file=ca if ca.exists() else None,
        token_file=account / "token",
        context="in-cluster",
    )


def of_files(paths: list[Path], context: str = "") -> Credentials:
    """Return the credentials of a context. If files repeat a name, the first one counts."""
    files = {path: _load(path) for path in paths}
    contexts = _entries(files, "contexts", "context", _Context)
    current = context or next(
        (str(c) for f in files.values() if (c := f.get("current-context"))), ""
    )
    where = f"--kubeconfig {paths[0]}"
    if current not in contexts:
        have = ", ".join(sorted(contexts)) or "none"
        what = f"context {current}" if current else "current context"
        raise SettingsError(f"{where} has no {what}; use --context NAME with one of: {have}.")
    _, chosen = contexts[current]
    home, cluster = _entries(files, "clusters", "cluster", _Cluster).get(
        chosen.cluster, (paths[0], _Cluster())
    )
    if not cluster.server:
        raise SettingsError(f"{where}: context {current} has no cluster with a server.")
    users = _entries(files, "users", "user", _User)
    user_home, user = users.get(chosen.user, (home, _User()))
    if user.auth_provider is not None and not (user.token or user.exec):
        raise SettingsError(
            f"{where}: user {chosen.user} has an auth-provider, which Kubernetes removed in 1.26;"
            " use an exec plugin or a token."
        )
    return replace(
        _of_user(user, user_home, where),
        server=cluster.server.rstrip("/"),
        ca_file=_beside(home, cluster.certificate_authority),
        ca_pem=_pem(cluster.certificate_authority_data, where),
        insecure=cluster.insecure_skip_tls_verify,
        server_name=cluster.tls_server_name,
        proxy=cluster.proxy_url,
        context=current,
    )


def _of_user(user: _User, home: Path, where: str) -> Credentials:
    return Credentials(
        server="",
        cert_file=_beside(home, user.client_certificate),
        key_file=_beside(home, user.client_key),
        cert_pem=_pem(user.client_certificate_data, where),
        key_pem=_pem(user.client_key_data, where),
        token=user.token,
        token_file=_beside(home, user.token_file),
        username=user.username,
        password=user.password,
        exec=_located(user.exec, home) if user.exec else None,
    )


def _located(plugin: Exec, home: Path) -> Exec:
    """Resolve a command relative to the kubeconfig's folder; a bare name is searched in PATH."""
    if os.sep not in plugin.command:
        return plugin
    # Absolute, since pathlib would make a bare name of ./login.
    return replace(plugin, command=str(home.absolute().parent / plugin.command))


def _load(path: Path) -> dict[str, Any]:
    try:
        text = path.read_text()
    except (OSError, UnicodeDecodeError) as error:
        why = (getattr(error, "strerror", None) or "not a text file").lower()
        raise SettingsError(f"--kubeconfig {path}: {why}; name a kubeconfig.") from None
    loaded = _parsed(path, text)
    if not isinstance(loaded, dict):
        raise SettingsError(f"--kubeconfig {path} is not a kubeconfig; see kubectl config view.")
    return loaded


def _parsed(path: Path, text: str) -> object:
    if text.lstrip().startswith("{"):
        try:
            return json.loads(text)
        except (ValueError, RecursionError):
            raise SettingsError(f"--kubeconfig {path} is neither JSON nor YAML.") from None
    import yaml  # noqa: PLC0415 - a pod needs none

    try:
        return yaml.safe_load(text)
    # PyYAML lets out what a wrong date, number or nesting raises.
    except (yaml.YAMLError, ValueError, AttributeError, RecursionError):
        raise SettingsError(f"--kubeconfig {path} is not valid YAML.") from None


def _entries(
    files: Mapping[Path, dict[str, Any]], many: str, one: str, kind: type[T]
) -> dict[str, tuple[Path, T]]:
    """Return the entries of one kind by name, each with its file."""
    found: dict[str, tuple[Path, T]] = {}
    for path, filed in files.items():
        try:
            for row in filed.get(many) or []:
                entry = msgspec.convert(row.get(one) or {}, kind)
                found.setdefault(str(row["name"]), (path, entry))
        except (msgspec.ValidationError, TypeError, KeyError, AttributeError):
            raise SettingsError(
                f"--kubeconfig {path}: invalid {many}; see kubectl config view."
            ) from None
    return found


def _beside(home: Path, path: str) -> Path | None:
    """Resolve a path relative to the kubeconfig's folder."""
    return home.parent / path if path else None


def _pem(data: str, where: str) -> str:
    if not data:
        return ""
    try:
        return base64.b64decode(data, validate=True).decode("ascii")
    except (binascii.Error, UnicodeDecodeError, ValueError):
        raise SettingsError(f"{where}: a …-data field is not a PEM file in base64.") from None
