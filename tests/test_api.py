"""The public Python API, and the examples of its page."""

import asyncio
import json
import re
import subprocess
import sys
from contextlib import aclosing
from pathlib import Path

import msgspec
import pytest
from tests.deadline import HANG_S

import etcdscope
from etcdscope import api
from etcdscope.cli.commands.explain_input import explained
from etcdscope_lab.cluster import Lab, LabSpec

PAGE = Path(__file__).parents[1] / "docs" / "python.md"
EXAMPLES = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)


def python(code):
    command = [sys.executable, "-W", "error", "-c", code]
    done = subprocess.run(command, capture_output=True, text=True, timeout=2 * HANG_S, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_root_exports_the_whole_api():
    assert etcdscope.__all__ == api.__all__
    assert all(getattr(etcdscope, name) is getattr(api, name) for name in api.__all__)
    assert not hasattr(etcdscope, "check_settings")


@pytest.mark.system
def test_the_command_line_imports_neither_the_api_nor_the_extras():
    code = (
        "import sys, etcdscope.cli.command_tree, etcdscope.tools.check.command; print(*sys.modules)"
    )

    assert {"etcdscope.api", "mcp", "apprise"}.isdisjoint(python(code).split())


@pytest.mark.parametrize("text", ["quorum", "member-down", "Error: etcdserver: no leader\n"])
def test_explain_returns_what_the_command_prints_as_json(text):
    printed = json.dumps(explained([text]).object())

    assert etcdscope.explain(text) == msgspec.json.decode(printed, type=etcdscope.ExplainObject)


def test_explain_reads_no_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("a.log").write_text("etcdserver: no leader")

    assert etcdscope.explain("a.log") is None


@pytest.mark.parametrize(
    ("call", "error", "words"),
    [
        (lambda: etcdscope.check([]), etcdscope.SettingsError, "empty"),
        (lambda: etcdscope.check([], observe=-1), etcdscope.SettingsError, "observe"),
        (lambda: etcdscope.check([], observe="soon"), etcdscope.SettingsError, "observe"),
        (lambda: etcdscope.explain(b"quorum"), etcdscope.SettingsError, "text"),
        (lambda: etcdscope.explain("quorum", runs_in=3), etcdscope.SettingsError, "runs_in"),
        (lambda: etcdscope.check([], ca_cert="x"), TypeError, "ca_cert"),
        (lambda: etcdscope.check("m1:2379", runs_in="k4s"), etcdscope.SettingsError, "k3s"),
        (lambda: etcdscope.explain("quorum", runs_in="k4s"), etcdscope.SettingsError, "k3s"),
    ],
)
def test_a_wrong_argument_is_an_error(call, error, words):
    with pytest.raises(error, match=words):
        call()


WRONG_ARGUMENTS = [
    *(("observe", value) for value in ("soon", "5", None, True, float("nan"), float("inf"))),
    *(("endpoints", value) for value in (2379, b"m1:2379", [2379], ["m1:2379", None])),
    *((name, [7]) for name in api.ConnectionOptions.__annotations__),
    ("command_timeout", -1),
    ("dial_timeout", float("nan")),
    ("insecure_skip_tls_verify", "no"),
    ("kubernetes", "false"),
    ("cacert", "a\0"),
    ("kubeconfig", b"/etc/kubeconfig"),
]


@pytest.mark.parametrize(("name", "value"), WRONG_ARGUMENTS, ids=repr)
async def test_every_argument_of_a_wrong_type_is_a_settings_error(name, value):
    arguments = {"endpoints": "127.0.0.1:1", name: value}

    with pytest.raises(etcdscope.SettingsError, match=name):
        await etcdscope.check_async(**arguments)
    if name != "observe":
        with pytest.raises(etcdscope.SettingsError, match=name):
            await anext(etcdscope.watch(**arguments))


@pytest.mark.parametrize(
    "options",
    [
        {"command_timeout": "5"},
        {"dial_timeout": "0.5"},
        {"insecure_skip_tls_verify": "true"},
        {"insecure_skip_tls_verify": 0},
        {"kubernetes": 1},
        {"user": "root", "password": 1234},
    ],
    ids=repr,
)
def test_values_from_the_environment_or_from_yaml_are_accepted(options):
    settings = api._settings("127.0.0.1:1", options)

    assert settings.access.endpoints
    assert bool(settings.kubernetes) is ("kubernetes" in options)


def test_an_error_does_not_quote_a_password():
    with pytest.raises(
        etcdscope.SettingsError, match=r"^password has the type bytes; use a string"
    ):
        etcdscope.check("127.0.0.1:1", user="root", password=b"secret")


async def test_a_missing_kubeconfig_is_an_error_and_no_group_of_errors(tmp_path):
    with pytest.raises(etcdscope.SettingsError, match="absent"):
        await anext(etcdscope.watch(kubeconfig=tmp_path / "absent"))
    with pytest.raises(etcdscope.SettingsError, match="absent"):
        etcdscope.check(kubeconfig=tmp_path / "absent")


@pytest.mark.etcd
async def test_the_examples_run():
    async with Lab.start(LabSpec(version="3.5")) as lab:
        own = (code.replace("127.0.0.1:2379", lab.endpoints[0]) for code in EXAMPLES)
        checked, encoded, watched, answer = [await asyncio.to_thread(python, code) for code in own]

    assert checked.startswith("ok Healthy")
    assert len(json.loads(encoded)["members"]) == 3
    assert "healthy, leader m" in watched
    assert "systemctl stop k3s" in answer


@pytest.mark.etcd
async def test_watch_reports_a_fault_behind_tls_and_a_login_and_leaves_no_task(monkeypatch):
    async with Lab.start(LabSpec(version="3.5", tls=True, auth=True)) as lab:
        monkeypatch.setenv("ETCDCTL_DIAL_TIMEOUT", "of another cluster")
        files, tasks = lab.certificates, asyncio.all_tasks()
        options = {"cacert": files.ca, "cert": files.cert, "key": files.key}
        watching = etcdscope.watch(lab.endpoints, user="root", password=lab.password, **options)
        async with asyncio.timeout(2 * HANG_S), aclosing(watching) as events:
            while getattr(await anext(events), "verdict", "") != "ok":
                pass
            await lab.fault("kill", "m2")
            while getattr(event := await anext(events), "cause", "") != "member-down":
                pass

        assert event.subject.member == "m2"
        assert asyncio.all_tasks() <= tasks
