"""Explains a text that somebody pastes into the page.

A long log takes seconds of CPU. So `etcdscope explain` reads it in a process of its own, one text
at a time: the polls stay on time, and the process can be killed.
"""

import asyncio
import sys
from asyncio.subprocess import DEVNULL, PIPE
from typing import Annotated, Final

from msgspec import Meta, Struct

from etcdscope.reference import not_a_place
from etcdscope.surfaces.explain.objects import ExplainObject
from etcdscope.surfaces.web.answers import Refusal
from etcdscope.surfaces.web.routes import Call, Route

# A foreign page can make a browser send text/plain, but not this.
_KIND: Final = "application/octet-stream"
# To wait for other texts, to arrive and to be read.
_SECONDS: Final = 30.0
_UNKNOWN: Final = "The text shows no known etcd problem. Paste more of etcd's log."


class DiagnosisQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``runs_in``: how etcd runs, one of the catalogue's places. Without it the text decides."""

    runs_in: Annotated[str, Meta(max_length=40)] = ""


def route() -> Route:
    turn = asyncio.Lock()

    async def explain(call: Call[DiagnosisQuery]) -> bytes:
        if call.request.content_type != _KIND:
            raise Refusal(415, f"Use Content-Type: {_KIND}.")
        if why := not_a_place(call.query.runs_in):
            raise Refusal(400, f"runs_in={why}")
        try:
            async with asyncio.timeout(_SECONDS), turn:
                return await _explained(await call.request.read(), call.query.runs_in)
        except TimeoutError:
            raise Refusal(503, "That took too long. Use `etcdscope explain FILE`.") from None
        except OSError as failure:
            raise Refusal(503, f"The agent cannot read the text: {failure.strerror}.") from None

    does = "The cause behind a log, an error or the output of etcdctl."
    return Route(
        "/diagnosis", does, explain, ExplainObject, DiagnosisQuery, missing=_UNKNOWN, body=_KIND
    )


async def _explained(text: bytes, runs_in: str) -> bytes:
    """Return what `explain --json` prints. Errors: Refusal, OSError."""
    place = ("--runs-in", runs_in) if runs_in else ()
    argv = (sys.executable, "-P", "-m", "etcdscope", "explain", "--json", *place, "-")
    child = await asyncio.create_subprocess_exec(*argv, stdin=PIPE, stdout=PIPE, stderr=DEVNULL)
    try:
        answer, _ = await child.communicate(text or b"\n")
    finally:
        if child.returncode is None:
            child.kill()
            await child.wait()
    if child.returncode not in (0, 1):
        raise Refusal(503, "The agent could not read the text. Use `etcdscope explain FILE`.")
    if not answer:
        raise Refusal(404, _UNKNOWN)
    return answer
