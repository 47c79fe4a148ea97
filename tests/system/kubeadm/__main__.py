"""`make test-kubernetes`: builds the image, and follows docs/deploy.md on a real kubeadm node.

With three nodes, it checks the chat and `kubectl etcdscope` during planned work and faults.
It needs root. It is no test of pytest, because no stage of CI shall collect it.
"""

import argparse
import os
import re
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from tests.system.deploy.objects import ROOT
from tests.system.kubeadm import image
from tests.system.kubeadm.programs import link_programs
from tests.system.kubeadm.steps import SEPARATE_STEPS
from tests.system.kubeadm.three_nodes.disks import keep_logs
from tests.system.kubeadm.three_nodes.situations import SITUATIONS

from etcdscope_lab.kubeadm.sandbox import run_in_sandbox


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.system.kubeadm", description=__doc__)
    listed = f"one node: {' '.join(SEPARATE_STEPS)}; three: {' '.join(SITUATIONS)}; default: all"
    parser.add_argument("situations", nargs="*", help=listed)
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1)
    parser.add_argument("--keep", type=Path, help="folder in which the disks are kept and reused")
    parser.add_argument("--image", type=Path, help=f"archive of {image.TAG}; default: build it")
    parser.add_argument("--name", default="kubernetes", help="of the logs' folder in build/")
    given = parser.parse_args()
    known = SITUATIONS if given.nodes == 3 else SEPARATE_STEPS
    if unknown := set(given.situations) - set(known):
        parser.error(f"no situation {min(unknown)} with --nodes {given.nodes}; {listed}")
    if given.nodes == 1 and given.keep:
        parser.error("--keep needs --nodes 3")
    if not re.fullmatch(r"\w[\w-]*", given.name):
        parser.error("--name takes letters, digits and dashes")
    if os.geteuid():
        parser.error("this needs root")
    return given


def main():
    given = arguments()
    logs = ROOT / "build" / given.name
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    with (
        tempfile.TemporaryDirectory(prefix="etcdscope-kubeadm-", dir="/dev/shm") as name,
        tempfile.TemporaryDirectory(prefix="etcdscope-disks-") as on_disk,
    ):
        folder = Path(name)
        link_programs(folder / "bin")
        archive = given.image.resolve() if given.image else folder / "agent.image"
        if not given.image:
            print("building the image", flush=True)
            image.build(archive)
        # Nothing of the caller's, such as KUBECONFIG or a proxy, may reach the node.
        path = f"{folder}/bin:{Path(sys.executable).parent}:/usr/sbin:/usr/bin:/sbin:/bin"
        environ = {"PATH": path, "HOME": "/root", "LANG": "C.UTF-8", "PYTHONPATH": str(ROOT)}
        module, paths = "tests.system.kubeadm.steps", [folder, archive, logs]
        if given.nodes == 3:
            module = "tests.system.kubeadm.three_nodes"
            paths.append(Path(given.keep or on_disk, "disks").resolve())
        steps = (sys.executable, "-m", module, *map(str, paths), *given.situations)
        try:
            code = run_in_sandbox(steps, environ)
        finally:
            keep_logs(folder, logs)
            keep_logs(folder / "cluster", logs / "interrupted")
    print(f"failed; the logs are in {logs}" if code else "passed")
    return code


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
