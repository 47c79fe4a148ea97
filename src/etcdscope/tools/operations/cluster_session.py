"""The connections of a command that operates on a cluster, directly or through its pods."""

import os
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Final

from etcdscope.agent.sources.metrics import MAX_BYTES
from etcdscope.agent.sources.pages import fetch_page, page_url
from etcdscope.agent.sources.registry.live import Scan
from etcdscope.agent.wiring.access import EtcdRoute, endpoints_of, route_to
from etcdscope.agent.wiring.connection import connection_of
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.admin import PROPOSAL_SECONDS, Admin, GrpcAdmin
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.identity import MemberIdentity, WrongMemberError
from etcdscope.core.runbooks.connection import NO_CONNECTION, UsedConnection
from etcdscope.model.margin import FollowerLinks
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.values.keyspace import KeyspaceCount
from etcdscope.tools.operations.link_probe import measure_links
from etcdscope.tools.operations.observer import ClusterObserver

# A member that takes longer for a read is not healthy enough to rely on.
READ_SECONDS: Final = 2.0
KEY_PAGE_SECONDS: Final = 30.0
FUTURE_REVISION: Final = 1 << 62


class ClusterSession:
    """Observes and changes one cluster; ``stack`` closes its connections."""

    def __init__(
        self,
        route: EtcdRoute,
        given: Sequence[str],
        stack: AsyncExitStack,
        min_wait_seconds: float = 0.0,
        connection: UsedConnection = NO_CONNECTION,
    ) -> None:
        self._route = route
        self.connection = connection
        self._stack = stack
        self._clients = route.clients(given, READ_SECONDS)
        stack.push_async_callback(self._clients.aclose)
        self._http = route.page_fetcher(stack)
        self._admins: dict[tuple[str, str], Admin] = {}
        self.observer = ClusterObserver(given, self._clients, self._metrics, min_wait_seconds)

    async def observe(self) -> ClusterState:
        """Errors: EtcdError."""
        cluster = await self.observer.observe()
        return replace(cluster, members=tuple(map(self._with_node, cluster.members)))

    async def links(self, cluster: ClusterState, clock: Clock) -> FollowerLinks:
        """Measure the links between the followers, which takes seconds."""
        return await measure_links(cluster, self._metrics, clock)

    def admin(self, endpoint: str, member_id: str = "") -> Admin:
        """Return an admin for that member of the observed cluster; without an id, for any."""
        if (endpoint, member_id) not in self._admins:
            self._admins[endpoint, member_id] = self._new_admin(endpoint, member_id)
        return self._admins[endpoint, member_id]

    def caller(self, member: MemberFacts, seconds: float) -> Caller:
        """Return a new direct connection to a member, for calls of up to ``seconds``."""
        return self._stack.push_async_exit(self._clients.caller(member.endpoint, seconds))

    @property
    def direct_clients(self) -> Clients | None:
        """Return the members' clients, or None if etcd is reached only through its pods."""
        return None if self._route.through else self._clients

    async def count_keys(self, endpoint: str, clock: Clock) -> KeyspaceCount:
        """Read the size of every key from one member. Errors: EtcdError."""
        if self._route.through:
            raise EtcdError(Failure.UNSUPPORTED, "keys cannot be counted through exec.")
        async with self._clients.separate(endpoint, KEY_PAGE_SECONDS) as client:
            return await Scan(client, endpoint, clock, hashed=True).keyspace()

    async def lacks_root(self, endpoint: str) -> bool:
        """Test the user's role with a read that needs root, and that etcd refuses at no cost."""
        try:
            await self._clients(endpoint).hash_kv(FUTURE_REVISION)
        except EtcdError as error:
            if error.failure is Failure.TIMEOUT:
                raise
            denied = error.failure in (Failure.PERMISSION_DENIED, Failure.UNAUTHENTICATED)
            # etcd 3.4 sends these errors without their gRPC code.
            return denied or error.code.startswith("auth: ")
        return False

    def _with_node(self, member: MemberFacts) -> MemberFacts:
        pod = self._route.found.pods.get(member.endpoint) if self._route.found else None
        return replace(member, node=pod.node) if pod else member

    def _new_admin(self, endpoint: str, member_id: str) -> Admin:
        if self._route.through and self._route.kubernetes:
            from etcdscope.tools.operations.pod_admin import PodAdmin

            if member_id and self.observer.is_shared(endpoint):
                why = "etcdctl cannot confirm which one it reaches. Connect with --endpoints."
                detail = f"Several members advertise {endpoint}, and {why}"
                raise WrongMemberError(Failure.REJECTED, detail)
            return PodAdmin(self._route.kubernetes.client, self._route.through.calls(endpoint))
        caller = self._clients.caller(endpoint, PROPOSAL_SECONDS)
        identity = MemberIdentity(self.observer.cluster_id, member_id)
        return GrpcAdmin(self._stack.push_async_exit(caller), identity)

    async def _metrics(self, endpoint: str) -> bytes:
        through = self._route.through
        if through is None:
            url = page_url(endpoint, "/metrics", self._route.metrics_urls)
            return (await fetch_page(self._http, url, MAX_BYTES)).body
        if (port := await through.metrics_port(endpoint)) is None:
            raise EtcdError(Failure.UNSUPPORTED, f"no pod can read the metrics of {endpoint}.")
        try:
            return (await fetch_page(self._http, f"{port.url}/metrics", MAX_BYTES)).body
        except EtcdError as error:
            why = port.failure or error
            raise EtcdError(why.failure, why.detail) from None


@asynccontextmanager
async def open_session(settings: Settings, clock: Clock) -> AsyncIterator[ClusterSession]:
    async with AsyncExitStack() as stack:
        route = await route_to(settings, clock, stack)
        if not (given := await endpoints_of(route.access)):
            advice = "Use --endpoints, --cacert, --cert and --key, or run it on an etcd node."
            raise EtcdError(Failure.UNREACHABLE, f"etcd cannot be reached from here. {advice}")
        connection = connection_of(route, settings, os.environ)
        yield ClusterSession(route, given, stack, connection=connection)
