"""Applications that work as intended, although `spoil` makes them look like failing ones."""

import secrets
import time
from typing import Final

from etcdscope_lab.applications.application import Application, key, value
from etcdscope_lab.gateway import encoded
from etcdscope_lab.member import LabMember

# An API server gives Events a TTL of an hour, and one lease to all those of a minute.
EVENT_TTL_S: Final = 20
LEASE_REUSE_S: Final = 2.0
BURST: Final = 400


class EventsExpire(Application):
    """Write Events under leases that nobody renews. After `spoil`, most keys expire together."""

    name = "events-expire"

    _lease = ""
    _granted_at = 0.0

    async def spoil(self) -> None:
        for _ in range(BURST):
            await self.write(self.lab.members[0])

    async def write(self, member: LabMember) -> None:
        if time.monotonic() - self._granted_at > LEASE_REUSE_S:
            self._lease = (await self.ask(member, "grant", "lease/grant", TTL=EVENT_TTL_S))["ID"]
            self._granted_at = time.monotonic()
        name = encoded(f"/registry/events/default/pod.{secrets.token_hex(8)}".encode())
        is_new = {"key": name, "target": "MOD", "result": "EQUAL", "mod_revision": "0"}
        put = {"request_put": {"key": name, "value": value(), "lease": self._lease}}
        await self.ask(member, "write", "kv/txn", compare=[is_new], success=[put])


class ComparesFail(Application):
    """Try to take a lock by compare-and-swap. After `spoil`, another client holds it."""

    name = "compares-fail"

    lost = 0  # transactions whose comparison was false

    async def spoil(self) -> None:
        await self.lab.call("kv/put", key=key("lock"), value=value())

    async def repair(self) -> None:
        await self.lab.call("kv/deleterange", key=key("lock"))

    async def write(self, member: LabMember) -> None:
        answer = await self.ask(
            member,
            "write",
            "kv/txn",
            compare=[{"key": key("lock"), "target": "VERSION", "result": "EQUAL", "version": "0"}],
            success=[{"request_put": {"key": key(member.name), "value": value()}}],
            failure=[{"request_range": {"key": key("lock")}}],
        )
        self.lost += not answer.get("succeeded")
