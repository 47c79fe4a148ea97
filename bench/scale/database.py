"""Writes the keys of a Kubernetes cluster as pages of bbolt, and starts real members on them.

Requests would take many minutes. The file has no other buckets, so any new cluster can take it.
"""

import asyncio
import random
import shutil
import time
from collections import Counter
from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from itertools import accumulate, islice
from pathlib import Path
from string import ascii_lowercase
from typing import BinaryIO

import msgspec
from tests.clients.etcd.bolt.written import Put, branch, leaf, message_of, meta

from bench.changes import field
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.bolt.pages import BUCKET, HEADER
from etcdscope.model.records import replace
from etcdscope_lab.cluster import Lab

NAMESPACES = 3_000
# The other numbers are those of the large cluster.
OBJECTS, DEFINITIONS, NODES, REVISIONS = 560_000, 400, 2_000, 60_000
WRITES_PER_SECOND = 100
DELETED_PREFIX, DELETED_KEYS = "/app/shop/", 500
# The resource, its percentage of the objects, and the size of a value. "" is a custom resource.
KINDS = (
    ("pods", 25, 5_500),
    ("events", 20, 800),
    ("replicasets", 12, 3_500),
    ("secrets", 9, 3_500),
    ("configmaps", 8, 4_500),
    ("deployments", 4, 4_000),
    ("endpointslices", 4, 1_300),
    ("services/specs", 3, 1_000),
    ("serviceaccounts", 2, 400),
    ("rolebindings", 2, 700),
    ("jobs", 3, 3_000),
    ("", 8, 2_500),
)
PAGE_BYTES, LEAF_ENTRIES, BRANCH_ENTRIES = 4096, 4, 100
FREELIST_PAGE, IS_FREELIST = 2, 0x10


class Database(msgspec.Struct, frozen=True):
    """``root``: the page of the bucket of keys. ``ended_at``: the time of the last write."""

    path: str
    root: int
    compacted: int
    ended_at: int

    @property
    def size(self) -> int:
        return Path(self.path).stat().st_size


def built(directory: Path, scale: float) -> Database:
    """Return the database of that share of the large size. Build it unless it is there."""
    path, description = directory / f"keys-{scale:g}.db", directory / f"keys-{scale:g}.json"
    if not description.exists():
        description.write_bytes(msgspec.json.encode(_build(path, scale)))
    found = msgspec.json.decode(description.read_bytes(), type=Database)
    return replace(found, path=str(path))


def _build(path: Path, scale: float) -> Database:
    dice, ended_at = random.Random(7), int(time.time())
    sizes = dict(_objects(dice, scale))
    entries = _entries(sizes, int(REVISIONS * scale), ended_at, dice)
    with path.open("wb") as file:
        file.write(bytes((FREELIST_PAGE + 1) * PAGE_BYTES))
        level = []
        while pairs := list(islice(entries, LEAF_ENTRIES)):
            level.append((pairs[0][0], _append(file, partial(leaf, pairs=pairs))))
        while len(level) > 1:
            groups = [level[n : n + BRANCH_ENTRIES] for n in range(0, len(level), BRANCH_ENTRIES)]
            level = [(one[0][0], _append(file, partial(branch, children=one))) for one in groups]
    return Database(str(path), level[0][1], len(sizes) + 1, ended_at)


def _objects(dice: random.Random, scale: float) -> Iterator[tuple[str, int]]:
    """Yield each key with the size of its value."""
    customs = []
    for number in range(int(DEFINITIONS * scale)):
        group, plural = f"{ascii_lowercase[number % 20]}pp.example.org", f"kind{number}s"
        customs.append(f"{group}/{plural}")
        yield f"/registry/apiextensions.k8s.io/customresourcedefinitions/{plural}.{group}", 20_000
    for number in range(NAMESPACES):
        yield f"/registry/namespaces/team-{number}", 400
    for number in range(int(NODES * scale)):
        yield f"/registry/leases/kube-node-lease/node-{number}", 500
    for number in range(DELETED_KEYS):
        yield f"{DELETED_PREFIX}{number}", 500
    weights = list(accumulate(share for _, share, _ in KINDS))
    for resource, _, size in dice.choices(KINDS, cum_weights=weights, k=int(OBJECTS * scale)):
        name = f"team-{dice.randrange(NAMESPACES)}/web-{dice.getrandbits(40):010x}"
        yield f"/registry/{resource or dice.choice(customs)}/{name}", size


