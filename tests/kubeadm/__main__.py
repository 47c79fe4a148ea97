"""`make test-kubernetes`: builds the image, and follows docs/deploy.md on a real kubeadm node.

It needs root. It is no test of pytest, because no stage of CI shall collect it.
"""

import argparse
import os
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from bench.kubeadm.sandbox import run_in_sandbox
from bench.kubeadm.single_node import link_programs
from tests.deploy.objects import ROOT
from tests.kubeadm import image

LOGS = ROOT / "build/kubernetes"


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.kubeadm", description=__doc__)
    parser.add_argument("--image", type=Path, help=f"archive of {image.TAG}; default: build it")
    given = parser.parse_args()
    if os.geteuid():
        parser.error("this needs root")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    with tempfile.TemporaryDirectory(prefix="etcdscope-kubeadm-", dir="/dev/shm") as name:
        folder = Path(name)
        link_programs(folder / "bin")
        archive = given.image.resolve() if given.image else folder / "agent.image"
        if not given.image:
            print("building the image", flush=True)
            image.build(archive)
        # Nothing of the caller's, such as KUBECONFIG or a proxy, may reach the node.
        path = f"{folder}/bin:{Path(sys.executable).parent}:/usr/sbin:/usr/bin:/sbin:/bin"
        environ = {"PATH": path, "HOME": "/root", "LANG": "C.UTF-8", "PYTHONPATH": str(ROOT)}
        steps = (sys.executable, "-m", "tests.kubeadm.steps", name, str(archive), str(LOGS))
        try:
            code = run_in_sandbox(steps, environ)
        finally:
            for log in folder.glob("cp-1/*.log"):
                shutil.copy(log, LOGS)
    print(f"failed; the logs are in {LOGS}" if code else "passed")
    return code


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
