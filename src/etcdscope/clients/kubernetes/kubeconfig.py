"""The API's address and credentials, from a kubeconfig or a pod's service account."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import quote

import msgspec
from msgspec import Struct

from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.kubernetes.kubeconfig_files import (
    embedded_pem,
    load_kubeconfig,
    pem_blocks,
    unhidden,
    without_nulls,
)
from etcdscope.clients.net.sessions import PROXY_SCHEMES
from etcdscope.inputs.errors import reason_of
from etcdscope.inputs.text import read_text
from etcdscope.inputs.urls import base_url
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import host_port, split_url
from etcdscope.model.text.redact import masked_url

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
DEFAULT = "~/.kube/config"
T = TypeVar("T")
_EXEC_EXTENSION = "client.authentication.k8s.io/exec"


class _Cluster(Struct, frozen=True, rename="kebab"):
    server: str = ""
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    insecure_skip_tls_verify: bool = False
    tls_server_name: str = ""
    proxy_url: str = ""
    extensions: list[dict[str, Any]] = []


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
    interactive_mode: str = "IfAvailable"
    provide_cluster_info: bool = False


class _AuthProvider(Struct, frozen=True):
    name: str = ""
    config: dict[str, Any] = {}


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
    auth_provider: _AuthProvider = _AuthProvider()
    as_user: str = msgspec.field(name="as", default="")
    as_uid: str = ""
    as_groups: list[str] = []
    as_user_extra: dict[str, list[str]] = {}


class _Context(Struct, frozen=True):
    cluster: str = ""
    user: str = ""


@dataclass(frozen=True, kw_only=True)
class Credentials:
    """Address and credentials of one API. ``…_pem``: PEM text. Files are reloaded on changes.

    ``impersonation``: headers of every request. ``exec_config``: the cluster's settings for the
    plugin. ``oidc_user``: the file and user where kubectl keeps the ID token up to date.
    ``request_seconds``: how long the server may take to answer. ``kubectl_flags``: those with which
    kubectl reaches the same cluster as the same user. ``interactive``: whether the plugin may use
    the terminal.
    """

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
    proxy: str = field(default="", repr=False)
    context: str = ""
    impersonation: tuple[tuple[str, str], ...] = ()
    exec_config: object = field(default=None, repr=False)
    oidc_user: tuple[Path, str] | None = None
    request_seconds: float | None = None
    kubectl_flags: tuple[str, ...] = ()
    is_service_account: bool = False
    interactive: bool = True

    def authority(self) -> str:
        """Return the certificates that sign those of the API servers. Errors: SettingsError."""
        return self.ca_pem or read_pem(self.ca_file)


def read_pem(path: Path | None) -> str:
    """Return the PEM blocks of a file, if one is named. Errors: SettingsError."""
    if path is None:
        return ""
    try:
        if pem := pem_blocks(read_text(path)):
            return pem
        why = "not an unencrypted PEM file"
    except OSError as error:
        why = reason_of(error)
    raise SettingsError(f"The kubeconfig's certificate or key {path}: {why}.")


class Impersonation(Struct, frozen=True):
    """kubectl's flags to act as another user. Each overrides the kubeconfig's key."""

    user: str = ""
    groups: tuple[str, ...] = ()
    uid: str = ""

    @property
    def flags(self) -> tuple[str, ...]:
        groups = (("--as-group", group) for group in self.groups)
        named = (("--as", self.user), *groups, ("--as-uid", self.uid))
        return tuple(f"{flag}={value}" for flag, value in named if value)


_NOBODY = Impersonation()


@dataclass(frozen=True, kw_only=True)
class KubernetesSettings:
    """Which Kubernetes to use. By default the pod's own, else $KUBECONFIG, else ~/.kube/config.

    ``namespace``: of etcd's pods, if that is not where their distribution runs them.
    ``debug_image``: of pods that may be created to ask etcd; empty: none may.
    ``program``: what the user typed to run etcdscope, for the commands that it prints.
    ``kubelet_insecure_tls``: whether an unverified kubelet gets the token for kubelets.
    ``interactive``: whether an exec plugin may use the terminal, and wait there for a login.
    ``each_apiserver``: whether the API servers must be listed, even if etcd's endpoints are given.
    """

    kubeconfig: Path | None = None
    context: str = ""
    in_cluster: bool = False
    namespace: str = ""
    debug_image: str = ""
    program: str = "etcdscope"
    impersonation: Impersonation = _NOBODY
    request_seconds: float | None = None
    kubelet_insecure_tls: bool = True
    interactive: bool = True
    each_apiserver: bool = False

    @property
    def kubectl_flags(self) -> tuple[str, ...]:
        """Return the flags that make kubectl use this cluster and user."""
        named = {"--kubeconfig": self.kubeconfig, "--context": self.context}
        words = (word for flag, value in named.items() if value for word in (flag, str(value)))
        return (*words, *self.impersonation.flags)

    @property
    def flags(self) -> tuple[str, ...]:
        """Return the flags that select this cluster and user again, without the namespace."""
        return self.kubectl_flags or (
            () if self.program.startswith("kubectl") else ("--kubernetes",)
        )


def credentials(
    settings: KubernetesSettings,
    environ: Mapping[str, str] = os.environ,
    account: Path = SERVICE_ACCOUNT,
) -> Credentials:
    """Return the credentials of the API that the settings name. Errors: SettingsError."""
    return replace(
        _chosen_credentials(settings, environ, account),
        request_seconds=settings.request_seconds,
        kubectl_flags=settings.kubectl_flags,
        interactive=settings.interactive,
    )


def _chosen_credentials(
    settings: KubernetesSettings, environ: Mapping[str, str], account: Path
) -> Credentials:
    named = settings.kubeconfig is not None or bool(settings.context)
    in_pod = bool(environ.get("KUBERNETES_SERVICE_HOST")) and (account / "token").exists()
    if settings.in_cluster or (in_pod and not named):
        headers = _impersonation(_overridden(_User(), settings.impersonation), "--in-cluster")
        return replace(of_service_account(environ, account), impersonation=headers)
    found = _existing_paths(settings.kubeconfig, environ)
    return of_files(found, settings.context, settings.impersonation)


def context_names(kubeconfig: Path | None, environ: Mapping[str, str] = os.environ) -> list[str]:
    """Return the contexts of that file, or of the default ones. Errors: SettingsError."""
    paths = _existing_paths(kubeconfig, environ)
    files = {path: load_kubeconfig(path) for path in paths}
    if names := sorted(filter(None, _entries(files, "contexts", "context", _Context))):
        return names
    raise SettingsError(f"--kubeconfig {paths[0]} has no context; see kubectl config view.")


def _existing_paths(kubeconfig: Path | None, environ: Mapping[str, str]) -> list[Path]:
    paths = [kubeconfig] if kubeconfig else _default_paths(environ)
    found = [path for path in paths if path.exists()]
    if not found:
        raise SettingsError(
            f"--kubeconfig {paths[0]}: no such file; name a kubeconfig, or use --in-cluster in a"
            " pod."
        )
    return found


def flags_of_kubectl(environ: Mapping[str, str] = os.environ) -> list[str]:
    """Return the flags that select what kubectl would: in a pod it prefers a kubeconfig."""
    for path in filter(Path.is_file, _default_paths(environ)):
        try:
            if context := load_kubeconfig(path).get("current-context"):
                return [f"--context={context}"]
        except SettingsError:
            return [f"--kubeconfig={path}"]  # the command reports what is wrong with it
    return []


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
        is_service_account=True,
    )


def of_files(
    paths: list[Path], context: str = "", impersonation: Impersonation = _NOBODY
) -> Credentials:
    """Return the credentials of a context. If files repeat a name, the first one counts."""
    files = {path: load_kubeconfig(path) for path in paths}
    contexts = _entries(files, "contexts", "context", _Context)
    current = context or next(
        (str(c) for f in files.values() if (c := f.get("current-context"))), ""
    )
    where = f"--kubeconfig {paths[0]}"
    if not any(files.values()):
        raise SettingsError(f"{where} is empty, not a kubeconfig; see kubectl config view.")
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
    provider = "" if user.token or user.exec else user.auth_provider.name
    if provider not in ("", "oidc"):
        raise SettingsError(
            f"{where}: user {chosen.user} has the auth-provider {provider}, which kubectl no longer"
            " supports; use an exec plugin or a token."
        )
    extensions = {str(one.get("name")): one.get("extension") for one in cluster.extensions}
    server = _url(cluster.server, "server", ("https", "http"), where)
    authority = "" if server.startswith("http:") else cluster.certificate_authority_data
    return replace(
        _of_user(_overridden(user, impersonation), user_home, where),
        server=server,
        ca_file=_beside(home, cluster.certificate_authority),
        ca_pem=embedded_pem(authority, "certificate-authority-data", where),
        insecure=cluster.insecure_skip_tls_verify,
        server_name=cluster.tls_server_name,
        proxy=cluster.proxy_url and _url(cluster.proxy_url, "proxy-url", PROXY_SCHEMES, where),
        exec_config=extensions.get(_EXEC_EXTENSION),
        oidc_user=(user_home, chosen.user) if provider else None,
        context=current,
    )


def _url(value: str, name: str, schemes: tuple[str, ...], where: str) -> str:
    url = base_url(value)
    parts = split_url(url)
    if parts.scheme not in schemes or not parts.hostname:
        forms = " or ".join(f"{scheme}://" for scheme in schemes)
        raise SettingsError(
            f"{where}: {name} {masked_url(url)} is not a URL that starts with {forms}."
        )
    return parts.geturl()


def oidc_token(path: Path, name: str) -> str:
    """Return the ID token that kubectl has stored for a user. Errors: SettingsError."""
    users = _entries({path: load_kubeconfig(path)}, "users", "user", _User)
    _, user = users.get(name, (path, _User()))
    if token := str(user.auth_provider.config.get("id-token", "")).strip():
        return token
    raise SettingsError(f"--kubeconfig {path}: user {name} has no id-token; log in with kubectl.")


def _overridden(user: _User, flags: Impersonation) -> _User:
    if flags.flags and not (flags.user or user.as_user):
        raise SettingsError("--as-group and --as-uid need a user in --as.")
    return replace(
        user,
        as_user=flags.user or user.as_user,
        as_groups=[*flags.groups] or user.as_groups,
        as_uid=flags.uid or user.as_uid,
    )


def _impersonation(user: _User, where: str) -> tuple[tuple[str, str], ...]:
    headers = [("Impersonate-User", user.as_user), ("Impersonate-Uid", user.as_uid)]
    headers += [("Impersonate-Group", group) for group in user.as_groups]
    for key, values in user.as_user_extra.items():
        headers += [(f"Impersonate-Extra-{quote(key, safe='')}", value) for value in values]
    given = tuple((name, value.strip()) for name, value in headers if value)
    if given and not user.as_user:
        raise SettingsError(f"{where}: as-uid, as-groups and as-user-extra need a user in as.")
    return given


def _of_user(user: _User, home: Path, where: str) -> Credentials:
    return Credentials(
        server="",
        cert_file=_beside(home, user.client_certificate),
        key_file=_beside(home, user.client_key),
        cert_pem=embedded_pem(user.client_certificate_data, "client-certificate-data", where),
        key_pem=embedded_pem(user.client_key_data, "client-key-data", where),
        token=unhidden(user.token, "token", where).strip(),
        impersonation=_impersonation(user, where),
        token_file=_beside(home, user.token_file),
        username=user.username,
        password=unhidden(user.password, "password", where),
        exec=_located(user.exec, home) if user.exec and not _has_credential(user) else None,
    )


def _has_credential(user: _User) -> bool:
    """Beside any of these, kubectl does not run an exec plugin."""
    has_certificate = user.client_certificate or user.client_certificate_data
    has_key = user.client_key or user.client_key_data
    return bool(user.token or user.token_file or user.username or (has_certificate and has_key))


def _located(plugin: Exec, home: Path) -> Exec:
    """Resolve a command relative to the kubeconfig's folder; a bare name is searched in PATH."""
    if os.sep not in plugin.command:
        return plugin
    # Absolute, since pathlib would make a bare name of ./login.
    return replace(plugin, command=str(home.absolute().parent / plugin.command))


def _entries(
    files: Mapping[Path, dict[str, Any]], many: str, one: str, kind: type[T]
) -> dict[str, tuple[Path, T]]:
    """Return the entries of one kind by name, each with its file."""
    found: dict[str, tuple[Path, T]] = {}
    for path, filed in files.items():
        try:
            for row in filed.get(many) or []:
                entry = msgspec.convert(without_nulls(row.get(one) or {}), kind)
                found.setdefault(str(row["name"]), (path, entry))
        except (msgspec.ValidationError, TypeError, KeyError, AttributeError) as error:
            why = f" ({error})" if isinstance(error, msgspec.ValidationError) else ""
            raise SettingsError(
                f"--kubeconfig {path}: invalid {many}{why}; see kubectl config view."
            ) from None
    return found


def _beside(home: Path, path: str) -> Path | None:
    """Resolve a path relative to the kubeconfig's folder."""
    return home.parent / path if path else None
