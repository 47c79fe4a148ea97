"""Which clusters `check`, `audit` and `upgrade` examine if they are given several."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from etcdscope.cli.configuration.file import Configuration
from etcdscope.cli.configuration.settings import (
    flag_of,
    refuse_flags_of_one_cluster,
    settings_in_fleet,
)
from etcdscope.cli.flags.access import Cluster
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from etcdscope.agent.wiring.settings import Settings

# Every other flag has an address, a credential or a file of one cluster.
_FOR_ALL_CONTEXTS: Final = frozenset({
    "kubernetes", "kubeconfig", "namespace", "as_user", "as_group", "as_uid", "request_timeout",
    "command_timeout", "dial_timeout", "runs_in",
})  # fmt: skip


@dataclass(frozen=True)
class NamedClusters:
    """The clusters of a configuration file, or the contexts of a kubeconfig."""

    clusters: Mapping[str, Cluster]
    file: Configuration

    def settings(self, name: str) -> "Settings":
        """Read the files that the cluster needs, which may block. Errors: SettingsError."""
        settings = settings_in_fleet(name, self.clusters[name], self.file)
        if settings.kubernetes:
            from etcdscope.clients.kubernetes.kubeconfig import credentials

            credentials(settings.kubernetes).authority()
            # A plugin that waits at the terminal would keep those of all other clusters waiting.
            kubernetes = replace(settings.kubernetes, interactive=False)
            settings = replace(settings, kubernetes=kubernetes)
        return replace(settings, in_fleet=True)


def fleet_of(
    flags: Cluster, file: Configuration, *, all_contexts: bool, for_one: Mapping[str, object]
) -> NamedClusters | None:
    """Return None if the user means a single cluster. Errors: SettingsError.

    ``for_one``: the values of the command's own flags that need a single cluster.
    """
    given = [flag for flag, value in for_one.items() if value]
    if all_contexts:
        given += [flag_of(name) for name in flags.given if name not in _FOR_ALL_CONTEXTS]
        if given:
            raise SettingsError(
                f"{given[0]} cannot be combined with --all-contexts; leave out one of them."
            )
        return _contexts(flags, file)
    if flags.cluster or not (len(file.clusters) > 1 or file.sources):
        return None
    if given:
        raise SettingsError(
            f"{given[0]} applies to one cluster, but the file has several: add --cluster NAME."
        )
    refuse_flags_of_one_cluster(flags)
    return NamedClusters(file.chosen(None), file)


def _contexts(flags: Cluster, file: Configuration) -> NamedClusters:
    from etcdscope.clients.kubernetes.kubeconfig import context_names

    names = context_names(flags.kubeconfig.expanduser() if flags.kubeconfig else None)
    return NamedClusters({name: replace(flags, context=name) for name in names}, file)
