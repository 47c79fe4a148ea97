"""Who may change a real agent that has no configured token, and how it serves TLS."""

import asyncio
import shutil
import ssl
import stat
from datetime import timedelta
from urllib.parse import urlsplit

import aiohttp
import pytest
from tests.clients.etcd.servers import free_port
from tests.system.e2e.agents import agent, configured
from tests.system.e2e.commands import run

from etcdscope_lab.certificates import Authority

pytestmark = pytest.mark.system

NOWHERE = "127.0.0.1:1"
SILENCE = ("silence", "add", 'severity="critical"', "--comment", "work")


async def changes(served):
    """Yield the method and URL of every request that is no GET, by the agent's own description."""
    for path, operations in (await served.ask("/openapi.json"))["paths"].items():
        concrete = path.replace("{cluster}", "a").replace("{", "").replace("}", "")
        for method in operations.keys() - {"get"}:
            yield method.upper(), f"{served.url}/api/v1{concrete.removeprefix('/api/v1')}"


@pytest.mark.parametrize("workers", ["1", "2"])
async def test_only_the_agents_user_can_change_it(workers, tmp_path, state_home):
    config = tmp_path / "etcdscope.toml"
    config.write_text("".join(f"[clusters.{name}]\nendpoints = '{NOWHERE}'\n" for name in "ab"))
    async with configured("--config", config, "--workers", workers) as served:
        refused = {}
        async for method, url in changes(served):
            async with aiohttp.request(method, url, json={}) as answer:
                refused[url.rpartition("/v1")[2]] = answer.status
        token = await served.write_token()
        # Under sudo or systemd, a command has another home than the agent.
        added = await run(*SILENCE, "--agent", served.url, XDG_STATE_HOME=str(tmp_path))
        metrics, *_ = await served.get("/metrics")
        (listed,) = (await served.ask("/silences"))["silences"]

    del refused["/diagnosis"]  # it keeps nothing
    assert refused.pop("/logs/member") in (403, 404)  # workers need the name of a cluster
    assert refused.keys() >= {"/silences", "/receivers/test", "/clusters/a/logs/member"}
    assert {*refused.values()} == {403}, refused
    assert (added.code, listed["comment"], metrics) == (0, "work", 200), added.told
    assert token not in str(served.run) + added.told
    files = [*tmp_path.rglob("write-token"), *state_home.rglob("write-token")]
    assert all(stat.S_IMODE(file.stat().st_mode) == 0o600 for file in files)


async def test_the_generated_token_is_found_behind_a_read_token_and_outlasts_a_restart(state_home):
    async with agent(NOWHERE, ETCDSCOPE_TOKEN="reader") as served:
        added = await run(*SILENCE, "--agent", served.url)
        status, text, headers = await served.get("/api/v1/silences")
    (file,) = state_home.rglob("write-token")
    before = file.read_text().strip()

    async with agent(NOWHERE) as served:
        assert await served.write_token() == before
    assert added.code == 0, added.told
    assert (status, "write-token" in f"{text} {headers}") == (401, False)


async def test_the_agent_serves_tls_and_follows_a_renewal(tmp_path):
    old, new = (
        Authority(tmp_path / name).issue("agent", ["127.0.0.1"], timedelta(days=1))
        for name in ("old", "new")
    )

    async def status(ca):
        connector = aiohttp.TCPConnector(ssl=ssl.create_default_context(cafile=ca))
        async with (
            aiohttp.ClientSession(connector=connector) as session,
            session.get(f"{served.url}/metrics") as answer,
        ):
            return answer.status

    flags = ("--listen", f"127.0.0.1:{free_port()}", "--listen-cert", old.cert)
    async with agent(NOWHERE, *flags, "--listen-key", old.key) as served:
        _, silent = await asyncio.open_connection("127.0.0.1", urlsplit(served.url).port)
        added = await run(*SILENCE, "--agent", served.url, SSL_CERT_FILE=str(old.ca))
        plain = await run(*SILENCE, "--agent", served.url.replace("https", "http"))
        untrusted = await run(*SILENCE, "--agent", served.url)
        local = await run(*SILENCE)
        shutil.copy(new.cert, old.cert)
        halfway = await status(old.ca)
        shutil.copy(new.key, old.key)
        renewed = await status(new.ca)
        assert await served.run.end() == 0
        silent.close()

    assert (added.code, halfway, renewed) == (0, 200, 200), added.told
    assert (plain.code, "https://" in plain.err) == (1, True), plain.told
    assert (untrusted.code, "SSL_CERT_FILE" in untrusted.err) == (1, True), untrusted.told
    assert local.code == 0, local.told
    assert "Traceback" not in str(served.run)


async def test_a_key_of_another_certificate_is_refused_at_the_start(tmp_path):
    authority = Authority(tmp_path / "ca")
    one, other = (authority.issue(name, [], timedelta(days=1)) for name in "ab")

    ran = await run("serve", "--listen-cert", one.cert, "--listen-key", other.key)

    assert ran.code == 64
    assert "the key belongs to another certificate" in ran.err
