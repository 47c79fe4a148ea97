"""The keys of a load test. They are on a lease, so they also go away if the test is killed."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from itertools import cycle
from typing import Final

from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.reading import Failure
from etcdscope.tools.bench.workloads import Workload

LEASE_SECONDS: Final = 20
RENEW_SECONDS: Final = 2.0


class LeasedKeys:
    """Creates, keeps and deletes the keys. ``writes``: the revisions that this has created."""

    def __init__(self, callers: Sequence[Caller], workload: Workload) -> None:
        self.writes = 0
        self.lease = 0
        self._callers = callers
        self._workload = workload

    async def grant(self) -> None:
        self.lease = (await self._callers[0].once("Lease", "LeaseGrant", TTL=LEASE_SECONDS)).ID

    async def create(self) -> None:
        for values in self._workload.initial_values():
            puts = [
                {"request_put": {"key": key, "value": value, "lease": self.lease}}
                for key, value in values.items()
            ]
            try:
                response = await self._callers[0].once("KV", "Txn", success=puts)
            except EtcdError as error:
                if error.failure is not Failure.PERMISSION_DENIED:
                    raise
                advice = "The user needs the permission readwrite for --prefix."
                raise EtcdError(error.failure, f"{error.detail} {advice}", error.code) from None
            self.writes += 1
            for key in values:
                self._workload.created(key, response.header.revision)

    async def keep_alive(self) -> None:
        """Renew the lease until cancelled. Returns if it has expired."""
        for caller in cycle(self._callers):
            await asyncio.sleep(RENEW_SECONDS)
            with suppress(EtcdError):
                renewed = await caller.within(
                    LEASE_SECONDS / 4, "Lease", "LeaseKeepAlive", ID=self.lease
                )
                if renewed.TTL <= 0:
                    return

    async def delete(self) -> bool:
        """Revoke the lease, and return whether the keys are known to be gone."""
        for caller in self._callers:
            try:
                await caller.once("Lease", "LeaseRevoke", ID=self.lease)
            except EtcdError as error:
                if "lease not found" not in error.code:
                    continue
            self.writes += bool(self.writes)
            return True
        return False
