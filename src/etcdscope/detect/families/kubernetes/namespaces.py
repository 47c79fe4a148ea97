"""Namespaces that stay in Terminating."""

from collections.abc import Iterator

from etcdscope.detect.detector import detector
from etcdscope.detect.facts.nodes import fact, said
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.formatting import roughly
from etcdscope.model.incident import Step
from etcdscope.model.kubernetes import Apis, Leaving, Namespaces
from etcdscope.model.signal_kubernetes import KUBE_APIS, KUBE_NAMESPACES
from etcdscope.model.window import Window

_MOST = 10
_DISCOVERY = "NamespaceDeletionDiscoveryFailure"
_REMAINING = ("NamespaceFinalizersRemaining", "NamespaceContentRemaining")


@detector(
    "namespace-stuck",
    # A namespace with many objects takes minutes; after an hour something is broken.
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
    known = fact(window, KUBE_NAMESPACES, Namespaces)
    for one in (known.leaving if known else ())[:_MOST]:
        lasted = window.now - one.since
        if lasted <= limits["info"]:
            continue
        broken = _broken(window, one)
        every_deletion = broken and lasted > limits["warning"]
        yield Finding(
            Subject("namespace", one.name),
            Severity.WARNING if every_deletion else Severity.INFO,
            f"Namespace {one.name} has been terminating for {roughly(lasted)}: {_why(one, broken)}",
            (
                Evidence("terminating", round(lasted), "s", limits["info"], KUBE_NAMESPACES.source),
                *(said(KUBE_NAMESPACES, name, text) for name, text in one.conditions[:3]),
                *(said(KUBE_APIS, name, why) for name, why in broken[:3]),
            ),
            confidence=0.9 if broken or one.conditions or one.finalizers else 0.7,
        )


def _broken(window: Window, one: Leaving) -> tuple[tuple[str, str], ...]:
    if not any(name == _DISCOVERY for name, _ in one.conditions):
        return ()
    apis = fact(window, KUBE_APIS, Apis)
    found = apis.unavailable if apis else ()
    return found or (("an APIService", "its discovery fails"),)


def _why(one: Leaving, broken: tuple[tuple[str, str], ...]) -> str:
    if broken:
        return f"{', '.join(name for name, _ in broken[:3])} is not available"
    conditions = dict(one.conditions)
    left = next((text for name in _REMAINING if (text := conditions.get(name))), "")
    if not left and one.finalizers:
        return f"it waits for the controller of its finalizer {one.finalizers[0]}"
    return left[:160] or "Kubernetes gives no reason"
