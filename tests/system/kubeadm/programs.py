"""The programs of the nodes and of their administrator."""

import shlex
import shutil
import sysconfig
from pathlib import Path

from tests import haproxy

from etcdscope_lab import firewall
from etcdscope_lab.kubeadm.node import runtime
from etcdscope_lab.programs import cache_folder, find, unpacked_packages


def link_programs(folder: Path) -> None:
    """Put the programs into a new folder; download missing ones."""
    iptables = unpacked_packages(cache_folder(), "iptables", firewall.PACKAGES)
    servers = find("kube-apiserver", "1.34").path.parent
    programs = [*servers.glob("kube*"), find("kubectl").path, find("helm").path]
    programs += [find(name, "3.5").path for name in ("etcd", "etcdctl", "etcdutl")]
    programs.append(find("weed").path)
    programs += runtime().glob("usr/bin/c*")
    shutil.copytree(Path(__file__).with_name("stand_ins"), folder)
    for program in programs:
        (folder / program.name).symlink_to(program)
    _write_script(folder / "haproxy", *haproxy.program())
    _write_script(folder / "runc", *_unpacked(runtime(), "usr/sbin/runc"))
    for name in ("iptables", "iptables-save", "iptables-restore"):
        _write_script(folder / name, *_unpacked(iptables, "usr/sbin/xtables-nft-multi"), name)


def _unpacked(root: Path, program: str) -> tuple[str, ...]:
    """Return the command that runs an unpacked program with the libraries beside it."""
    libraries = f"lib/{sysconfig.get_config_var('MULTIARCH')}"
    return (
        "env",
        f"LD_LIBRARY_PATH={root}/usr/{libraries}:{root}/{libraries}",
        f"XTABLES_LIBDIR={root}/usr/{libraries}/xtables",
        str(root / program),
    )


def _write_script(script: Path, *command: str) -> None:
    script.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    script.chmod(0o755)
