"""Which calls a member with authentication denies to the agent, as measured on etcd 3.5.30."""

from enum import StrEnum
from typing import NamedTuple


class User(StrEnum):
    """Whom etcd takes the agent for. Without authentication, everybody has the rights of root."""

    ROOT = "root"
    READER = "reader"
    ROLELESS = "roleless"
    ANONYMOUS = "anonymous"


class Denial(NamedTuple):
    """A gRPC status."""

    code: str
    message: str


def denial(user: User, method: str) -> Denial | None:
    if user is User.ROOT:
        return None
    anonymous = user is User.ANONYMOUS
    reason = "user name is empty" if anonymous else "permission denied"
    if method == "HashKV":
        return Denial("UNKNOWN", f"auth: {reason}")
    if anonymous:
        return Denial("INVALID_ARGUMENT", f"etcdserver: {reason}")
    if method == "Status" or (method == "Range" and user is User.ROLELESS):
        return Denial("PERMISSION_DENIED", f"etcdserver: {reason}")
    return None
