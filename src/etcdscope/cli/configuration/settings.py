"""Flags, ``--config`` and environment variables → the app's settings."""

import os
import sys
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from etcdscope import cli
from etcdscope.cli.configuration.clusters import has_address
from etcdscope.cli.configuration.file import Configuration, read
from etcdscope.cli.configuration.thresholds import default_thresholds
from etcdscope.cli.flags.access import Cluster
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.recurring import recurring_time
from etcdscope.inputs.urls import base_url, without_invisible
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.redact import masked_url

if TYPE_CHECKING:
    from etcdscope.agent.sources.logs.opened import LogSettings
    from etcdscope.agent.wiring.settings import PrometheusSettings, Settings
    from etcdscope.clients.etcd.settings import Access
    from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings
    from etcdscope.model.finding import Limits

Notices = tuple[str, ...]
_ADDRESS_VARIABLES = ("ETCDCTL_ENDPOINTS", "ETCDCTL_DISCOVERY_SRV")


def settings_of(
    flags: Cluster,
    *,
    file: Configuration | None = None,
    data_dir: Path | None = None,
    record: Path | None = None,
    fleet: bool = False,
) -> "tuple[Settings, Notices]":
    """Return the settings and what the user should know about them.

    ``file``: what --config has, if it was read. ``fleet``: all its clusters may be monitored.
    """
    file = file or read(flags.config)
    clusters = file.chosen(flags.cluster) if flags.config else {}
    notices: Notices = ()
    discovers = bool(file.sources) and not flags.cluster
    if fleet and (len(clusters) > 1 or discovers):
        refuse_flags_of_one_cluster(flags, record)
        first, *others = (_filed(name, one, file) for name, one in clusters.items())
        errors = (f"{one.name}: {one.error}" for one in (first, *others) if one.error)
        notices = (*file.discovery.problems, *errors)
        settings = replace(first, also=tuple(others), discovers=discovers, problems=notices)
    else:
        name, one = only(flags, file)
        settings, notices = _settings(name, one, file, os.environ)
    return replace(settings, data_dir=data_dir, record=record), notices


def only(flags: Cluster, file: Configuration) -> tuple[str, Cluster]:
    """Return the one cluster that the user means, with its name in the file."""
    if flags.cluster and not flags.config:
        raise SettingsError(
            "--cluster selects from a configuration file; give --config FILE as well."
        )
    clusters = file.chosen(flags.cluster)
    # Which cluster a command changes must not depend on which files happen to be readable.
    if len(clusters) > 1 or (file.sources and not flags.cluster):
        raise SettingsError(
            f"The file has {file.names}, but this command needs a single cluster: give --cluster"
            " NAME."
        )
    name, filed = next(iter(clusters.items()), ("", file.table_of("default").cluster()))
    return name, flags.over(filed)


def access_of(one: Cluster, environ: Mapping[str, str] = os.environ) -> "tuple[Access, Notices]":
    """Return how to connect to a cluster; prompt for a missing password on a terminal."""
    from etcdscope.clients.etcd.settings import access_from, repeats_exported_user

    said = one.etcdctl()
    user = said.get("user") or environ.get("ETCDCTL_USER", "")
    known = ":" in user or bool(said.get("password") or environ.get("ETCDCTL_PASSWORD"))
    known = known or repeats_exported_user(said, environ)
    if user and not known and environ and sys.stdin.isatty():  # of several clusters none asks
        said["password"] = _prompt_for_password(user)
    access, notices = access_from(said, environ)
    access = replace(
        access,
        security=replace(access.security, password_file=one.used_password_file),
        http_urls=tuple(_page_url("--http-url", word) for word in one.http_url or ()),
        metrics_urls=tuple(_page_url("--metrics-url", word) for word in one.metrics_url or ()),
        scrape_interval=_scrape_interval(one.scrape_interval) if one.scrape_interval else None,
    )
    return access, notices


@cache  # a reload of the configuration must not prompt again
def _prompt_for_password(user: str) -> str:
    from getpass import getpass

    try:
        return getpass("Password: ")
    except EOFError:
        raise SettingsError(f"--user {user} needs a password; set ETCDCTL_PASSWORD.") from None


