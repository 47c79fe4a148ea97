"""Detects namespaces that are stuck in the Terminating phase."""

from collections.abc import Iterator

from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.nodes import kubernetes_evidence, kubernetes_fact
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal_kubernetes import KUBE_APIS, KUBE_NAMESPACES
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import rough_duration
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import Apis, Leaving, Namespaces

_MAX_FINDINGS = 10
_DISCOVERY_FAILURE_CONDITION = "NamespaceDeletionDiscoveryFailure"
_REMAINING_CONDITIONS = ("NamespaceFinalizersRemaining", "NamespaceContentRemaining")


@detector(
    "namespace-stuck",
    depends_on=(SourceName.KUBERNETES,),
    # Deleting a namespace with many objects takes minutes. An hour indicates a fault.
    limits={"info": 600.0, "warning": 3600.0},
    closes_after=12.0,
    impact="Its remaining objects stay in etcd, and its name cannot be used again. An unavailable"
    " APIService blocks the deletion of every namespace, and garbage collection.",
    runbook=(
        Step(
            "See what it waits for.", "kubectl get namespace {namespace} -o jsonpath='{{.status}}'"
        ),
        Step("Find unavailable APIServices.", "kubectl get apiservices | grep False"),
        Step(
            "Repair or remove the APIService, or the controller of the finalizer. Delete the rest"
            " through the API. Removing finalizers by hand leaves keys that no API shows."
        ),
    ),
)
def namespace_stuck(window: Window, limits: Limits) -> Iterator[Finding]:
    """A namespace has been terminating for a long time.

    Signal:  the time since its deletion, and the conditions that name what it waits for.
    Source:  namespaces and APIServices of the Kubernetes API.
    Means:   The controller of a finalizer is gone, or an APIService does not answer. Info; a
             warning after an hour if an APIService is the cause, since then every deletion hangs.
    Not:     a large namespace that is still being emptied, which may take ten minutes.
    """
    namespaces = kubernetes_fact(window, KUBE_NAMESPACES, Namespaces)
    for namespace in (namespaces.leaving if namespaces else ())[:_MAX_FINDINGS]:
        elapsed_seconds = window.now - namespace.since
        if elapsed_seconds <= limits["info"]:
            continue
        failed_apis = _blocking_api_services(window, namespace)
        blocks_all_deletions = failed_apis and elapsed_seconds > limits["warning"]
        yield Finding(
            Subject("namespace", namespace.name),
            Severity.WARNING if blocks_all_deletions else Severity.INFO,
            f"Namespace {namespace.name} has been terminating for"
            f" {rough_duration(elapsed_seconds)}:"
            f" {_describe_blocker(namespace, failed_apis)}",
            (
                Evidence(
                    "terminating",
                    round(elapsed_seconds),
                    "s",
                    limits["info"],
                    KUBE_NAMESPACES.source,
                ),
                *(
                    kubernetes_evidence(KUBE_NAMESPACES, name, text)
                    for name, text in namespace.conditions[:3]
                ),
                *(kubernetes_evidence(KUBE_APIS, name, reason) for name, reason in failed_apis[:3]),
            ),
            confidence=0.9 if failed_apis or namespace.conditions or namespace.finalizers else 0.7,
        )


def _blocking_api_services(window: Window, namespace: Leaving) -> tuple[tuple[str, str], ...]:
    """Return (name, reason) for each unavailable APIService that blocks the deletion."""
    if not any(name == _DISCOVERY_FAILURE_CONDITION for name, _ in namespace.conditions):
        return ()
    apis = kubernetes_fact(window, KUBE_APIS, Apis)
    unavailable = apis.unavailable if apis else ()
    return unavailable or (("an APIService", "its discovery fails"),)


def _describe_blocker(namespace: Leaving, failed_apis: tuple[tuple[str, str], ...]) -> str:
    if failed_apis:
        return f"{', '.join(name for name, _ in failed_apis[:3])} is not available"
    conditions = dict(namespace.conditions)
    remaining = next((text for name in _REMAINING_CONDITIONS if (text := conditions.get(name))), "")
    if not remaining and namespace.finalizers:
        return f"it waits for the controller of its finalizer {namespace.finalizers[0]}"
    return remaining[:160] or "Kubernetes gives no reason"
