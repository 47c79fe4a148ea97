"""Reads the present state of one member: its status, a linearizable read and a few metrics."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from typing import Final

from msgspec import Struct

from etcdscope.clients.etcd.answers import Status
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.probe_key import PROBE_KEY, is_permission_error
from etcdscope.model.reading import Failure

# Through a pod, a request has no deadline of its own.
PROBE_SECONDS: Final = 8.0
METRICS_SECONDS: Final = 3.0
# Returns the metrics page of an endpoint. Errors: EtcdError.
MetricsReader = Callable[[str], Awaitable[bytes]]


class MaintenanceMetrics(Struct, frozen=True):
    """What only a member's metrics show. ``problem``: why they could not be read."""

    quota_bytes: int | None = None
    compacted_revision: int | None = None
    defragmenting: bool | None = None
    sending_snapshot: bool | None = None
    problem: str = ""
    member_id: str = ""
    counts_traffic: bool = False


class MemberProbe(Struct, frozen=True):
    """``error``: of the status if there is none, else of the linearizable read."""

    endpoint: str
    status: Status | None = None
    error: EtcdError | None = None
    metrics: MaintenanceMetrics = MaintenanceMetrics()


async def probe(
    endpoint: str, client: EtcdClient, read_metrics: MetricsReader, min_wait_seconds: float = 0.0
) -> MemberProbe:
    (status, error), metrics = await asyncio.gather(
        _status(endpoint, client, max(PROBE_SECONDS, min_wait_seconds)),
        _metrics(endpoint, read_metrics, max(METRICS_SECONDS, min_wait_seconds)),
    )
    if status and metrics.member_id not in ("", status.member_id):
        metrics = MaintenanceMetrics(problem=f"{endpoint} returns the metrics of another member.")
    return MemberProbe(endpoint, status, error, metrics)


async def _status(
    endpoint: str, client: EtcdClient, seconds: float
) -> tuple[Status | None, EtcdError | None]:
    """A linearizable read returns once the member has applied all that is committed.

    It comes first, so that the status shows the alarms and sizes of now.
    """
    try:
        async with asyncio.timeout(seconds):
            reader, read_error = await _read(client)
            status = await client.status()
    except EtcdError as error:
        return None, error
    except TimeoutError:
        return None, EtcdError(Failure.TIMEOUT, f"{endpoint} did not answer in time.")
    if reader not in ("", status.member_id):
        read_error = EtcdError(Failure.REJECTED, f"{endpoint} leads to several members.")
    return status, read_error


async def _read(client: EtcdClient) -> tuple[str, EtcdError | None]:
    """Return the id of the member that answered, if it says so, and the error."""
    try:
        return (await client.get(PROBE_KEY)).member_id, None
    except EtcdError as error:
        return "", None if is_permission_error(error) else error


async def _metrics(
    endpoint: str, read_metrics: MetricsReader, seconds: float
) -> MaintenanceMetrics:
    try:
        async with asyncio.timeout(seconds):
            return parse_metrics(await read_metrics(endpoint))
    except EtcdError as error:
        return MaintenanceMetrics(problem=error.detail)
    except TimeoutError:
        return MaintenanceMetrics(problem=f"the metrics of {endpoint} did not arrive in time.")


def parse_metrics(page: bytes) -> MaintenanceMetrics:
    def total(series: bytes) -> int | None:
        values = re.findall(rb"\n" + series + rb" (-?\d{1,20}(?:\.\d+)?(?:e\+\d\d)?)(?=\s)", page)
        return int(sum(map(float, values))) if values else None

    snapshot = rb'\{[^}\n]*grpc_method="Snapshot"[^}\n]*\}'
    started = total(b"grpc_server_started_total" + snapshot)
    ended = total(b"grpc_server_handled_total" + snapshot) or 0
    inflight = total(b"etcd_disk_defrag_inflight")
    quota = total(b"etcd_server_quota_backend_bytes") or 0  # negative if it is disabled
    server = re.search(rb'\netcd_server_id\{server_id="([0-9a-f]{1,16})"', page)
    return MaintenanceMetrics(
        member_id=server[1].decode() if server else "",
        quota_bytes=quota if quota > 0 else None,
        compacted_revision=total(b"etcd_debugging_mvcc_compact_revision"),
        defragmenting=None if inflight is None else inflight > 0,
        sending_snapshot=None if started is None else started > ended,
        counts_traffic=b"\netcd_network_peer_sent_bytes_total{" in page,
    )
