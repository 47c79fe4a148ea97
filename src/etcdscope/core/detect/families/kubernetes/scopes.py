"""Records the deletion of a namespace or a CRD."""

from collections.abc import Iterator
from datetime import UTC
from typing import Final

from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.deletions import compacted_revision, history_variant
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import CLUSTER, BlindSpot, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import DELETED_SCOPES, Unit
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import clock
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.deletion import (
    HISTORY_COMPACTED,
    LAST_REVISION,
    SCOPES_ENDPOINT,
    DeletedScopes,
)

_IMPACT: Final = (
    "Kubernetes deletes all its objects. etcd keeps them until a compaction, by default for 5 to 10"
    " minutes; after that only a snapshot has them."
)


def _runbook(selection: str) -> tuple[Step, ...]:
    return (
        Step(
            "If that was an accident, save a snapshot now. It still has the deleted objects.",
            "etcdscope backup save . --endpoints {endpoints}",
        ),
        Step(
            "Once the deletion has finished, bring the objects back. This takes the connection"
            " flags of `check`, asks first, and overwrites nothing. After a compaction, add"
            " --from-snapshot FILE. If Kubernetes encrypts objects, add --encryption-config FILE.",
            f"etcdscope undelete {selection} --from-revision {{revision}}"
            " --endpoints {endpoints}",
        ),
    )


def _after_compaction(selection: str) -> dict[str, tuple[Step, ...]]:
    undelete = Step(
        "If that was an accident, bring the objects back from the newest snapshot from before the"
        " deletion. This asks first, and overwrites nothing. If Kubernetes encrypts objects, add"
        " --encryption-config FILE.",
        f"etcdscope undelete {selection} --from-snapshot FILE --endpoints {{endpoints}}",
    )
    keep = Step("Keep the snapshots from before the compaction. Only they still have the objects.")
    return {HISTORY_COMPACTED: (keep, undelete)}


@detector(
    "namespace-deleted",
    independent_fault=True,
    traits=Trait.PAST_EVENT,
    impact=_IMPACT,
    runbook=_runbook("--namespace {namespace}"),
    runbook_variants=_after_compaction("--namespace {namespace}"),
)
def namespace_deleted(window: Window, limits: Limits) -> Iterator[Finding]:
    """A namespace was deleted.

    Signal:  the write that marks the namespace as Terminating, or else the removal of its key.
    Source:  a watch of the namespaces' keys in etcd.
    Means:   Info, because CI clusters do it all day. Critical for a namespace that
             --protected-namespace names, until it exists again or for half an hour.
    """
    return _deletions(window, "Namespace", "namespace")


@detector(
    "crd-deleted",
    traits=Trait.PAST_EVENT,
    impact=_IMPACT,
    runbook=_runbook("--resource {resource}"),
    runbook_variants=_after_compaction("--resource {resource}"),
)
def crd_deleted(window: Window, limits: Limits) -> Iterator[Finding]:
    """A CustomResourceDefinition was deleted.

    Signal:  the write that marks the definition as Terminating, or else the removal of its key.
    Source:  a watch of the definitions' keys in etcd.
    Means:   An operator or a Helm chart was removed, and with it the custom resources of that kind
             in all namespaces. Info.
    """
    return _deletions(window, "CRD", "resource")


def _deletions(window: Window, noun: str, kind: str) -> Iterator[Finding]:
    found = window.typed_value(SCOPES_ENDPOINT, DELETED_SCOPES, DeletedScopes)
    for scope in found.scopes if found else ():
        if scope.is_namespace != (kind == "namespace") or not scope.is_reported(window.now):
            continue
        revision = str(scope.revision)
        kept = (
            f"Revision {revision} had its objects, but is compacted: only a snapshot has them"
            if compacted_revision(window) > scope.revision
            else f"Revision {revision} has its objects until compaction"
        )
        yield Finding(
            Subject(kind, scope.name),
            Severity.CRITICAL if scope.protected else Severity.INFO,
            f"{noun} {scope.name} was deleted at {clock(scope.at, UTC)} UTC. {kept}",
            (
                window.evidence("", DELETED_SCOPES, revision, name=LAST_REVISION, unit=Unit.NONE),
                window.evidence("", DELETED_SCOPES, scope.at, name="deleted_at", unit=Unit.UNIX),
            ),
            confidence=1.0,
            variant=history_variant(window, scope.revision),
        )


@detector(
    "changes-unread",
    impact="Incidents do not name the writer, and a deleted namespace or CRD leaves no note.",
)
def changes_unread(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """etcdscope cannot read which keys change (a blind spot).

    Signal:  a failed summary of the latest changes, or a refused watch of namespaces and CRDs.
    Source:  Watch.Watch.
    Means:   The user may not read all keys, or etcdscope has no direct connection to etcd.
    Next:    Grant a role that may read all keys. `serve --no-registry` reads no changes.
    """
    for target in window.targets.values():
        if target.source in (SourceName.CHANGES, SourceName.SCOPES) and target.failure:
            hides = (namespace_deleted.id, crd_deleted.id) * (target.source is SourceName.SCOPES)
            remedy = (
                "connect to etcd directly, as a user with a role that may read all keys; if this is"
                " not the etcd of a Kubernetes cluster, set --no-registry"
            )
            yield BlindSpot(target.source, CLUSTER, target.detail, remedy, hides)
