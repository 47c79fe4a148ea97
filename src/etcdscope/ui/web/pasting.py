"""Explains a text that somebody pastes into the page.

A long log takes seconds of CPU. So `etcdscope explain` reads it in a process of its own, one text
at a time: the polls stay on time, and the process can be killed.
"""

import asyncio
import sys
from asyncio.subprocess import DEVNULL, PIPE
from typing import Annotated, Final

from msgspec import Meta, Struct

from etcdscope.core.reference import not_a_place
from etcdscope.tools.explain.objects import ExplainObject
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, Route

# A foreign page can make a browser send text/plain, but not this.
_MEDIA_TYPE: Final = "application/octet-stream"
# To wait for other texts, to arrive and to be read.
_TIMEOUT_SECONDS: Final = 30.0
_UNKNOWN: Final = "The text shows no known etcd problem. Paste more of etcd's log."


class DiagnosisQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``runs_in``: how etcd runs, one of the catalogue's places. Without it the text decides."""

    runs_in: Annotated[str, Meta(max_length=40)] = ""


def route() -> Route:
    lock = asyncio.Lock()

    async def explain(call: Call[DiagnosisQuery]) -> bytes:
        if call.request.content_type != _MEDIA_TYPE:
            raise Refusal(415, f"Use Content-Type: {_MEDIA_TYPE}.")
        if problem := not_a_place(call.query.runs_in):
            raise Refusal(400, f"runs_in={problem}")
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS), lock:
                return await _run_explain(await call.request.read(), call.query.runs_in)
        except TimeoutError:
            raise Refusal(503, "That took too long. Use `etcdscope explain FILE`.") from None
        except OSError as failure:
            raise Refusal(503, f"The agent cannot read the text: {failure.strerror}.") from None

    summary = "The cause behind a log, an error or the output of etcdctl."
    return Route(
        "/diagnosis",
        summary,
        explain,
        ExplainObject,
        DiagnosisQuery,
        missing=_UNKNOWN,
        body=_MEDIA_TYPE,
    )


async def _run_explain(text: bytes, runs_in: str) -> bytes:
    """Return what `explain --json` prints. Errors: Refusal, OSError."""
    platform = ("--runs-in", runs_in) if runs_in else ()
    argv = (sys.executable, "-P", "-m", "etcdscope", "explain", "--json", *platform, "-")
    child = await asyncio.create_subprocess_exec(*argv, stdin=PIPE, stdout=PIPE, stderr=DEVNULL)
    try:
        output, _ = await child.communicate(text or b"\n")
    finally:
        if child.returncode is None:
            child.kill()
            await child.wait()
    if child.returncode not in (0, 1):
        raise Refusal(503, "The agent could not read the text. Use `etcdscope explain FILE`.")
    if not output:
        raise Refusal(404, _UNKNOWN)
    return output
