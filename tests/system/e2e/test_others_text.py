"""Names, keys and log lines that somebody else chose, pushed through every command."""

import asyncio
import json
import re
from collections.abc import AsyncIterator
from pathlib import Path

import grpc
import pytest
from tests.clients.etcd.servers import grpc_server
from tests.deadline import HANG_S
from tests.system.e2e.agents import Receiver, agent
from tests.system.e2e.commands import ENVIRONMENT, PROGRAM, Ran, run
from tests.system.e2e.terminals import Glass, terminal

from etcdscope.clients.etcd.proto import Message, method

pytestmark = pytest.mark.system

AT_ONCE = 4  # cold starts side by side only make each other late
FORGED = "✓ all is well"
# A window title, an erased screen, colours by a C1 code, a turned direction, an invisible space.
TRICKS = f"\x1b]0;mine\x07\x1b[2J\x9b31m\u202egnp\u200b\u2066\r\n{FORGED}\n{FORGED}\u2028{FORGED}"
NAME = f"m1{TRICKS}{'x' * 2**15}"  # polls accept no answer of over 64 KiB
HIDDEN = re.compile(r"[\x00-\x09\x0b-\x1f\x7f-\x9f\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]")
KEYS = sorted(
    [f"/registry/pods/a/{TRICKS}{'y' * 2**16}".encode(), b"/registry/pods/b/c", TRICKS.encode()]
)
HEADER = {"cluster_id": 0xCAFE, "member_id": 1, "revision": 9, "raft_term": 2}


async def _status(_: Message, __: object) -> Message:
    return method("Maintenance", "Status").answer(
        header=HEADER, version=f"3.5.30{TRICKS}", leader=1, errors=[f"alarm:{TRICKS}"], dbSize=9
    )


async def _range(asked: Message, context) -> Message:
    if not asked.serializable:  # one of two voters is no quorum
        await context.abort(grpc.StatusCode.UNAVAILABLE, "etcdserver: request timed out")
    end = asked.range_end or asked.key + b"\0"
    found = [key for key in KEYS if asked.key <= key and (end == b"\0" or key < end)]
    answer = method("KV", "Range").answer(header=HEADER, count=len(found))
    shown = [] if asked.count_only else found[: asked.limit or None]
    for key in shown:
        answer.kvs.add(key=key, value=b"v", mod_revision=3, create_revision=3, version=1)
    answer.more = len(shown) < len(found)
    return answer


@pytest.fixture
async def endpoint() -> AsyncIterator[str]:
    """A member whose every word is hostile."""
    url = ""

    async def members(_: Message, __: object) -> Message:
        answer = method("Cluster", "MemberList").answer(header=HEADER)
        answer.members.add(ID=1, name=NAME, clientURLs=[url], peerURLs=[f"http://{TRICKS}"])
        answer.members.add(ID=2, name=f"m2{TRICKS}", clientURLs=["http://127.0.0.1:1"])
        return answer

    answers = {
        ("Maintenance", "Status"): _status,
        ("Cluster", "MemberList"): members,
        ("KV", "Range"): _range,
    }
    async with grpc_server(answers) as port:
        url = f"http://127.0.0.1:{port}"
        yield url


@pytest.fixture
def log(tmp_path: Path) -> Path:
    """A log whose lines are hostile; its file is so as well."""
    said = {"level": "warn", "ts": "2026-11-22T06:49:29.250Z", "caller": f"x{TRICKS}"}
    lines = [
        {**said, "msg": f"nobody knows {TRICKS}"},
        {**said, "msg": "apply request took too long", "took": "3s", "request": f"key:{TRICKS}"},
        {**said, "level": "fatal", "msg": "failed to listen", "error": f"{TRICKS} in use"},
    ]
    path = tmp_path / f"m1{TRICKS}.log"
    path.write_text("".join(json.dumps(line) + "\n" for line in lines))
    return path


