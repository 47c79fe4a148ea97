"""What a Prometheus is sent, and what of that may be shown."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.prometheus.client import PrometheusAccess, PrometheusClient, checked_url
from etcdscope.clients.prometheus.errors import PrometheusError, of_status


@pytest.fixture
async def url() -> AsyncIterator[str]:
    """A server that returns the headers: as labels, or for the query `bad` as an error."""

    async def answer(request: web.BaseRequest) -> web.Response:
        if (await request.post())["query"] == "bad":
            return web.json_response({"error": request.headers["Authorization"]}, status=401)
        return web.json_response({"data": {"result": [{"metric": dict(request.headers)}]}})

    async with RawTestServer(answer) as server:
        yield str(server.make_url(""))


async def sent(client: PrometheusClient, header: str) -> str:
    return (await client.query("up", 0.0))[0].metric[header]


async def test_tenant_user_and_password_are_sent(url: str) -> None:
    access = PrometheusAccess(url, security=Security(user="jo", password="p@ss"), tenant="blue")
    async with PrometheusClient(access) as client:
        assert await sent(client, "X-Scope-OrgID") == "blue"
        assert await sent(client, "THANOS-TENANT") == "blue"
        assert await sent(client, "Authorization") == "Basic am86cEBzcw=="


async def test_a_token_outlasts_the_replacement_of_its_file(url: str, tmp_path: Path) -> None:
    (file := tmp_path / "token").write_text("old\n")
    async with PrometheusClient(PrometheusAccess(url, token_file=file)) as client:
        file.unlink()
        assert await sent(client, "Authorization") == "Bearer old"
        file.write_text("new")
        assert await sent(client, "Authorization") == "Bearer new"


async def test_credentials_that_an_error_repeats_are_hidden(url: str, tmp_path: Path) -> None:
    (file := tmp_path / "token").write_text("secret")
    for access in (
        PrometheusAccess(url, token_file=file),
        PrometheusAccess(url, security=Security(user="jo", password="secret")),
        PrometheusAccess(url.replace("//", "//jo:secret@")),
    ):
        async with PrometheusClient(access) as client:
            with pytest.raises(PrometheusError, match=r": (Basic|Bearer) \*\*\*;"):
                await client.query("bad", 0.0)


def test_an_invalid_url_is_shown_without_its_password() -> None:
    with pytest.raises(SettingsError, match=r"^--prometheus \*\*\*@prom:9090: "):
        checked_url("--prometheus", "https://jo:sec/ret@prom:9090")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
async def test_a_token_file_from_windows_is_decoded(url, tmp_path, encoding):
    (file := tmp_path / "token").write_text("secret\r\n", encoding)
    async with PrometheusClient(PrometheusAccess(url, token_file=file)) as client:
        assert await sent(client, "Authorization") == "Bearer secret"


async def test_the_proxy_of_the_environment_is_used(url, monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", url.replace("//", "//jo:p@"))
    monkeypatch.setenv("NO_PROXY", "other.invalid")
    async with PrometheusClient(PrometheusAccess("http://prometheus.invalid:9090")) as client:
        assert await sent(client, "Host") == "prometheus.invalid:9090"
        assert await sent(client, "Proxy-Authorization") == "Basic am86cA=="
        with pytest.raises(PrometheusError, match="more data than"):
            await client.query("up", 0.0, most_bytes=10)


@pytest.mark.parametrize(
    ("fields", "why"),
    [
        pytest.param({"warnings": ["store 2 is\ndown"]}, "store 2 is down", id="Thanos"),
        pytest.param({"isPartial": True}, "a storage node did not answer", id="VictoriaMetrics"),
        pytest.param({"warnings": ["PromQL info: not a counter"]}, "", id="an annotation"),
    ],
)
async def test_a_partial_answer_is_used_and_reported(fields, why):
    async def answer(_):
        return web.json_response({"data": {"result": [{"metric": {}}]}} | fields)

    async with (
        RawTestServer(answer) as server,
        PrometheusClient(PrometheusAccess(str(server.make_url("")))) as client,
    ):
        assert len(await client.query("up", 0.0)) == 1
        assert client.take_warning().partition("partial answers: ")[2] == why
        assert not client.take_warning()


def test_a_limit_of_thanos_asks_for_a_shorter_span():
    body = b'{"error": "failed to send samples: limit 1000 violated (got 1200)"}'

    assert of_status(422, body, "thanos").too_much


def test_a_missing_tenant_is_not_taken_for_a_missing_password():
    assert of_status(401, b"no org id\n", "mimir").detail == "mimir: no org id; set --tenant."
