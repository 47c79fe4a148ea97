"""A real Prometheus for the length of a test."""

import asyncio
import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp
from tests.deadline import HANG_S

from etcdscope_lab.programs import find


@asynccontextmanager
async def prometheus(
    folder: Path, port: int, config: Mapping[str, Any] | None = None
) -> AsyncIterator[str]:
    """Run Prometheus, which also receives remote write; yield its URL once it is ready."""
    file = folder / "prometheus.yml"
    file.write_text(json.dumps(config or {}, ensure_ascii=False), "utf-8")  # JSON is YAML too
    process = await asyncio.create_subprocess_exec(
        find("prometheus").path,
        f"--config.file={file}",
        f"--storage.tsdb.path={folder / 'prometheus'}",
        f"--web.listen-address=127.0.0.1:{port}",
        "--web.enable-remote-write-receiver",
        "--enable-feature=native-histograms",
        "--log.level=error",
    )
    url = f"http://127.0.0.1:{port}"
    try:
        async with asyncio.timeout(HANG_S), aiohttp.ClientSession() as session:
            while not await _ready(session, url):  # noqa: ASYNC110  # it sends no signal
                await asyncio.sleep(0.1)
        yield url
    finally:
        process.terminate()
        await process.wait()


async def _ready(session: aiohttp.ClientSession, url: str) -> bool:
    try:
        async with session.get(f"{url}/-/ready") as answer:
            return answer.status == 200
    except aiohttp.ClientError:
        return False


async def query(url: str, expr: str) -> list[dict[str, Any]]:
    """Return the series of an instant query."""
    async with (
        aiohttp.ClientSession() as session,
        session.get(f"{url}/api/v1/query", params={"query": expr}) as answer,
    ):
        said = await answer.json()
    assert said["status"] == "success", said
    found: list[dict[str, Any]] = said["data"]["result"]
    return found


async def samples(url: str, selector: str) -> list[dict[str, Any]]:
    """Return the series of the last ten minutes with their samples."""
    return await query(url, f"{selector}[10m]")
