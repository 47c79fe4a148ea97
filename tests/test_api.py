"""The public Python API, and the examples of its page."""

import json
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest
from tests.deadline import HANG_S

import etcdscope
from etcdscope import api
from etcdscope.cli.commands.explain_input import explained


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
