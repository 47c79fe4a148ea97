"""The key that sources read to test reads."""

from etcdscope.etcd.errors import EtcdError
from etcdscope.model.reading import Failure

# It is never written, and need not exist.
KEY = b"etcdscope-probe"


def path_works(error: EtcdError) -> bool:
    """Return whether etcd refused the read only for lack of permissions.

    It checks them after it has waited for the quorum: EtcdServer.Range in
    server/etcdserver/v3_server.go.
    """
    nobody = "user name is empty" in error.code
    return error.failure is Failure.PERMISSION_DENIED or nobody
