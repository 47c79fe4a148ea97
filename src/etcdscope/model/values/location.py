"""Where a member runs: what a step acts on when it stops the member or moves its data."""

from msgspec import Struct


class ProcessSetup(Struct, frozen=True):
    """What a member's own host shows about it. Unknown values are empty.

    ``unit``: of systemd, without ".service".
    ``data_dir``, ``wal_dir``: as the process sees them; the latter only if it is separate.
    ``platform``: as in ``model/knowledge/place.py``.
    ``pid``: as a shell on the host sees it.
    """

    unit: str = ""
    data_dir: str = ""
    wal_dir: str = ""
    platform: str = ""
    pid: int = 0


class MemberLocation(Struct, frozen=True):
    """What was matched to one member. It outlasts the process, and an outage of Kubernetes.

    ``namespace``, ``statefulset``, ``claim``: of the pod.
    """

    node: str = ""
    pod: str = ""
    namespace: str = ""
    statefulset: str = ""
    claim: str = ""
    unit: str = ""
    data_dir: str = ""
    wal_dir: str = ""