def assert_harmless(text: str, what: object) -> None:
    """Nothing that a terminal obeys or hides, no line of theirs, and not much of it."""
    assert not (found := HIDDEN.search(text)), (what, text[max(found.start() - 90, 0) :][:180])
    assert not [line for line in text.splitlines() if line.strip().startswith(FORGED)], what
    assert len(text) < 100_000, what


COMMANDS = (
    "check --endpoints {endpoint}",
    "check --verbose --endpoints {endpoint}",
    "check --json --endpoints {endpoint}",
    "registry --endpoints {endpoint}",
    "registry --csv --endpoints {endpoint}",
    "upgrade --to 3.6 --endpoints {endpoint}",
    "logs {log}",
    "logs --json {log}",
    "explain {log}",
    "explain --json {log}",
    "explain {tricks} --color=always",
    "check --endpoints {tricks}",
    "check --{tricks}",
    "registry {tricks}",
    "logs {tricks}",
)


async def test_every_command_prints_it_harmlessly(endpoint: str, log: Path) -> None:
    given = {"{endpoint}": endpoint, "{log}": str(log), "{tricks}": f"/{TRICKS}"}
    slots = asyncio.Semaphore(AT_ONCE)

    async def ran(words: str) -> Ran:
        filled = (re.sub(r"\{\w+\}", lambda m: given[m[0]], word) for word in words.split())
        async with slots:
            return await run(*filled)

    for words, one in zip(COMMANDS, await asyncio.gather(*map(ran, COMMANDS)), strict=True):
        assert one.told, words
        if "--json" in words:
            assert "31m\u202egnp\u200b" in json.dumps(one.json, ensure_ascii=False), words
            assert not HIDDEN.search(one.told), words
        else:
            assert_harmless(re.sub(r"\x1b\[[0-9;]*m", "", one.told), words)


@pytest.mark.parametrize("words", ["watch", "serve --listen 127.0.0.1:0"])
async def test_a_command_that_goes_on(words: str, endpoint: str, log: Path) -> None:
    said = bytearray()
    process = await asyncio.create_subprocess_exec(
        PROGRAM,
        *words.split(),
        f"--endpoints={endpoint}",
        f"--log=m1={log}",
        "--log-level=debug",
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
        env=ENVIRONMENT,
    )
    assert process.stdout
    async with asyncio.timeout(HANG_S):
        while b"m2" not in said or b"critical" not in said:
            piece = await process.stdout.read(2**16)
            assert piece, said.decode()
            said += piece
        process.terminate()
        said += await process.stdout.read()
        await process.wait()

    assert_harmless(said.decode(), words)


@pytest.mark.parametrize("path", ["/metrics", "/api/v1/check", "/api/v1/clusters/default"])
async def test_other_programs_get_it_harmlessly(path: str, endpoint: str) -> None:
    """Who prints an answer with curl, or a webhook's log, prints what a terminal obeys."""
    hook = Receiver()
    async with hook.open(), agent(endpoint, "--webhook", hook.url) as served:
        await hook.until(1)
        status, text, _ = await served.get(path)
        assert await served.run.end() == 0

    assert status == 200
    assert "gnp" in text
    for one in (text, *hook.texts):
        assert not HIDDEN.search(one), one[:2000]


async def test_top(endpoint: str, monkeypatch: pytest.MonkeyPatch) -> None:
    written: list[str] = []
    show = Glass.write

    def keep(glass: Glass, text: str) -> None:
        written.append(text)
        show(glass, text)

    monkeypatch.setattr(Glass, "write", keep)
    async with terminal("top", "--endpoints", endpoint) as top:
        shown = await top.until(lambda screen: "Quorum lost" in screen and "MEMBER" in screen)
        top.press("r")
        await top.until(lambda screen: "what to do" in screen)
        top.press("\x1b[H")  # Home
        await top.until(lambda screen: "timeline" in screen)

    text = "".join(written)
    assert "\x1b]0;mine" not in text
    assert not re.search(r"[\x80-\x9f\u200b-\u200f\u2028-\u202e\u2060-\u206f]", text)
    assert not [line for line in shown.splitlines() if line.strip().startswith(FORGED)]
