"""How members were started, and what their files hold."""

import json
from pathlib import Path

import pytest
from tests.agent.sources.fakes import FakePages
from tests.clients.etcd.bolt.written import Pairs, Written

from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.start_options import (
    LocalMember,
    fetch_start_options,
    fetch_v2_keys,
    is_snapshot,
    read_files,
)

MEMBERS: Pairs = (
    (b"8e9e05c52164694d", b'{"id":1,"name":"m1"}'),
    (b"00000000000000a1", b'{"id":2,"name":"m2","isLearner":true}'),
)
LEARNERS = {"8e9e05c52164694d": False, "a1": True}
URL = "http://10.0.0.1:2379/page"


def database(path: Path, *, trailer: bool) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    buckets = {b"members": MEMBERS, b"auth": ((b"authEnabled", b"\1"),)}
    path.write_bytes(Written().database(buckets, trailer=trailer))
    return path


# --- asked -----------------------------------------------------------------------------------


async def test_the_command_line_is_kept_without_secrets() -> None:
    words = ["/usr/bin/etcd", "--name=m1", "--enable-v2", "--auth-token=jwt,secret"]
    found = await fetch_start_options(FakePages(json.dumps({"cmdline": words}).encode()), URL)

    assert found
    assert (found.program, found.flags) == ("/usr/bin/etcd", {"name": "m1", "enable-v2": "true"})
    assert found.variables is None


async def test_the_flags_of_k3s_are_not_those_of_etcd() -> None:
    page = FakePages(b'{"cmdline": ["/usr/local/bin/k3s", "server", "--debug"]}')
    found = await fetch_start_options(page, URL)

    assert found
    assert found.flags == {}


@pytest.mark.parametrize("page", [FakePages(status=404), FakePages(b"<html>"), FakePages(b"{}")])
async def test_what_is_not_served_is_not_known(page: FakePages) -> None:
    assert await fetch_start_options(page, URL) is None
    assert await fetch_v2_keys(page, URL) == ()


async def test_the_v2_api_lists_its_root() -> None:
    answer = b'{"action":"get","node":{"dir":true,"nodes":[{"key":"/old","dir":true}]}}'

    assert await fetch_v2_keys(FakePages(answer), URL) == ("/old",)


# --- files -----------------------------------------------------------------------------------


def test_a_snapshot_has_members_and_says_nothing_of_v2(tmp_path: Path) -> None:
    path = database(tmp_path / "backup.db", trailer=True)
    found = read_files(path)

    assert is_snapshot(path)
    assert found.members[0].learners == LEARNERS
    assert found.members[0].auth_on
    assert found.v2 == ()


def test_a_database_in_use_leads_to_its_directory(tmp_path: Path) -> None:
    path = database(tmp_path / "member" / "snap" / "db", trailer=False)

    assert not is_snapshot(path)
    for given in (path, tmp_path):
        found = read_files(given)
        assert found.members[0].learners == LEARNERS
        assert [one.path for one in found.v2] == [str(tmp_path)]


def test_a_directory_without_a_database_is_noted(tmp_path: Path) -> None:
    (note,) = read_files(tmp_path).notes

    assert "no such file" in note


# --- a member of this machine ----------------------------------------------------------------


@pytest.fixture
def proc(tmp_path: Path) -> Files:
    """Give process 7, whose data directory is /data in its root."""
    place = tmp_path / "proc" / "7"
    place.mkdir(parents=True)
    (place / "cmdline").write_bytes(b"etcd\0--data-dir\0/data\0")
    (place / "environ").write_bytes(b"HOME=/\0ETCD_ENABLE_V2=true\0ETCD_DISCOVERY_PASSWORD=x\0")
    database(place / "root" / "data" / "member" / "snap" / "db", trailer=False)
    return Files(str(tmp_path / "proc"), str(tmp_path / "sys"))


def test_a_member_of_this_machine_shows_its_variables_and_files(proc: Files) -> None:
    member = LocalMember("a1", 7, proc)
    options, files = member.options(), member.files()

    assert options
    assert options.flags == {"data-dir": "/data"}
    assert options.variables == {"enable-v2": "true"}
    assert [(one.member, one.learners) for one in files.members] == [("a1", LEARNERS)]
    assert [one.member for one in files.v2] == ["a1"]


def test_a_process_that_is_gone_shows_nothing(proc: Files) -> None:
    assert LocalMember("a1", 8, proc).options() is None


def test_an_environment_that_is_not_ours_is_not_known(proc: Files) -> None:
    (environ := Path(proc.proc, "7", "environ")).unlink()
    environ.mkdir()  # no one reads it, root neither
    proc.denied.add("environment")
    options = LocalMember("a1", 7, proc).options()

    assert options
    assert options.variables is None
