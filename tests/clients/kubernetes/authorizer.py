"""What Kubernetes' authorizer calls a request, and how it refuses one."""

import json
import re
from typing import NamedTuple

_OBJECTS = re.compile(
    r"/(?:api|apis/(?P<group>[^/]+))/v1(?:/namespaces/(?P<namespace>[^/]+))?"
    r"/(?P<resource>[a-z]+)(?:/(?P<name>[^/]+))?(?:/(?P<sub>[a-z]+))?"
)


class Request(NamedTuple):
    """A verb on a resource, or on a path (``resource`` begins with a slash)."""

    verb: str
    resource: str
    group: str = ""
    namespace: str = ""
    name: str = ""


def request_of(asked: str) -> Request:
    """Return a request by its path; a verb that the path does not show is before it."""
    verb, _, path = asked.rpartition(":")
    if (said := _OBJECTS.fullmatch(path)) is None:
        return Request("get", path)
    verb = verb or ("get" if said["name"] else "list")
    resource = said["resource"]
    if said["sub"]:
        verb = "get" if said["sub"] == "log" else "create"
        resource = f"{resource}/{said['sub']}"
    return Request(verb, resource, said["group"] or "", said["namespace"] or "", said["name"] or "")


def refusal(asked: str) -> bytes:
    """Return the body of a 403, as the recorded one (``forbidden.json``) has it."""
    verb, resource, group, namespace, name = request_of(asked)
    if resource.startswith("/"):
        message = f'forbidden: User "lab-reader" cannot {verb} path "{resource}"'
    else:
        what = f"{resource.partition('/')[0]}{'.' if group else ''}{group}"
        where = f'in the namespace "{namespace}"' if namespace else "at the cluster scope"
        message = (
            f'{what}{f" {json.dumps(name)}" if name else ""} is forbidden: User "lab-reader" cannot'
            f' {verb} resource "{resource}" in API group "{group}" {where}'
        )
    status = {"kind": "Status", "status": "Failure", "reason": "Forbidden", "code": 403}
    return json.dumps({**status, "message": message}).encode()
