"""Sets up three nodes once, and starts clusters from copies of their disks."""

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from etcdscope_lab.children import run
from etcdscope_lab.kubeadm.cluster import KubeadmCluster, machines

LAB_ID = "3-nodes"  # selects the addresses, which are in the certificates
QUOTA_BYTES = 64 << 20
ETCD_FLAGS = {"quota-backend-bytes": str(QUOTA_BYTES)}


async def set_up(folder: Path, saved: Path, logs: Path) -> None:
    """Run kubeadm in `folder`, and save the disks as `saved`."""
    await run(("mkdir", "--parents", str(folder), str(saved.parent)))
    try:
        async with machines(folder, LAB_ID) as cluster:
            await cluster.install({}, ETCD_FLAGS)
    finally:
        keep_logs(folder, logs)
    incomplete = saved.with_name(f"{saved.name}.incomplete")
    shutil.rmtree(incomplete, ignore_errors=True)
    await run(("mv", str(folder), str(incomplete)))
    incomplete.rename(saved)


@asynccontextmanager
async def started(folder: Path, saved: Path, logs: Path) -> AsyncIterator[KubeadmCluster]:
    await run(("cp", "--archive", str(saved), str(folder)))
    try:
        async with machines(folder, LAB_ID) as cluster:
            yield cluster
    finally:
        keep_logs(folder, logs)
        shutil.rmtree(folder)


def keep_logs(folder: Path, logs: Path) -> None:
    for log in (*folder.glob("cp-*/*.log"), *folder.glob("cp-*/var/log/pods/*/*/*.log")):
        copy = logs / log.relative_to(folder)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(log, copy)
