"""Explains an API server's refusal without repeating its message.

Validation errors, admission policies and webhooks quote the values that they object to, in any
form. So only field paths and the names of webhooks and policies are taken from an answer.
"""

import re
from typing import Final

import msgspec

_MAX_FIELDS: Final = 5
# A path ends before the key of a map, which is part of the object's content.
_FIELD_PATH: Final = re.compile(r"(?:metadata|spec|data)(?:\.\w{1,60}|\[\d{1,6}\]){0,12}")
_NAME: Final = r"([a-z0-9.-]{1,253})"
_NO_ALLOCATOR: Final = "cannot allocate resources of type|allocator not ready"
_KNOWN: Final = {
    rf'^admission webhook "{_NAME}" denied': "the admission webhook {} denies it",
    rf'failed calling webhook "{_NAME}"': "the admission webhook {} does not answer",
    rf"ValidatingAdmissionPolicy '{_NAME}' with": "the admission policy {} denies it",
    "conversion webhook for": "the conversion webhook of its CRD fails",
    "because it is being terminated": "its namespace is still Terminating",
    "custom resource definition is terminating": "its CRD is still being deleted",
    rf'^namespaces "{_NAME}" not found': "the namespace {} does not exist",
    "cannot (create|get|list) (?:resource|path)": "the user lacks the permission to {}",
    "attempting to grant RBAC permissions": "it grants permissions that the user does not have",
    "(?:exceeded|failed|status unknown for) quota": "a ResourceQuota forbids it",
    "violates PodSecurity": "it violates the namespace's Pod Security level",
    "error looking up service account": "its service account does not exist",
    _NO_ALLOCATOR: "its record of allocated addresses is missing. Restart it, or wait some minutes",
    "database space exceeded": "etcd's quota is exhausted",
}


class _Cause(msgspec.Struct):
    field: str = ""


class _Details(msgspec.Struct):
    causes: tuple[_Cause, ...] = ()


class _Status(msgspec.Struct):
    message: str = ""
    reason: str = ""
    details: _Details | None = None


class Rejection(msgspec.Struct, frozen=True):
    """``fields``: the paths of invalid fields."""

    sentence: str
    fields: tuple[str, ...]
    already_exists: bool


def rejection_of(status: int, body: bytes) -> Rejection:
    try:
        answer = msgspec.json.decode(body, type=_Status)
    except (ValueError, RecursionError):
        answer = _Status()
    causes = answer.details.causes if answer.details else ()
    if re.search(_NO_ALLOCATOR, answer.message):
        causes = ()  # it blames a field that is valid
    fields = tuple({path[0]: None for cause in causes if (path := _FIELD_PATH.match(cause.field))})
    sentence = f"The API server answers {status}: {_explanation(answer.message, fields)}."
    return Rejection(sentence, fields, answer.reason == "AlreadyExists")


def _explanation(message: str, fields: tuple[str, ...]) -> str:
    if fields:
        return f"it does not accept {', '.join(fields[:_MAX_FIELDS])}"
    for pattern, text in _KNOWN.items():
        if found := re.search(pattern, message):
            return text.format(*found.groups())
    return "its message may quote a value, so see its audit log"
