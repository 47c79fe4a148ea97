"""Hosts that each founded a cluster with the same ids, and one member with two addresses."""

import asyncio
import socket
from contextlib import AsyncExitStack, asynccontextmanager, suppress

import aiohttp
import pytest
from tests.deadline import HANG_S
from tests.system.e2e.commands import run

from etcdscope_lab import children
from etcdscope_lab.programs import find

pytestmark = pytest.mark.etcd


def free_url():
    with socket.create_server(("127.0.0.1", 0)) as free:
        return f"http://127.0.0.1:{free.getsockname()[1]}"


async def until_healthy(url):
    async with asyncio.timeout(HANG_S), aiohttp.ClientSession() as http:
        while True:
            with suppress(aiohttp.ClientError):
                async with http.get(f"{url}/health") as answer:
                    if answer.ok:
                        return
            await asyncio.sleep(0.1)


@asynccontextmanager
async def founders(folder, *client_urls, pause=0.0):
    """Start one etcd for each list of URLs, with the default peer URL, which decides its ids."""
    argv = (await asyncio.to_thread(find, "etcd", "3.5")).argv
    async with AsyncExitStack() as stack:
        for number, urls in enumerate(client_urls):
            await asyncio.sleep(pause if number else 0)
            flags = (
                f"--data-dir={folder / str(number)}",
                f"--listen-client-urls={urls}",
                f"--advertise-client-urls={urls}",
                f"--listen-peer-urls={free_url()}",
                "--initial-advertise-peer-urls=http://localhost:2380",
                "--initial-cluster=default=http://localhost:2380",
            )
            log = folder / f"{number}.log"
            process = await children.spawn([*argv, *flags], lab_id=folder.name, log=log)
            stack.push_async_callback(children.end, process)
        for urls in client_urls:
            await until_healthy(urls.split(",")[0])
        yield


@pytest.mark.parametrize(
    ("pause", "flags"),
    [
        pytest.param(0.0, (), id="started together"),
        pytest.param(4.0, ("--for=10s",), id="started apart", marks=pytest.mark.live),
    ],
)
async def test_separate_clusters_are_critical_and_the_steps_save_each(tmp_path, pause, flags):
    urls = [free_url() for _ in range(3)]
    etcdctl = (await asyncio.to_thread(find, "etcdctl", "3.5")).argv
    async with founders(tmp_path, *urls, pause=pause):
        async with aiohttp.ClientSession() as http:
            for url in (*urls[1:] * 30, *urls[2:] * 30):
                await http.post(f"{url}/v3/kv/put", json={"key": "YQ=="})

        ran = await run("check", "--json", f"--endpoints={','.join(urls)}", *flags)

        serious = [one for one in ran.json["incidents"] if one["severity"] != "info"]
        assert (ran.code, [one["cause"] for one in serious]) == (2, ["clusters-separate"]), ran.json
        assert all(url in serious[0]["summary"] for url in urls)
        assert "restored" not in str(ran.json["incidents"]).replace("restored from one", "")
        save = next(step["run"] for step in serious[0]["runbook"] if step.get("run"))
        script = f'etcdctl() {{ command {" ".join(etcdctl)} "$@"; }}; {save}'
        shell = await asyncio.create_subprocess_exec("sh", "-c", script, cwd=tmp_path)
        assert await shell.wait() == 0

    assert len([*tmp_path.glob("*.db")]) == 3


async def test_one_member_at_two_addresses_is_healthy(tmp_path):
    urls = f"{free_url()},{free_url()}"
    async with founders(tmp_path, urls):
        ran = await run("check", "--json", f"--endpoints={urls}")

    assert not {"clusters-separate", "member-id-duplicate"} & {
        one["cause"] for one in ran.json["incidents"]
    }
    assert ran.code != 2
