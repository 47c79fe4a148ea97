"""Derives the missing RBAC rule from a Kubernetes "Forbidden" message."""

import re
from typing import Final

# staging/src/k8s.io/apiserver/pkg/endpoints/handlers/responsewriters/errors.go, forbiddenMessage
_RESOURCE: Final = re.compile(
    r'cannot (?P<verb>\w+) resource "(?P<resource>[^"]+)" in API group "(?P<group>[^"]*)"'
    r'(?: in the namespace "(?P<namespace>[^"]+)")?'
)
_PATH: Final = re.compile(r'cannot (?P<verb>\w+) path "(?P<path>[^"]+)"')
# The agent watches every resource that it lists. Since Kubernetes 1.35, a WebSocket needs both get
# and create.
_VERBS: Final = {"list": "list, watch", "watch": "list, watch", "create": "get, create"}
_DEBUG_POD_VERBS: Final = "create, delete"  # a debug pod must also be deleted after use


def forbidden_message(verb: str, resource: str, namespace: str) -> str:
    """Build the "Forbidden" message of Kubernetes, for a response that has no body."""
    return f'cannot {verb} resource "{resource}" in API group "" in the namespace "{namespace}"'


def missing_rule(message: str) -> str:
    """Return the kind of role and its missing rule in YAML, or "" for any other message."""
    if match := _RESOURCE.search(message):
        verbs = _VERBS.get(match["verb"], match["verb"])
        if match["resource"] == "pods" and match["verb"] in _DEBUG_POD_VERBS:
            verbs = _DEBUG_POD_VERBS
        role = f"a Role in {match['namespace']}" if match["namespace"] else "a ClusterRole"
        group, resource = match["group"], match["resource"]
        return f'{role}: {{apiGroups: ["{group}"], resources: [{resource}], verbs: [{verbs}]}}'
    if match := _PATH.search(message):
        return f"a ClusterRole: {{nonResourceURLs: [{match['path']}], verbs: [{match['verb']}]}}"
    return ""


def with_rule(message: str) -> str:
    """Append the missing rule to a "Forbidden" message. Other messages are unchanged."""
    rule = missing_rule(message)
    return f"{message} Add to {rule}." if rule else message
