"""Seeded damage to the pages of a real snapshot."""

import struct
from collections import defaultdict

from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.bolt.pages import HEADER, IS_BRANCH, IS_FREELIST, LEAF, META, fnv1a

KINDS = ("meta", "branch", "leaf", "root", "overflow", "freelist")
FREELIST_FIELD = HEADER.size + 32  # in a meta page; the number of pages follows it


class Layout:
    """The pages of a snapshot by kind, without its checksum."""

    def __init__(self, path):
        self.data = path.read_bytes()[:-32]
        with BoltFile(path) as file:
            meta, reachable = file.meta, [*file.reachable()]
        self.page_size = meta.page_size
        self.pages = defaultdict(list, meta=[0, 1], root=[meta.root], freelist=[meta.pages])
        free = set(range(2, meta.pages))
        for number in reachable:
            _, flags, _, overflow = HEADER.unpack_from(self.data, number * self.page_size)
            kind = "branch" if flags == IS_BRANCH else "overflow" if overflow else "leaf"
            self.pages[kind] += range(number, number + overflow + 1)
            free.difference_update(range(number, number + overflow + 1))
        self.with_freelist = self._with_freelist(meta.pages, sorted(free))

    def _with_freelist(self, number, free):
        """Append the freelist that etcd on Linux does not store."""
        ids = struct.pack(f"<{len(free)}Q", *free)
        overflow = (HEADER.size + len(ids)) // self.page_size
        page = HEADER.pack(number, IS_FREELIST, len(free), overflow) + ids
        data = bytearray(self.data + page.ljust((overflow + 1) * self.page_size, b"\0"))
        for begin in (0, self.page_size):
            struct.pack_into("<QQ", data, begin + FREELIST_FIELD, number, number + overflow + 1)
            _repair_meta_checksum(data, begin)
        return bytes(data)

    def damaged(self, kind, random):
        listed = kind == "freelist" or random.random() < 0.3
        data = bytearray(self.with_freelist if listed else self.data)
        begin = random.choice(self.pages[kind]) * self.page_size
        used = len(data[begin : begin + self.page_size].rstrip(b"\0")) or 1
        table = HEADER.size + HEADER.unpack_from(data, begin)[2] * LEAF.size
        at = begin + random.randrange(min(used, random.choice([HEADER.size, table, used, used])))
        match random.choice(["bit"] * 5 + ["byte", "word", "sector"]):
            case "bit":
                data[at] ^= 1 << random.randrange(8)
            case "byte":
                data[at] ^= random.randrange(1, 256)
            case "word":
                page = random.randrange(len(data) // self.page_size)
                struct.pack_into("<Q", data, at - at % 8, page)
            case "sector":
                struct.pack_into("512x", data, at - at % 512)
        if kind == "meta" and random.random() < 0.8:
            _repair_meta_checksum(data, begin)
        return bytes(data)


def _repair_meta_checksum(data, begin):
    end = begin + HEADER.size + META.size - 8
    struct.pack_into("<Q", data, end, fnv1a(data[begin + HEADER.size : end]))
