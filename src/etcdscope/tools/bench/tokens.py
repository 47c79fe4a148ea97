"""Keeps the token of a load test valid. A JWT expires however much it is used."""

import asyncio
import base64
import json
import time
from contextlib import suppress
from typing import Final

from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.proto import method
from etcdscope.tools.bench.generator import LoadTarget

# A token lasts five minutes by default.
LONGEST_INTERVAL_SECONDS: Final = 60.0
# Each login makes etcd run bcrypt.
SHORTEST_INTERVAL_SECONDS: Final = 0.25


def request_heads(caller: Caller) -> dict[str, bytes]:
    return {name: caller.head(method("KV", name)) for name in ("Put", "Range", "Txn")}


async def keep_token(caller: Caller, target: LoadTarget) -> None:
    """Log in again before the token expires, and at once if etcd rejects it all the same."""
    while True:
        await asyncio.sleep(SHORTEST_INTERVAL_SECONDS)
        target.token_rejected.clear()  # by requests that were sent with the previous token
        with suppress(TimeoutError):
            async with asyncio.timeout(renewal_seconds(caller.token, time.time())):
                await target.token_rejected.wait()
        if await caller.renew_token():
            target.heads = request_heads(caller)


def renewal_seconds(token: str, now: float) -> float:
    """Return how long to use a token: a third of the time that a JWT has left."""
    try:
        _, claims, _ = token.split(".")
        left = float(json.loads(base64.urlsafe_b64decode(f"{claims}=="))["exp"]) - now
    except (ValueError, KeyError, TypeError):
        return LONGEST_INTERVAL_SECONDS
    # If it seems to have expired, the clocks may differ, and only etcd can tell.
    return min(left / 3, LONGEST_INTERVAL_SECONDS) if left > 0 else LONGEST_INTERVAL_SECONDS
