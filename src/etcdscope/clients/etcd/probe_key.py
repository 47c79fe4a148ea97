"""The key that read probes request."""

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.reading import Failure

# The key is never written, and need not exist.
PROBE_KEY = b"etcdscope-probe"


def is_permission_error(error: EtcdError) -> bool:
    """Return whether etcd rejected the read only for lack of permissions.

    Such an error proves that the read path works, because etcd checks permissions after it has
    waited for the quorum (EtcdServer.Range in server/etcdserver/v3_server.go).
    """
    anonymous = "user name is empty" in error.code
    return error.failure is Failure.PERMISSION_DENIED or anonymous
