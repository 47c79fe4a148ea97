"""Describes how a run has reached etcd, so that the commands of its runbooks can do the same."""

import os
import shlex
from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from etcdscope.agent.sources.pages import UrlTemplates, page_url
from etcdscope.clients.etcd.settings import Access, Security
from etcdscope.core.runbooks.connection import ClientIdentity, UsedConnection
from etcdscope.model.text.addresses import without_userinfo
from etcdscope.model.text.printable import shell_word

if TYPE_CHECKING:
    from etcdscope.agent.wiring.access import EtcdRoute
    from etcdscope.agent.wiring.settings import Settings
    from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings


def connection_of(
    route: "EtcdRoute", settings: "Settings", environ: Mapping[str, str]
) -> UsedConnection:
    kubernetes = settings.kubernetes
    has_context = kubernetes and not kubernetes.in_cluster
    context = route.kubernetes.client.context if route.kubernetes and has_context else ""
    kubectl = _kubectl_flags(kubernetes, context, environ)
    access, is_private = settings.access, _has_private_files(environ)
    given = Security(user=access.security.user) if is_private else access.security
    discovery = {
        "--discovery-srv": access.discovery_srv,
        "--discovery-srv-name": access.discovery_srv_name,
    }
    return UsedConnection(
        credentials=credentials_of(route.access.security, environ),
        endpoints=shell_word(",".join(route.access.endpoints)),
        given=credentials_of(given, environ),
        discovery=_words(discovery),
        options=(*(() if is_private else _config_flags(settings)), *_page_flags(access)),
        page_url=partial(_page_url, access) if access.http_urls or access.metrics_urls else None,
        # Without its endpoints, a command for the etcd of Events would find the main one.
        discovered=bool(route.found or route.local) and not settings.override,
        through_pods=route.through is not None,
        program=kubernetes.program if kubernetes else "etcdscope",
        kubernetes=(kubectl or kubernetes.flags) if kubernetes else (),
        kubectl=kubectl,
        namespace=kubernetes.namespace if kubernetes else "",
        backup_directory=_backup_directory(settings, environ),
        runs_in=settings.runs_in,
    )


def _config_flags(settings: "Settings") -> tuple[str, ...]:
    """The file may have a password or a token, which no command prints. A pipe is read once."""
    if not (settings.config and settings.config.is_file()) or settings.override:
        return ()
    return _words({"--config": _absolute(settings.config), "--cluster": settings.name})


def _page_flags(access: Access) -> Iterator[str]:
    for flag, urls in (("--http-url", access.http_urls), ("--metrics-url", access.metrics_urls)):
        for member, url in urls:
            yield from (flag, f"{member}={without_userinfo(url)}".removeprefix("="))


def _page_url(access: Access, endpoint: str, path: str) -> str:
    urls = UrlTemplates(access.http_urls, {})
    if path == "/metrics":
        urls = UrlTemplates(access.metrics_urls, urls)
    return shlex.quote(without_userinfo(page_url(endpoint, path, urls)))


def _words(flags: Mapping[str, str]) -> tuple[str, ...]:
    """Return the flags that have a value, as the words of a command."""
    return tuple(word for flag, value in flags.items() if value for word in (flag, value))


def _backup_directory(settings: "Settings", environ: Mapping[str, str]) -> str:
    first = next((path for path in settings.backups if path.is_dir()), None)
    return "" if _has_private_files(environ) else _absolute(first)


def credentials_of(security: Security, environ: Mapping[str, str]) -> ClientIdentity:
    """A pod's volumes, and the credentials that systemd gives a service, are not the reader's."""
    password_file = security.password_file
    return ClientIdentity(
        cacert=_absolute(security.cacert),
        cert=_absolute(security.cert),
        key=_absolute(security.key),
        insecure_skip_tls_verify=security.insecure_skip_tls_verify,
        user=security.user,
        # A pipe can be read only once.
        password_file=_absolute(password_file) if password_file and password_file.is_file() else "",
        private=_has_private_files(environ),
    )


def _has_private_files(environ: Mapping[str, str]) -> bool:
    return bool(environ.get("KUBERNETES_SERVICE_HOST") or environ.get("CREDENTIALS_DIRECTORY"))


def _kubectl_flags(
    kubernetes: "KubernetesSettings | None", used_context: str, environ: Mapping[str, str]
) -> tuple[str, ...]:
    """Name the file of $KUBECONFIG and the current context too: the reader's may be others."""
    exported = environ.get("KUBECONFIG", "")
    file = kubernetes.kubeconfig if kubernetes else None
    if file is None and exported and os.pathsep not in exported:
        file = Path(exported).expanduser()
    is_private = _has_private_files(environ)
    given_context = kubernetes.context if kubernetes else ""
    named = {
        "--kubeconfig": "" if is_private else _absolute(file),
        "--context": given_context or ("" if is_private else used_context),
    }
    return (*_words(named), *(kubernetes.impersonation.flags if kubernetes else ()))


def _absolute(path: Path | None) -> str:
    return str(path.absolute()) if path else ""
