"""`check` reads the command lines of probes by itself, and as cyclopts would."""

import pytest

from etcdscope.app.settings import Settings
from etcdscope.cli.commands import app
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.monitor.checking import plain_flags
from etcdscope.etcd.settings import access_from


@pytest.mark.parametrize(
    "words",
    [
        "",
        "--json",
        "--endpoints a:2379",
        "--endpoints=https://a:2379,https://b:2379 --json",
        "--json --endpoints a:2379,b:2379",
    ],
)
def test_plain_flags_give_the_settings_that_cyclopts_gives(words: str) -> None:
    _, bound, _ = app.parse_args(["check", *words.split()])
    bound.apply_defaults()

    flags = plain_flags(words.split(), {})

    assert flags is not None
    assert ("json" in flags) == bound.arguments["json"]
    assert Settings(access=access_from(flags, {})[0]) == settings_of(bound.arguments["cluster"])[0]


def test_a_certificate_is_plain_too() -> None:
    words = ["--cacert", "ca.crt", "--cert=a b.crt", "--key", "a=b.key"]

    assert plain_flags(words, {}) == {"cacert": "ca.crt", "cert": "a b.crt", "key": "a=b.key"}


@pytest.mark.parametrize(
    "words",
    [
        "--help",
        "--kubernetes",
        "a:2379",
        "--endpoints",
        "--endpoints=",
        "--endpoints --json",
        "--endpoints a:2379 --endpoints b:2379",
        '--endpoints ["a:2379"]',
        "--endpoints a:2379 b:2379",
        "--json=false",
        "--user root",
    ],
)
def test_all_else_is_left_to_cyclopts(words: str) -> None:
    assert plain_flags(words.split(), {}) is None


def test_so_is_a_user_whose_password_may_have_to_be_asked_for() -> None:
    assert plain_flags([], {"ETCDCTL_USER": "root"}) is None
