import re
import subprocess

import pytest
from tests.deadline import HANG_S

from etcdscope.core.reference import flags
from etcdscope.tools.explain.answers import answer_text
from etcdscope_lab.programs import find

LISTED = re.compile(r"^ +--([\w-]+)(?: '?(.*?)'?)?$", re.MULTILINE)

REMOVED = re.compile(r"etcd 3\.\d+ (?:removed|has no flag) ")

# etcd takes these, but its help gives no default.
UNLISTED = {
    "3.4": {
        "config-file",
        "enable-grpc-gateway",
        "experimental-enable-lease-checkpoint-persist",
        "unsafe-no-fsync",
    },
    "3.5": {"config-file", "enable-grpc-gateway", "experimental-stop-grpc-service-on-defrag"},
}


def etcd(series: str, *words: str) -> str:
    command = (str(find("etcd", series).path), *words)
    done = subprocess.run(command, capture_output=True, text=True, timeout=HANG_S, check=True)
    return done.stdout + done.stderr


def numbers(release: str) -> list[int]:
    return [int(part) for part in release.split(".")]


def default_in(release: str, default: str | dict[str, str]) -> str | None:
    """Return None if the release does not have the flag."""
    if isinstance(default, str):
        return default
    reached = [since for since in default if numbers(since) <= numbers(release)]
    return default[max(reached, key=numbers)] if reached else None


@pytest.mark.etcd
@pytest.mark.parametrize("series", UNLISTED)
def test_names_and_defaults_are_those_of_etcds_help(series: str) -> None:
    release = etcd(series, "--version").split()[2]
    listed = dict(LISTED.findall(etcd(series, "--help")))
    ours = {n: default_in(release, d) for one in flags().values() for n, d in one.defaults.items()}
    unlisted = [f"--{name}={ours.pop(name)}" for name in UNLISTED[series]]

    assert ours == {name: listed.get(name) for name in ours}
    assert release in etcd(series, *unlisted, "--version")


def has_answer(name: str) -> bool:
    """Without its own page, a flag needs the message of the release that removed it."""
    page = answer_text(f"--{name}")
    if page is None:
        return False
    is_removed = page.name.endswith(f" -{name}") and bool(REMOVED.match(page.says))
    return page.name == f"--{name}" or is_removed


@pytest.mark.etcd
@pytest.mark.parametrize("series", UNLISTED)
def test_every_flag_in_etcds_help_has_an_answer(series: str) -> None:
    names = re.findall(r"^\s+--([\w-]+)", etcd(series, "--help"), re.MULTILINE)

    assert len(names) > 50
    assert [name for name in names if not has_answer(name)] == []
