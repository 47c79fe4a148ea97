"""Decides how much of a key may appear in an incident, a message or the agent's log.

A Kubernetes object has a name that every client of the API server can see. Other applications put
session ids, tokens and e-mail addresses into any part of a key, so only its prefix is reported.
"""

from typing import Final

from etcdscope.model.text.regex import regex

OTHER_KEYS: Final = "other keys"  # stands for keys that have no prefix to report
# The built-in resources, as an API server names them in etcd. Other programs use /registry too, so
# an unknown resource is treated like their keys.
_RESOURCES: Final = """
    certificatesigningrequests clusterrolebindings clusterroles clustertrustbundles configmaps
    controllerrevisions controllers cronjobs csidrivers csinodes csistoragecapacities daemonsets
    deployments deviceclasses devicetaintrules endpointslices events flowschemas
    horizontalpodautoscalers ingress ingressclasses ipaddresses jobs leasecandidates leases
    limitranges masterleases minions mutatingadmissionpolicies mutatingadmissionpolicybindings
    mutatingwebhookconfigurations namespaces networkpolicies peerserverleases
    persistentvolumeclaims persistentvolumes podcertificaterequests poddisruptionbudgets pods
    podsecuritypolicy podtemplates priorityclasses prioritylevelconfigurations ranges replicasets
    resourceclaims resourceclaimtemplates resourcequotas resourceslices rolebindings roles
    runtimeclasses secrets serviceaccounts servicecidrs services/endpoints services/specs
    statefulsets storageclasses storageversionmigrations storageversions
    validatingadmissionpolicies validatingadmissionpolicybindings validatingwebhookconfigurations
    volumeattachments volumeattributesclasses
"""
_CUSTOM_RESOURCE: Final = r"[a-z0-9-]++(?>(?:\.[a-z0-9-]++)+)/[a-z0-9-]++"
_RESOURCE_PREFIX: Final = regex(
    rf"/registry/(?:{'|'.join(_RESOURCES.split())}|{_CUSTOM_RESOURCE})/"
    rf"|/(?:kubernetes|openshift)\.io/(?:{_CUSTOM_RESOURCE}|services/[a-z]++|[a-z]++)/"
)
_SEGMENT: Final = regex(r"([^/:]*+)[/:]")
# One or two words such as "jobs" and "rate-limits", or an abbreviation such as "v2" and "k8s".
_WORDS: Final = regex(r"_{0,2}(?:[A-Za-z][a-z]{0,14}(?:[-_][a-z]{1,15})?|[a-z][0-9][a-z]?)")
# Words have no such run of letters, but most random strings do.
_UNPRONOUNCEABLE: Final = regex(r"[b-df-hj-np-tv-xz]{5}|[jq][b-df-hj-np-tv-xz]|^[a-f]{8,}$")


def resource_prefix(key: str) -> str:
    """Return the prefix of a Kubernetes object's resource, or "" for any other key."""
    return match[0] if (match := _RESOURCE_PREFIX.match(key)) else ""


def reported_prefix(key: str, levels: int = 2) -> str:
    """Return the prefix of an object's resource, or the first segments of another key.

    A segment ends with a slash or a colon, so the last part of a key is never included. The prefix
    also ends before the first segment that is not a word: /sessions/7f3a9c/data gives /sessions/.
    """
    if prefix := resource_prefix(key):
        return prefix
    end = int(key.startswith("/"))
    for _ in range(levels):
        segment = _SEGMENT.match(key, end)
        if not segment or not _WORDS.fullmatch(segment[1]) or _UNPRONOUNCEABLE.search(segment[1]):
            break
        end = segment.end()
    return key[:end]
