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
    """A gRPC code as etcd's metrics spell it, and the message."""

    code: str
    message: str


def denial(user: User, method: str) -> Denial | None:
    if user is User.ROOT:
        return None
    anonymous = user is User.ANONYMOUS
    reason = "user name is empty" if anonymous else "permission denied"
    if method == "HashKV":
        return Denial("Unknown", f"auth: {reason}")
    if anonymous:
        return Denial("InvalidArgument", f"etcdserver: {reason}")
    if method == "Status" or (method == "Range" and user is User.ROLELESS):
        return Denial("PermissionDenied", f"etcdserver: {reason}")
    return None
