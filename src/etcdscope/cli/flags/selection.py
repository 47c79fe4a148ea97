"""The flags with which `undelete` and `registry changes` select keys."""

import os
from dataclasses import dataclass
from typing import Annotated

from cyclopts import Group, Parameter

from etcdscope.cli.flags.access import CLUSTER, KUBERNETES, Cluster
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.changes.selection import KeySelection


@Parameter(name="*", group=Group("Selection", sort_key=5), negative=())
@dataclass(frozen=True, kw_only=True)
class SelectionFlags:
    prefix: Annotated[
        list[str] | None, Parameter(help="Keys with this prefix; '' selects all. Repeatable.")
    ] = None
    namespaces: Annotated[
        list[str] | None,
        Parameter(
            name=("--namespace", "-n"),
            help="A Kubernetes namespace and its objects. Repeatable.",
        ),
    ] = None
    resource: Annotated[
        list[str] | None,
        Parameter(
            help="Objects of this resource, e.g. secrets or widgets.example.com. Repeatable."
        ),
    ] = None
    name: Annotated[
        list[str] | None,
        Parameter(help="Objects with this name. Repeatable."),
    ] = None

    def selection(self) -> KeySelection:
        return KeySelection(
            prefixes=tuple(map(os.fsencode, self.prefix or ())),
            namespaces=_words(self.namespaces, "--namespace"),
            resources=_words(self.resource, "--resource"),
            names=_words(self.name, "--name"),
        )


@Parameter(name="*", group=CLUSTER, negative=())
@dataclass(frozen=True, kw_only=True)
class TargetCluster(Cluster):
    """The usual flags, except that --namespace selects objects here, as it does in kubectl."""

    namespace: Annotated[
        str | None,
        Parameter(
            name="--etcd-namespace",
            group=KUBERNETES,
            help="Namespace of etcd's pods, which other commands take as --namespace.",
        ),
    ] = None


def _words(values: list[str] | None, flag: str) -> frozenset[str]:
    words = frozenset(word.strip() for value in values or () for word in value.split(","))
    if "" in words:  # an unset variable in a script must not widen the selection
        raise SettingsError(f"{flag} has an empty value.")
    return words
