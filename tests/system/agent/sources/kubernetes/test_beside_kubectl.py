"""The real kubectl and etcdscope get the same kubeconfig and flags, and must log in alike."""

import asyncio
import json
import os
import signal
from contextlib import asynccontextmanager

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from tests.agent.sources.kubernetes.test_kubeconfig import config, plugin, written
from tests.clients.kubernetes.stacked import authority, server_context

from etcdscope.agent.wiring.connection import _kubectl_flags
from etcdscope.cli.command_tree import app, extend
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import credentials
from etcdscope.inputs.errors import SettingsError
from etcdscope_lab.programs import find

VERSION = "client.authentication.k8s.io/v1"
CREDENTIAL = {"kind": "ExecCredential", "apiVersion": VERSION, "status": {"token": "t"}}
JSON = f"echo '{json.dumps(CREDENTIAL)}'"
YAML = rf"printf 'kind: ExecCredential\napiVersion: {VERSION}\nstatus:\n  token: t\n'"


def kubernetes_settings(*flags):
    extend()
    _, arguments, _ = app.parse_args(["check", *map(str, flags)])
    settings, _ = settings_of(arguments.arguments["cluster"])
    return settings.kubernetes


class Api:
    """``logins``: the headers of each request that say who sends it."""

    def __init__(self, folder):
        self.folder, self.files, self.logins, self.url = folder, authority(folder), [], ""
        self.is_released = asyncio.Event()

    async def answer(self, request):
        prefixes = ("Authorization", "Impersonate")
        self.logins.append(sorted(h for h in request.headers.items() if h[0].startswith(prefixes)))
        if request.path == "/hangs":
            await self.is_released.wait()
        return web.json_response({})

    def flags(self, user, *more):
        cluster = {"server": self.url, "certificate-authority": str(self.files.ca)}
        users = [{"name": "u", "user": user}]
        filed = config(clusters=[{"name": "c", "cluster": cluster}], users=users)
        return ("--kubeconfig", str(written(self.folder, filed)), *more)

    def exec_user(self, script):
        command = plugin(self.folder, script).command
        return {"exec": {"command": command, "apiVersion": VERSION, "interactiveMode": "Never"}}

    async def kubectl(self, flags, path="/version"):
        words = (*flags, f"--cache-dir={self.folder}", "get", "--raw", path)
        quiet = {"stdout": asyncio.subprocess.DEVNULL, "stderr": asyncio.subprocess.DEVNULL}
        process = await asyncio.create_subprocess_exec(find("kubectl").path, *words, **quiet)
        return await process.wait()

    async def etcdscope(self, flags, path="/version"):
        async with KubernetesClient(credentials(kubernetes_settings(*flags))) as client:
            await client.get(path)


@asynccontextmanager
async def serving(folder):
    api = Api(folder)
    server = RawTestServer(api.answer)
    await server.start_server(ssl=server_context(api.files))
    api.url = str(server.make_url(""))
    try:
        yield api
    finally:
        api.is_released.set()
        await server.close()


@pytest.mark.system
async def test_a_plugin_may_print_yaml(tmp_path):
    async with serving(tmp_path) as api:
        flags = api.flags(api.exec_user(YAML))
        assert await api.kubectl(flags) == 0
        await api.etcdscope(flags)

    assert api.logins == [[("Authorization", "Bearer t")]] * 2


@pytest.mark.system
async def test_a_plugin_may_leave_a_helper_that_holds_its_standard_error(tmp_path):
    script = f"sleep 120 > /dev/null & echo $! >> {tmp_path}/helpers; {JSON}"
    async with serving(tmp_path) as api:
        flags = api.flags(api.exec_user(script))
        try:
            assert await api.kubectl(flags) == 0
            await api.etcdscope(flags)
        finally:
            for pid in (tmp_path / "helpers").read_text().split():
                os.kill(int(pid), signal.SIGKILL)

    assert api.logins == [[("Authorization", "Bearer t")]] * 2


@pytest.mark.system
@pytest.mark.parametrize("beside", ["certificate", "token", "password"])
async def test_a_plugin_is_not_run_beside_another_credential(tmp_path, beside):
    async with serving(tmp_path) as api:
        others = {
            "certificate": {
                "client-certificate": str(api.files.cert),
                "client-key": str(api.files.key),
            },
            "token": {"token": "own"},
            "password": {"username": "jo", "password": "secret"},
        }
        flags = api.flags(api.exec_user(f"touch {tmp_path}/ran; exit 1") | others[beside])
        assert await api.kubectl(flags) == 0
        await api.etcdscope(flags)

    theirs, ours = api.logins
    assert ours == theirs
    assert not (tmp_path / "ran").exists()


@pytest.mark.system
@pytest.mark.parametrize(
    "more",
    [
        ("--as", "jo"),
        ("--as-group", "b"),
        ("--as=jo", "--as-group=b,c", "--as-group=d e", "--as-uid=7"),
    ],
    ids=["user", "group", "all"],
)
async def test_the_flags_and_a_printed_command_impersonate_the_same_user(tmp_path, more):
    async with serving(tmp_path) as api:
        flags = api.flags({"token": "t", "as": "guest", "as-groups": ["a"], "as-uid": "1"}, *more)
        assert await api.kubectl(flags) == 0
        await api.etcdscope(flags)
        assert await api.kubectl(_kubectl_flags(kubernetes_settings(*flags), "", {})) == 0

    theirs, ours, printed = api.logins
    assert ours == theirs == printed


@pytest.mark.system
async def test_a_request_ends_at_the_request_timeout(tmp_path):
    async with serving(tmp_path) as api:
        flags = api.flags({"token": "t"}, "--request-timeout=200ms")
        assert await api.kubectl(flags, "/hangs") == 1
        with pytest.raises(KubernetesError, match=r"in 0\.2 s \(--request-timeout\)"):
            await api.etcdscope(flags, "/hangs")


@pytest.mark.parametrize(("text", "seconds"), [("0", None), ("5", 5), ("1m30s", 90)])
def test_the_request_timeout_is_written_as_for_kubectl(text, seconds):
    assert kubernetes_settings("--kubernetes", "--request-timeout", text).request_seconds == seconds


def test_a_service_account_impersonates_too(tmp_path):
    (tmp_path / "token").write_text("t")
    pod = {"KUBERNETES_SERVICE_HOST": "127.0.0.1"}

    found = credentials(kubernetes_settings("--as", "jo"), pod, tmp_path)

    assert found.impersonation == (("Impersonate-User", "jo"),)
    assert found.kubectl_flags == ("--as=jo",)
    with pytest.raises(SettingsError, match="need a user in --as"):
        credentials(kubernetes_settings("--as-group", "a"), pod, tmp_path)
