"""A client that writes throughout a drill, and remembers what etcd has acknowledged."""

import asyncio
import base64
from contextlib import suppress
from itertools import count

from etcdscope_lab.cluster import LabError
from etcdscope_lab.gateway import after, encoded

PREFIX = b"/drill/written/"
INTERVAL_S = 0.25
REQUEST_S = 5.0


class Writer:
    """Writes a new key through each member in turn. It shares no code with etcdscope."""

    def __init__(self, lab):
        self._lab = lab
        self.acknowledged = set()

    async def run(self):
        async with asyncio.TaskGroup() as writes:
            for number in count():
                member = self._lab.members[number % len(self._lab.members)]
                writes.create_task(self.write(member, b"%06d" % number))
                await asyncio.sleep(INTERVAL_S)

    async def write(self, member, name):
        """Return whether the write was acknowledged."""
        key = PREFIX + name
        with suppress(LabError, TimeoutError):
            async with asyncio.timeout(REQUEST_S):
                await self._lab.gateway.call(member.gateway_url, "kv/put", key=encoded(key))
            self.acknowledged.add(key)
        return key in self.acknowledged

    async def missing_on(self, member):
        expected = {*self.acknowledged}
        return expected - await keys_on(self._lab, member, PREFIX)


async def keys_on(lab, member, prefix):
    where = {"key": encoded(prefix), "range_end": encoded(after(prefix))}
    found = await lab.call("kv/range", member=member.name, keys_only=True, **where)
    return {base64.b64decode(one["key"]) for one in found.get("kvs", ())}
