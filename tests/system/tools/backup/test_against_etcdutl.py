"""Whatever `backup verify` calls sound, etcdutl can read and restore.

For a long run: DAMAGE_CASES=500 pytest -s tests/system/tools/backup/test_against_etcdutl.py
"""

import asyncio
import os
import subprocess
from collections import Counter
from random import Random
from tempfile import TemporaryDirectory

import pytest
from tests.deadline import HANG_S
from tests.system.tools.backup.damages import KINDS, Layout
from tests.system.tools.backup.test_live import execute
from tests.tools.backup.test_verify import with_checksum

from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.settings import Access
from etcdscope.tools.backup.results import no_progress
from etcdscope.tools.backup.verify import check_file
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

CASES = int(os.environ.get("DAMAGE_CASES", "60"))
pytestmark = [pytest.mark.etcd, pytest.mark.timeout(600 + 2 * CASES)]


async def real_snapshots(directory):
    """Save a member when it is empty, filled, compacted and defragmented."""
    random, paths = Random(0), []
    async with (
        Lab.start(LabSpec(members=1, network="loopback")) as lab,
        Clients(Access(tuple(lab.endpoints))).caller(lab.endpoints[0], HANG_S) as caller,
    ):

        async def save(name):
            paths.append(directory / name)
            target = f"--endpoints={lab.endpoints[0]}"
            await execute(*find("etcdctl").argv, target, "snapshot", "save", paths[-1])

        await save("empty")
        await caller.once("Lease", "LeaseGrant", TTL=3600)
        for _ in range(20):
            sizes = {
                key: random.choice([20, 200] * 20 + [9000])
                for key in random.sample(range(3000), 100)
            }
            puts = [{"key": b"%d" % key, "value": b"v" * size} for key, size in sizes.items()]
            await caller.once("KV", "Txn", success=[{"request_put": put} for put in puts])
        await save("filled")
        await caller.once("KV", "DeleteRange", key=b"1", range_end=b"15")
        await caller.once("KV", "Compact", revision=22, physical=True)
        await save("compacted")
        await caller.once("Maintenance", "Defragment")
        await save("defragmented")
    return paths


def status_of(path):
    return check_file(path, "", no_progress)[0].status


def etcdutl_error(etcdutl, path):
    with TemporaryDirectory(dir=path.parent) as directory:
        for words in (["status"], ["restore", f"--data-dir={directory}/data"]):
            command = [*etcdutl, "snapshot", *words, path]
            done = subprocess.run(command, capture_output=True, timeout=HANG_S, check=False)
            if done.returncode:
                return words[0], done.stderr[:1500]
    return None


def compare(paths, case):
    etcdutl, layouts = find("etcdutl").argv, [*map(Layout, paths)]
    for layout in layouts:
        for data in (layout.data, layout.with_freelist):
            case.write_bytes(with_checksum(data))
            assert (status_of(case), etcdutl_error(etcdutl, case)) == ("sound", None)
    counts, missed = Counter(), []
    for seed in range(CASES):
        random, kind = Random(seed), KINDS[seed % len(KINDS)]
        case.write_bytes(with_checksum(random.choice(layouts[1:]).damaged(kind, random)))
        status = status_of(case)
        counts[kind, status] += 1
        if status != "damaged" and (error := etcdutl_error(etcdutl, case)):
            missed.append((seed, kind, error))
    return counts, missed


async def test_no_damaged_snapshot_passes_that_etcdutl_rejects(tmp_path):
    paths = await real_snapshots(tmp_path)

    counts, missed = await asyncio.to_thread(compare, paths, tmp_path / "case.db")

    print(*sorted(counts.items()), *missed, sep="\n")  # noqa: T201 - the result of a long run
    assert missed == []
    assert {status for _, status in counts} == {"sound", "damaged"}
