"""`upgrade` reads the configuration file of a member on this machine."""

from pathlib import Path

import pytest

from etcdscope.agent.sources.procfs.files import READ_BYTES, Files
from etcdscope.model.values.start import StartOptions
from etcdscope.tools.upgrade.local_members import with_config_file

NAMED = StartOptions({"config-file": "/etc/etcd.yml"})


def seen(folder: Path, options: StartOptions, files: dict[str, str]) -> StartOptions:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return with_config_file(options, 7, Files(str(folder)))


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
