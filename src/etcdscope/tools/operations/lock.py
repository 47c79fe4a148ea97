"""The lock that keeps two runs from defragmenting two members at once.

It only has to cover the time from an observation until the request has arrived: from then on,
every other run sees a blocked member. So its lease is never renewed.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

from etcdscope.clients.etcd.admin import Admin
from etcdscope.clients.etcd.errors import EtcdError

PREFIX: Final = "/etcdscope/defrag-lock/"
TTL_SECONDS: Final = 15


@asynccontextmanager
async def try_lock(admin: Admin) -> AsyncIterator[bool]:
    """Yield whether this run has the lock. Errors: EtcdError."""
    lease = await admin.grant_lease(TTL_SECONDS)
    try:
        await admin.put(f"{PREFIX}{lease:x}", "etcdscope", lease)
        yield await admin.oldest_lease(PREFIX) == lease
    finally:
        with suppress(EtcdError):  # it has expired, or it will
            await admin.revoke_lease(lease)
