"""Records the backups that a release saves from a real etcd; see docs/contributing/recipes.md.

Usage: python -m tests.releases.record_backups NAME PATH_OF_ITS_ETCDSCOPE
"""

import asyncio
import subprocess
import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

from pyrage import x25519

from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import encoded

BACKUPS = Path(__file__).parents[1] / "recorded" / "backups"
KEYS = 10


async def save_in_each_packing(program, work):
    """Save twice into a directory for each packing that the release has."""
    identity = x25519.Identity.generate()
    (work / "key.txt").write_text(f"{identity}\n")
    packings = {"plain": []}
    if "--compress" in await execute(program, "backup", "save", "--help"):
        packings["compressed"] = ["--compress"]
        packings["encrypted"] = ["--compress", f"--encrypt-to={identity.to_public()}"]
    async with Lab.start(LabSpec(members=1, network="loopback")) as lab:
        for number in range(KEYS):
            await lab.call("kv/put", key=encoded(b"key-%d" % number), value=encoded(b"value"))
        save = (program, "backup", "save", "--name=prod", f"--endpoints={lab.endpoints[0]}")
        for name, flags in [*packings.items()] * 2:
            await execute(*save, work / name, *flags)


async def execute(*command):
    return await asyncio.to_thread(subprocess.check_output, command, text=True)


def main(name, program):
    BACKUPS.mkdir(exist_ok=True)
    with TemporaryDirectory() as directory:
        work = Path(directory)
        asyncio.run(save_in_each_packing(program, work))
        with tarfile.open(BACKUPS / f"{name}.tar.xz", "x:xz") as archive:
            for path in sorted(filter(Path.is_file, work.rglob("*"))):
                archive.add(path, path.relative_to(work))


if __name__ == "__main__":
    main(*sys.argv[1:])
