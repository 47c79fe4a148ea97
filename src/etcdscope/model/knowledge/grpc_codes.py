"""gRPC status codes: their names in metrics, and whether the server or the client is at fault."""

from msgspec import Struct


class Code(Struct, frozen=True):
    """One gRPC status code.

    ``metric``: its name in the label ``grpc_code``.
    ``at_fault``: "server" or "client", or "usual" if it occurs in normal traffic.
    ``brief``: its meaning as a short phrase. ``core/reference/codes.toml`` has the full text.
    """

    number: int
    name: str
    metric: str
    at_fault: str
    brief: str


_ROWS = (
    ("OK", "usual", ""),
    ("CANCELLED", "usual", ""),
    ("UNKNOWN", "server", "mostly calls that the client gave up waiting for"),
    ("INVALID_ARGUMENT", "client", "the request is invalid, and a retry fails too"),
    ("DEADLINE_EXCEEDED", "server", "the request timed out on the client"),
    ("NOT_FOUND", "usual", ""),
    ("ALREADY_EXISTS", "usual", ""),
    ("PERMISSION_DENIED", "client", "the user lacks the permission"),
    (
        "RESOURCE_EXHAUSTED",
        "server",
        "the quota, the apply backlog or the message size is exceeded",
    ),
    ("FAILED_PRECONDITION", "client", "the state of the cluster does not allow the request"),
    ("ABORTED", "server", "a proxy aborted the request; etcd itself does not use this code"),
    ("OUT_OF_RANGE", "usual", ""),
    ("UNIMPLEMENTED", "client", "this release does not have the method, or it is disabled"),
    ("INTERNAL", "server", "gRPC itself failed: a broken stream or an unreadable message"),
    ("UNAVAILABLE", "server", "etcd has no leader, timed out, or is shutting down"),
    ("DATA_LOSS", "server", "the alarm CORRUPT is active: members hold different data"),
    ("UNAUTHENTICATED", "client", "the auth token is unknown or has expired"),
)
_IRREGULAR_METRIC_NAMES = {"OK": "OK", "CANCELLED": "Canceled"}  # the others are CamelCase

CODES = tuple(
    Code(
        number,
        name,
        _IRREGULAR_METRIC_NAMES.get(name, name.title().replace("_", "")),
        at_fault,
        brief,
    )
    for number, (name, at_fault, brief) in enumerate(_ROWS)
)
BY_NAME = {code.name: code for code in CODES}
BY_METRIC_NAME = {code.metric: code for code in CODES}

# Whichever of the two codes a version counts, the client has given up waiting. The counter thus
# needs no version to be read: see CANCELLED_READ_CODE and CANCELLED_WRITE_CODE in behaviours.py.
_GIVEN_UP = Code(
    BY_NAME["CANCELLED"].number, "CANCELLED", "Canceled", "server", BY_NAME["UNKNOWN"].brief
)
# Unlike Lock or Campaign, these do not wait on purpose.
_PROMPT_CALLS = (
    "etcdserverpb.KV/",
    "etcdserverpb.Auth/Authenticate/",
    "etcdserverpb.Lease/LeaseGrant/",
)


def code_of_request(name: str) -> Code | None:
    """Return what a code, as metrics name it, means for a read, a write, a login or a new lease.

    A client's cancellation usually reaches etcd before its deadline has passed there, so most
    requests that time out are cancelled.
    """
    return _GIVEN_UP if name == _GIVEN_UP.metric else BY_METRIC_NAME.get(name)


def code_of_counter(key: str) -> Code | None:
    """Return what an error counter such as ``etcdserverpb.KV/Range/Canceled`` stands for."""
    name = key.rpartition("/")[2]
    return code_of_request(name) if key.startswith(_PROMPT_CALLS) else BY_METRIC_NAME.get(name)


# Errors of api/v3rpc/rpctypes/error.go that indicate a fault on the member itself.
# reference/errors/ explains them, and a test keeps the two in sync.
MEMBER_FAULT_ERRORS = (
    "etcdserver: mvcc: database space exceeded",
    "etcdserver: too many requests",
    "etcdserver: no leader",
    "etcdserver: leader changed",
    "etcdserver: server stopped",
    "etcdserver: request timed out",
    "etcdserver: request timed out, possibly due to previous leader failure",
    "etcdserver: request timed out, possibly due to connection lost",
    "etcdserver: request timed out, waiting for the applied index took too long",
    "etcdserver: unhealthy cluster",
    "etcdserver: corrupt cluster",
    "etcdserver: context deadline exceeded",
    "etcdserver: no space",
    "raft: stopped",
)
# The few errors that a gRPC code may mean, by method.
ERRORS_BY_CODE_AND_METHOD = {
    ("INVALID_ARGUMENT", "Range"): ("key is not provided", "invalid sort option"),
    ("INVALID_ARGUMENT", "Put"): (
        "key is not provided",
        "key not found",
        "value is provided",
        "lease is provided",
        "request is too large",
    ),
    ("INVALID_ARGUMENT", "DeleteRange"): ("key is not provided",),
    ("FAILED_PRECONDITION", "LeaseGrant"): ("lease already exists",),
    ("FAILED_PRECONDITION", "MemberAdd"): (
        "member ID already exist",
        "Peer URLs already exists",
        "re-configuration failed due to not enough started members",
        "too many learner members in cluster",
    ),
    ("FAILED_PRECONDITION", "MemberUpdate"): ("Peer URLs already exists",),
    ("FAILED_PRECONDITION", "MemberRemove"): (
        "re-configuration failed due to not enough started members",
    ),
    ("FAILED_PRECONDITION", "MemberPromote"): (
        "re-configuration failed due to not enough started members",
        "can only promote a learner member",
        "can only promote a learner member which is in sync with leader",
    ),
    ("INVALID_ARGUMENT", "MemberAdd"): ("given member URLs are invalid",),
    ("INVALID_ARGUMENT", "MemberUpdate"): ("given member URLs are invalid",),
    ("FAILED_PRECONDITION", "MoveLeader"): ("not leader", "bad leader transferee"),
    ("FAILED_PRECONDITION", "AuthEnable"): (
        "root user does not exist",
        "root user does not have root role",
    ),
    ("FAILED_PRECONDITION", "UserAdd"): ("user name already exists",),
    ("FAILED_PRECONDITION", "RoleAdd"): ("role name already exists",),
    ("INVALID_ARGUMENT", "RoleAdd"): ("role name is empty",),
    ("INVALID_ARGUMENT", "Authenticate"): ("authentication failed, invalid user ID or password",),
    ("INVALID_ARGUMENT", "RoleGrantPermission"): ("permission not given",),
    ("FAILED_PRECONDITION", "UserRevokeRole"): ("role is not granted to the user",),
    ("FAILED_PRECONDITION", "RoleRevokePermission"): ("permission is not granted to the role",),
    ("FAILED_PRECONDITION", "Authenticate"): ("authentication is not enabled",),
    ("FAILED_PRECONDITION", "AuthStatus"): ("authentication is not enabled",),
    ("FAILED_PRECONDITION", "Downgrade"): (
        "cluster version not found during downgrade",
        "cluster has a downgrade job in progress",
        "no inflight downgrade job",
    ),
    ("INVALID_ARGUMENT", "Downgrade"): (
        "wrong downgrade target version format",
        "invalid downgrade target version",
    ),
}
