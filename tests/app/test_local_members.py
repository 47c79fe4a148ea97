"""`upgrade` reads the configuration file and the container of a member on this machine."""

from pathlib import Path

import pytest

from etcdscope.app.local_members import with_surroundings
from etcdscope.model.commands.upgrade import StartOptions
from etcdscope.sources.procfs.files import READ_BYTES, Files

NAMED = StartOptions({"config-file": "/etc/etcd.yml"})
SCOPE = f"docker-{'a1' * 32}.scope"


def seen(folder: Path, options: StartOptions, files: dict[str, str]) -> StartOptions:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return with_surroundings(options, 7, Files(str(folder)))


@pytest.mark.parametrize(
    ("options", "path"),
    [
        (NAMED, "7/root/etc/etcd.yml"),
        (StartOptions({}, {"config-file": "etcd.yml"}), "7/cwd/etcd.yml"),
        (
            StartOptions({}, program="/usr/local/bin/k3s server"),
            "7/root/var/lib/rancher/k3s/server/db/etcd/config",
        ),
    ],
)
def test_the_file_is_read_where_the_process_sees_it(
    tmp_path: Path, options: StartOptions, path: str
) -> None:
    text = "enable-v2: true # old\nproxy: 'off'\nauth-token: jwt\nlog-outputs: [stderr]\n"

    assert seen(tmp_path, options, {path: text}).settings == {"enable-v2": "true", "proxy": "off"}


@pytest.mark.parametrize(
    "text",
    ["", "a: [", "- list", "[" * 2000, "a: b\n" * READ_BYTES, 'a: "\\UFFFFFFFF"'],
    ids=["empty", "broken", "a list", "deep", "too long", "no character"],
)
@pytest.mark.exhaustive_sampled
def test_a_file_that_cannot_be_understood_is_not_checked(tmp_path: Path, text: str) -> None:
    assert seen(tmp_path, NAMED, {"7/root/etc/etcd.yml": text}).settings is None


@pytest.mark.parametrize(
    ("theirs", "ours", "expected"),
    [
        pytest.param(f"/system.slice/{SCOPE}", "/user.slice", True, id="a container"),
        pytest.param(f"/kubepods.slice/{SCOPE}", "/user.slice", False, id="a pod"),
        pytest.param(f"/{SCOPE}", f"/{SCOPE}", False, id="the same container"),
        pytest.param("/system.slice/etcd.service", "/", False, id="a service"),
    ],
)
def test_docker_is_known_by_the_cgroup(
    tmp_path: Path, theirs: str, ours: str, *, expected: bool
) -> None:
    files = {"7/cgroup": f"0::{theirs}\n", "self/cgroup": f"0::{ours}\n"}

    assert seen(tmp_path, NAMED, files).in_docker is expected