def _page_url(flag: str, word: str) -> tuple[str, str]:
    """Return the host or host:port that a URL is for, "" for all members, and the URL."""
    member, equals, url = map(without_invisible, word.partition("="))
    if not equals or "{host}" in member:
        member, url = "", without_invisible(word)
    parts = split_url(url.replace("{host}", "host"))
    if (
        parts.scheme not in ("http", "https")
        or not parts.hostname
        or not (member or "{host}" in url)
    ):
        raise SettingsError(
            f"{flag} {masked_url(word)}: write http://{{host}}:PORT for all members, or"
            " HOST[:PORT]=URL for the member at that endpoint."
        )
    return member.rpartition("://")[2].rstrip("/").lower(), url


def _scrape_interval(text: str) -> float:
    seconds = parse_duration(text, "--scrape-interval")
    if not 1 <= seconds <= 60:  # detectors keep two minutes, and need two scrapes
        raise SettingsError(f"--scrape-interval {text} must be between 1s and 1m.")
    return seconds


def limits_of(file: Configuration, cluster: str = "") -> "Mapping[str, Limits]":
    """Return the thresholds that a file overrides, each with the others of its detector."""
    from etcdscope.model.finding import Limits

    return {
        cause: Limits({**default_thresholds()[cause], **values})
        for cause, values in file.table_of(cluster).limits.items()
    }


def refuse_flags_of_one_cluster(flags: Cluster, record: Path | None = None) -> None:
    said = [flag_of(name) for name in flags.given if name != "config"]
    said += ["--record"] * bool(record)
    if said:
        raise SettingsError(
            f"{said[0]} applies to one cluster, but the file has several: add --cluster NAME, or"
            " set it in the file."
        )


def flag_of(field: str) -> str:
    """Return the flag that sets a field of ``Cluster``."""
    return "--" + {"logs": "log", "backups": "backup"}.get(field, field).replace("_", "-")


def configured(file: Configuration) -> "tuple[Settings, ...]":
    """Return the settings of all clusters in the file, without flags and ETCDCTL_*."""
    return tuple(_filed(name, one, file) for name, one in file.clusters.items())


def with_file(source: "PrometheusSettings", file: Configuration) -> "PrometheusSettings":
    """Add what the file sets for the clusters that a Prometheus scrapes."""
    return replace(
        source,
        limits=limits_of(file),
        cluster_limits={name: limits_of(file, name) for name in (*file.tables, *file.clusters)},
        labels=file.defaults.cluster().labels or {},
        runs_in=platform_of(file.defaults.cluster()),
        cluster_runs_in={name: platform_of(file.table_of(name).cluster()) for name in file.tables},
        availability_target=target_of(file.defaults.cluster()),
        cluster_availability_targets={
            name: target_of(file.table_of(name).cluster()) for name in file.tables
        },
    )


def settings_in_fleet(name: str, one: Cluster, file: Configuration) -> "Settings":
    """Return the settings of one of several clusters. Errors: SettingsError.

    ETCDCTL_* describes one cluster; a password in it is not for all of them.
    """
    if not has_address(one):
        raise SettingsError("give endpoints, discovery-srv, or kubernetes = true.")
    return _settings(name, one, file, {})[0]


def _filed(name: str, one: Cluster, file: Configuration) -> "Settings":
    try:
        return settings_in_fleet(name, one, file)
    except SettingsError as error:
        if name in file.discovery.clusters:
            return _unusable(name, file, str(error))
        raise SettingsError(f"--config: clusters.{name}: {error}") from None


def _unusable(name: str, file: Configuration, error: str) -> "Settings":
    """A discovered cluster may appear before its certificate, which must not stop the others."""
    from etcdscope.agent.wiring.settings import Settings
    from etcdscope.clients.etcd.settings import Access

    labels, limits = file.clusters[name].labels or {}, limits_of(file, name)
    return Settings(
        access=Access(()),
        name=name,
        labels=labels,
        limits=limits,
        acceptances=tuple(file.acceptances.values()),
        error=error,
    )


