"""An operator that rewrites five ConfigMaps without end, in the format of an API server."""

import asyncio
import json
from contextlib import suppress
from datetime import UTC, datetime
from itertools import count
from typing import Final

from etcdscope_lab.gateway import encoded
from etcdscope_lab.running import LabCluster
from etcdscope_lab.spec import LabError

MANAGER, NAMESPACE = "runaway-operator", "team-3"
_OBJECTS, _PER_SECOND, _STATE_BYTES = 5, 10.0, 1_500
_TIMEOUT_SECONDS: Final = 1.0


async def rewrite_configmaps(lab: LabCluster) -> None:
    """Write until cancelled. After a failure, go on with the next member."""
    loop, failures = asyncio.get_running_loop(), 0
    due = loop.time()
    for number in count():
        name, url = f"state-{number % _OBJECTS}", lab.endpoints[failures % len(lab.endpoints)]
        key = f"/registry/configmaps/{NAMESPACE}/{name}".encode()
        failures += 1
        with suppress(LabError, TimeoutError):
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                value = _configmap(name, number)
                await lab.gateway.call(url, "kv/put", key=encoded(key), value=encoded(value))
            failures -= 1
        due = max(due + 1 / _PER_SECOND, loop.time())
        await asyncio.sleep(due - loop.time())


def _configmap(name: str, number: int) -> bytes:
    entry = {
        "manager": MANAGER,
        "operation": "Update",
        "time": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}",
        "fieldsV1": {"f:data": {"f:state": {}}},
    }
    metadata = {"name": name, "namespace": NAMESPACE, "managedFields": [entry]}
    data = {"state": str(number).zfill(_STATE_BYTES)}
    stored = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
    return json.dumps(stored).encode()
