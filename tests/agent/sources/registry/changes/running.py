"""Runs `registry changes` and an agent as processes."""

import asyncio
import re
from contextlib import asynccontextmanager

import aiohttp
import jsonschema
from tests.deadline import HANG_S
from tests.system.e2e.commands import run, running
from tests.tools.undelete.running import PATIENT, SECRET

from etcdscope.tools.registry.change_objects import schema


async def changes(*words, code=0):
    ran = await run("registry", "changes", *words, "--json", "--log-level=debug", **PATIENT)
    assert ran.code == code, ran.told
    assert SECRET not in ran.told
    jsonschema.validate(ran.json, schema())
    return ran.json


def counts(summary):
    """Return keys, writes, bytes and deletions by writer and what was written."""
    fields = ("keys", "writes", "bytes", "deletions")
    return {
        (row.get("writer"), row["what"]): tuple(row[field] for field in fields)
        for row in summary["rows"]
    }


@asynccontextmanager
async def agent(*flags):
    """Yield a running `serve` that has seen the cluster, and its URL."""
    async with running("serve", "--listen=127.0.0.1:0", "--log-level=info", *flags) as served:

        def url():
            return re.search(r"listening on (http://[\d.:]+)", "\n".join(served.complaints))

        await served.until(lambda: url() and served.events("verdict"))
        yield served, url()[1]


async def load_view(url, **query):
    """Return the first complete answer of the route."""
    async with aiohttp.ClientSession(url) as http, asyncio.timeout(HANG_S):
        while True:
            async with http.get("/api/v1/clusters/default/changes", params=query) as answer:
                assert answer.status == 200, await answer.text()
                if (summary := await answer.json())["complete"]:
                    return summary