def _settings(
    name: str, one: Cluster, file: Configuration, environ: Mapping[str, str]
) -> "tuple[Settings, Notices]":
    from etcdscope.agent.wiring.settings import Settings

    variables = [name for name in _ADDRESS_VARIABLES if environ.get(name)]
    ignored: Notices = ()
    if cli.PROGRAM == cli.PLUGIN and not (one.endpoints or one.discovery_srv):
        # Neither a variable nor the default endpoint may lead away from kubectl's context.
        one = replace(one, kubernetes=True)
        environ = {name: value for name, value in environ.items() if name not in variables}
        ignored = tuple(f"{name} is ignored: {cli.PLUGIN} uses its context." for name in variables)
        variables = []
    access, notices = access_of(one, environ)
    kubernetes = _kubernetes(one)
    said = one.endpoints or one.discovery_srv or variables
    if kubernetes and not said:
        access = replace(access, endpoints=())  # Kubernetes knows them
    settings = Settings(
        access=access,
        kubernetes=kubernetes,
        runs_in=platform_of(one),
        config=file.path,
        availability_target=target_of(one),
        backups=tuple(one.backups or ()),
        protected_namespaces=_patterns(one.protected_namespace or ()),
        compare_data_at=None
        if one.compare_data_at is None
        else recurring_time(one.compare_data_at, "--compare-data-at"),
        limits=limits_of(file, name),
        acceptances=tuple(file.acceptances.values()),
        logs=_logs(one.logs or ()),
        node_exporters=dict(map(_node_exporter, one.node_exporter or ())),
        name=name,
        labels=one.labels or {},
    )
    return settings, (*ignored, *notices)


def platform_of(one: Cluster) -> str:
    """Return the platform that the user has named, if any. Errors: SettingsError."""
    if not one.runs_in:
        return ""
    from etcdscope.core.reference import not_a_place

    if reason := not_a_place(one.runs_in.lower()):
        raise SettingsError(f"--runs-in {reason}")
    return one.runs_in.lower()


def target_of(one: Cluster) -> float | None:
    """Return the availability target as a ratio. Errors: SettingsError."""
    if one.availability_target is None:
        return None
    from etcdscope.inputs.numbers import split_quantity

    found = split_quantity(str(one.availability_target))
    # A ratio such as 0.9995 must not pass for a percentage.
    if found is None or found[1] not in ("", "%") or not 1 < found[0] < 100:
        raise SettingsError(
            f"--availability-target {one.availability_target}: write a percentage above 1 and"
            " below 100, such as 99.95."
        )
    return round(found[0] / 100, 12)


def _kubernetes(one: Cluster) -> "KubernetesSettings | None":
    if not one.uses_kubernetes:
        return None
    from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings

    return KubernetesSettings(
        kubeconfig=one.kubeconfig.expanduser() if one.kubeconfig else None,
        context=one.context or "",
        in_cluster=bool(one.in_cluster),
        namespace=one.namespace or "",
        program=cli.PROGRAM,
        impersonation=one.impersonation,
        kubelet_insecure_tls=one.kubelet_insecure_tls is not False,
        request_seconds=_request_seconds(one.request_timeout or "0"),
    )


def _request_seconds(text: str) -> float | None:
    """As in kubectl, a number alone counts seconds, and zero sets no limit."""
    from etcdscope.inputs.durations import parse_duration

    with_unit = f"{text}s" if text.isdecimal() else text
    return parse_duration(with_unit, "--request-timeout", allow_zero=True) or None


def _patterns(words: Sequence[str]) -> tuple[str, ...]:
    patterns = tuple(pattern.strip() for word in words for pattern in word.split(","))
    if "" in patterns:
        raise SettingsError("--protected-namespace has an empty value.")
    return patterns


def _node_exporter(word: str) -> tuple[str, str]:
    name, _, url = map(without_invisible, word.partition("="))
    parts = split_url(url)
    if not name or parts.scheme not in ("http", "https") or not parts.hostname:
        raise SettingsError(f"--node-exporter {masked_url(word)}: write MEMBER=http://HOST:9100.")
    return base_url(name), url


def _logs(said: Sequence[str]) -> "tuple[LogSettings, ...]":
    if not said:
        return ()
    from etcdscope.agent.sources.logs.opened import parse, unique_logs

    return unique_logs([parse(text) for text in said])
