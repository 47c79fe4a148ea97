"""Builds the agent's image without a container engine, as an archive that containerd imports.

The steps are those of the Containerfile. The base is not the official image of Python, but the same
release of Debian with its own Python. It is downloaded once, into the cache of programs.
"""

import functools
import os
import subprocess
import tempfile
import zlib
from pathlib import Path

from tests.system.deploy.container import Build, Stage
from tests.system.deploy.objects import DEPLOY, ROOT

from etcdscope import __version__
from etcdscope_lab.debian import PrivateApt, machine_source
from etcdscope_lab.kubeadm.images import write_archive
from etcdscope_lab.programs import cache_folder, finder, unpacking

TAG = f"registry.example/etcdscope:{__version__}"  # as in docs/deploy.md
SUITE = "trixie"
# The official image has these too. Wheels may rely on libstdc++.
SYSTEM = ("base-files", "coreutils", "dash", "libstdc++6", "netbase")
PACKAGES = (*SYSTEM, "python-is-python3", "python3-venv")
# How this machine reaches a package index.
NETWORK_SETTINGS = ("/etc/hosts", "/etc/pip.conf", "/etc/resolv.conf", "/etc/ssl/certs")


@functools.cache
def base():
    """Return the root directory of the base image."""
    place = cache_folder() / f"python-base-{SUITE}-{zlib.crc32(' '.join(PACKAGES).encode()):x}"
    with finder(cache_folder()).exclusive(print):
        if not place.exists():
            with unpacking(place) as into:
                _unpack_with_dependencies(into)
    return place


def _unpack_with_dependencies(into):
    apt = PrivateApt(cache_folder() / f".apt-{SUITE}", machine_source(), SUITE)
    apt.refresh()
    with tempfile.TemporaryDirectory() as archives:
        settings = ("-c", apt.folder / "apt.conf", "-o", f"Dir::Cache::archives={archives}")
        install = ("install", "-qq", "--download-only", "--no-install-recommends", *PACKAGES)
        subprocess.run(["apt-get", *settings, *install], check=True)
        for archive in sorted(Path(archives).glob("*.deb")):
            subprocess.run(["dpkg-deb", "--extract", archive, into], check=True)


class DebianStage(Stage):
    def lay_out(self):
        subprocess.run(["cp", "--archive", base(), self.root], check=True)
        for path in self.borrowed():
            if Path(path).is_dir():
                self.at(path).mkdir(parents=True, exist_ok=True)
            else:
                self.at(path).touch()
        self.environ["PATH"] = "/usr/local/bin:/usr/bin:/bin"

    def borrowed(self):
        wheels = os.environ.get("PIP_FIND_LINKS", "").split()
        return [path for path in (*NETWORK_SETTINGS, *wheels) if Path(path).exists()]


def build(archive):
    with tempfile.TemporaryDirectory(dir=archive.parent) as stages:
        image = Build(DEPLOY / "container/Containerfile", ROOT, Path(stages), DebianStage).image
        tar = ["tar", "--create", "--numeric-owner", "--directory", image.root, "."]
        layer = subprocess.run(tar, stdout=subprocess.PIPE, check=True).stdout
    settings = {
        "User": image.user,
        "Env": [f"{name}={value}" for name, value in image.environ.items()],
        "Entrypoint": image.entrypoint,
        "Cmd": image.command,
    }
    write_archive(archive, TAG, layer, settings)
