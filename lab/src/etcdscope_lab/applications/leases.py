"""Applications that lose their leases, or get none."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from itertools import count
from typing import Final

from etcdscope_lab.applications.application import Application, key, value
from etcdscope_lab.member import LabMember

PLAIN_KEYS: Final = 20
SERVICES: Final = 200
TTL_S: Final = 30


class LeasesLost(Application):
    """Let 200 services miss their renewals for 32 s, and then write with the expired leases."""

    name = "leases-lost"
    failing = ("write",)
    error = "requested lease not found"

    _cut_off = False
    _renewed_at = 0.0

    async def prepare(self) -> None:
        await super().prepare()
        self._turns = count()
        for number in range(PLAIN_KEYS):
            await self.lab.call("kv/put", key=key(f"settings/{number}"), value=value())
        self._leases = await self._register()

    def jobs(self) -> list[Callable[[LabMember], Awaitable[None]]]:
        return [*super().jobs(), self._renew]

    async def spoil(self) -> None:
        self._cut_off = True
        await asyncio.sleep(TTL_S + 2)
        self._cut_off = False
        await super().spoil()

    async def repair(self) -> None:
        self._leases = await self._register()
        await super().repair()

    async def read(self, member: LabMember) -> None:
        if not self._cut_off:
            await super().read(member)

    async def write(self, member: LabMember) -> None:
        if not self._cut_off:
            number = next(self._turns) % SERVICES
            await self._announce(member, number, self._leases[number])

    async def _register(self) -> list[str]:
        member, leases = self.lab.members[0], []
        for number in range(SERVICES):
            leases.append((await self.ask(member, "grant", "lease/grant", TTL=TTL_S))["ID"])
            await self._announce(member, number, leases[-1])
        return leases

    async def _announce(self, member: LabMember, number: int, lease: str) -> None:
        service = {"key": key(f"services/{number}"), "value": value(), "lease": lease}
        await self.ask(member, "write", "kv/put", **service)

    async def _renew(self, member: LabMember) -> None:
        """Renew all leases after a third of their TTL. A client gives up one that has expired."""
        if time.monotonic() - self._renewed_at < TTL_S / 3:
            return
        self._renewed_at = time.monotonic()
        for lease in self._leases:
            if not self._cut_off and not self.spoiled:
                await self.ask(member, "renewal", "lease/keepalive", ID=lease)


class GrantsRefused(Application):
    """Let an application that writes under short leases ask for their TTL in nanoseconds."""

    name = "grants-refused"
    failing = ("grant",)
    error = "too large lease TTL"

    async def write(self, member: LabMember) -> None:
        ttl = TTL_S * 10**9 if self.spoiled else TTL_S
        lease = (await self.ask(member, "grant", "lease/grant", TTL=str(ttl)))["ID"]
        await self.ask(member, "write", "kv/put", key=key(member.name), value=value(), lease=lease)
        await self.ask(member, "write", "lease/revoke", ID=lease)
