"""The programs that the person's shells have on their PATH. Any other one is not found."""

import shlex
import shutil
import sys

from tests.system.drill.shell import STAND_IN
from tests.system.tools.undelete.control_plane import VERSION as KUBERNETES

from etcdscope_lab.firewall import restore_argv
from etcdscope_lab.programs import find

# All hosts of a drill share one machine, so the real ones would act on the wrong processes.
PLAYED = ("systemctl", "journalctl", "pidof", "ps", "iotop")
ORDINARY = (
    *("awk", "cat", "chown", "cksum", "cp", "cut", "date", "df", "du", "env", "grep", "head"),
    *("ls", "mkdir", "mv", "openssl", "rmdir", "sed", "sh", "sleep", "sort", "ss", "stty", "tail"),
    *("tee", "timeout", "tr", "uniq", "wc", "xargs"),
)


def fetch(setup):
    """Return the command of each program that is not ordinary. This may download them."""
    restore_argv()
    find("etcd", setup.etcd)
    wanted = {"etcdctl": setup.etcd} | dict.fromkeys(setup.programs)
    if setup.backups:
        find("weed")
    if setup.etcd != "3.4":
        wanted["etcdutl"] = setup.etcd
    if setup.kubernetes or setup.beside == "API server":
        find("kube-apiserver", KUBERNETES)
        find("kube-controller-manager", KUBERNETES)
        wanted["kubectl"] = None
    found = {name: find(name, version).argv for name, version in wanted.items()}
    return found | {"etcdscope": (sys.executable, "-m", "etcdscope")}


def install(setup, directory):
    directory.mkdir()
    scripts = dict.fromkeys(PLAYED, STAND_IN)
    for name, argv in fetch(setup).items():
        scripts[name] = f'#!/bin/sh\nexec {shlex.join(argv)} "$@"\n'
    for name, script in scripts.items():
        (directory / name).write_text(script)
        (directory / name).chmod(0o755)
    for name in ORDINARY:
        if path := shutil.which(name):
            (directory / name).symlink_to(path)
