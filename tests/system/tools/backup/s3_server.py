"""SeaweedFS, as a real S3 server that checks signatures."""

import asyncio
import json
from contextlib import asynccontextmanager, suppress

import aiohttp
from obstore.exceptions import BaseError
from obstore.store import S3Store
from tests.clients.etcd.servers import free_ports
from tests.deadline import HANG_S

from etcdscope_lab.programs import find

BUCKET, KEY, SECRET = "backups", "test-key", "test-secret"
PARTS = ("master", "volume", "filer", "s3")


@asynccontextmanager
async def s3_server(directory, address="127.0.0.1"):
    """Yield the variables for etcdscope, and a client of the bucket."""
    credentials = [{"accessKey": KEY, "secretKey": SECRET}]
    identity = {"name": "test", "credentials": credentials, "actions": ["Admin"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
    flags = [f"{part}.{kind}" for part in PARTS for kind in ("port", "port.grpc")]
    ports = dict(zip(flags, free_ports(len(flags)), strict=True))
    with (directory / "log").open("wb") as log:
        server = await asyncio.create_subprocess_exec(
            *find("weed").argv, "-logtostderr", "server", f"-ip={address}", "-dir=.",
            "-master.telemetry=false", "-master.peers=none", "-volume.max=32",
            "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0",
            "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
            *(f"-{flag}={port}" for flag, port in ports.items()),
            cwd=directory, stdout=log, stderr=log, env={},
        )  # fmt: skip
    endpoint = f"http://{address}:{ports['s3.port']}"
    variables = {
        "AWS_ACCESS_KEY_ID": KEY,
        "AWS_SECRET_ACCESS_KEY": SECRET,
        "AWS_ENDPOINT_URL": endpoint,
    }
    try:
        store = S3Store(
            BUCKET,
            access_key_id=KEY,
            secret_access_key=SECRET,
            endpoint=endpoint,
            client_options={"allow_http": True},
            retry_config={"max_retries": 0},
        )
        async with asyncio.timeout(HANG_S):
            while not await _create_bucket(f"{address}:{ports['filer.port']}", store):
                assert server.returncode is None, (directory / "log").read_text()
                await asyncio.sleep(0.5)
        yield variables | {"AWS_ENDPOINT_URL_S3": endpoint}, store
    finally:
        with suppress(ProcessLookupError):
            server.kill()
        await server.wait()


async def _create_bucket(filer, store):
    with suppress(aiohttp.ClientError, BaseError, OSError):
        async with aiohttp.request("POST", f"http://{filer}/buckets/{BUCKET}/"):
            return await asyncio.to_thread(store.put, "ready", b"ready")
    return None
