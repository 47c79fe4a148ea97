"""`undelete`: connects to etcd, to the API server or to both, and assembles a run."""

import os
from contextlib import AsyncExitStack
from functools import partial
from typing import TYPE_CHECKING

from etcdscope.agent.sources.registry.selection import may_select_objects
from etcdscope.agent.wiring.access import EtcdRoute, endpoints_of, route_to
from etcdscope.agent.wiring.connection import connection_of
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.runtime.clock import SystemClock
from etcdscope.tools.operations.cluster_session import KEY_PAGE_SECONDS, ClusterSession
from etcdscope.tools.operations.connection_flags import with_connection
from etcdscope.tools.operations.results import NEEDS_ROOT, OperationResult, OperationStatus
from etcdscope.tools.undelete.guard import NO_CONNECTION, ClusterGuard
from etcdscope.tools.undelete.plain import PlainTarget
from etcdscope.tools.undelete.results import UndeleteRequest, UndeleteResult
from etcdscope.tools.undelete.run import UndeleteDialog, UndeleteRun, lacks_root
from etcdscope.tools.undelete.target import Ledger, UndeleteTarget

if TYPE_CHECKING:
    from etcdscope.tools.undelete.kubernetes.encryption import EncryptionKey


async def undelete(
    settings: Settings,
    request: UndeleteRequest,
    dialog: UndeleteDialog,
    snapshot: BoltFile | None = None,
    encryption_keys: "tuple[EncryptionKey, ...] | None" = None,
) -> UndeleteResult:
    """Errors: SettingsError."""
    clock, ledger = SystemClock(), Ledger()
    async with AsyncExitStack() as stack:
        try:
            route = await route_to(settings, clock, stack)
            guard = await _guard(route, request, clock, stack)
        except (EtcdError, KubernetesError) as error:
            if lacks_root(error):
                return UndeleteResult(OperationResult(OperationStatus.REFUSED, NEEDS_ROOT))
            return UndeleteResult(OperationResult(OperationStatus.UNKNOWN, error.detail))
        target: UndeleteTarget
        if route.kubernetes and may_select_objects(request.selection):
            from etcdscope.tools.undelete.kubernetes.api import ObjectApi
            from etcdscope.tools.undelete.kubernetes.target import KubernetesTarget

            target = KubernetesTarget(
                request=request,
                api=ObjectApi(route.kubernetes.client),
                encryption_keys=encryption_keys,
                guard=guard,
                ledger=ledger,
                clock=clock,
                waiting=dialog.waiting,
            )
        elif guard:
            target = PlainTarget(request, guard, ledger, dialog.waiting, from_history=not snapshot)
        else:
            return UndeleteResult(OperationResult(OperationStatus.UNKNOWN, NO_CONNECTION))
        result = await UndeleteRun(
            request=request,
            snapshot=snapshot,
            guard=guard,
            target=target,
            ledger=ledger,
            dialog=dialog,
            clock=clock,
        ).run()
    connection = connection_of(route, settings, os.environ)
    return replace(result, operation=with_connection(result.operation, connection))


async def _guard(
    route: EtcdRoute, request: UndeleteRequest, clock: Clock, stack: AsyncExitStack
) -> ClusterGuard | None:
    if not (given := await endpoints_of(route.access)):
        return None
    session = ClusterSession(route, given, stack, min_wait_seconds=route.access.deadline(0.0))
    return ClusterGuard(
        observe=session.observe,
        connect=None if route.through else partial(session.caller, seconds=KEY_PAGE_SECONDS),
        clock=clock,
        quota_bytes=request.quota_bytes,
    )