def _entries(
    sizes: dict[str, int], revisions: int, ended_at: int, dice: random.Random
) -> Iterator[tuple[bytes, bytes]]:
    """Yield all objects, a history of rewrites, and at its end the deletion of the plain keys."""
    began_at = ended_at - revisions // WRITES_PER_SECOND
    created, versions = {key: revision for revision, key in enumerate(sizes, 2)}, Counter[str]()
    objects = [key for key in sizes if not key.startswith(DELETED_PREFIX)]
    leases = [key for key in objects if key.startswith("/registry/leases/")]
    writes = [(key, began_at - 3600) for key in sizes]
    for number in range(revisions):
        key = dice.choice(objects if number % 3 else leases)
        writes.append((key, began_at + number // WRITES_PER_SECOND))
    for revision, (key, at) in enumerate(writes, 2):
        versions[key] += 1
        value = b"v" * sizes[key] if key.startswith(DELETED_PREFIX) else _value(sizes[key], at)
        put = Put(key.encode(), value, versions[key])
        yield _revision(revision), message_of(put, created[key], revision)
    for number in range(DELETED_KEYS):
        deletion = Put(f"{DELETED_PREFIX}{number}".encode(), None)
        yield _revision(len(writes) + 2, number) + b"t", message_of(deletion, 0, 0)


@lru_cache
def _value(size: int, at: int) -> bytes:
    manager = field(1, b"controller") + field(4, field(1, at)) + field(7, field(1, b"f" * 80))
    return b"k8s\0" + field(2, field(1, field(17, manager)) + field(2, b"s" * (size - 120)))


def _revision(main: int, sub: int = 0) -> bytes:
    return main.to_bytes(8) + b"_" + sub.to_bytes(8)


def _append(file: BinaryIO, page: Callable[[int], bytes]) -> int:
    """Write a page with its overflow, and return its number."""
    number = file.tell() // PAGE_BYTES
    data = page(number)
    overflow = (len(data) - 1) // PAGE_BYTES
    data = HEADER.pack(*HEADER.unpack_from(data)[:3], overflow) + data[HEADER.size :]
    file.write(data.ljust((overflow + 1) * PAGE_BYTES, b"\0"))
    return number


async def install(database: Database, lab: Lab) -> None:
    """Replace the keys of all members, and start them again."""
    await asyncio.gather(*(member.stop() for member in lab.members))
    paths = [member.data_dir / "member/snap/db" for member in lab.members]
    # Each member applies its log from this index on, so it must be one that all have.
    buckets = min(map(_buckets, paths), key=lambda one: one[b"meta"].get(b"consistent_index", b""))
    for name in (b"finishedCompactRev", b"scheduledCompactRev"):
        buckets[b"meta"][name] = _revision(database.compacted)
    await asyncio.gather(*(asyncio.to_thread(_copy, database, buckets, path) for path in paths))
    await asyncio.gather(*(member.start() for member in lab.members))


def _buckets(path: Path) -> dict[bytes, dict[bytes, bytes]]:
    with BoltFile(path) as file:
        return {
            name: {one.key: file.value(one) for one in file.bucket_ascending(name)}
            for name in file.bucket_names()
            if name != b"key"
        }


def _copy(database: Database, buckets: dict[bytes, dict[bytes, bytes]], path: Path) -> None:
    shutil.copyfile(database.path, path)
    with path.open("r+b") as file:
        file.seek(database.size)
        roots = {b"key": database.root}
        for name, pairs in buckets.items():
            roots[name] = _append(file, partial(leaf, pairs=sorted(pairs.items())))
        entries = [(name, BUCKET.pack(page, 0), 1) for name, page in sorted(roots.items())]
        root = _append(file, partial(leaf, pairs=(), more=entries))
        pages = file.tell() // PAGE_BYTES
        for number in (0, 1):
            file.seek(number * PAGE_BYTES)
            file.write(meta(number, PAGE_BYTES, root, pages, transaction=6 + number))
        file.seek(FREELIST_PAGE * PAGE_BYTES)
        file.write(HEADER.pack(FREELIST_PAGE, IS_FREELIST, 0, 0))
