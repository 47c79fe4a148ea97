"""What happens to the files of a stopped member."""

import os
import shutil

from tests.deadline import until
from tests.tools.inspect.directories import overwrite

from etcdscope.clients.etcd.wal import WalReader, segments_of


def _wal_offset(host, share):
    (path,) = host.wal.glob("*.wal")
    reader = WalReader(segments_of({path.name: path}))
    assert list(reader)
    return path, int(reader.offset * share)


async def wal_start_zeroed(_cluster, host, _random):
    overwrite(*_wal_offset(host, 0), bytes(4096))


async def wal_sector_zeroed(_cluster, host, random):
    path, offset = _wal_offset(host, random.uniform(0.1, 0.5))
    overwrite(path, offset - offset % 512, bytes(512))


async def wal_truncated(_cluster, host, random):
    os.truncate(*_wal_offset(host, random.uniform(0.1, 0.4)))


async def wal_deleted(_cluster, host, _random):
    shutil.rmtree(host.wal)


async def late_wal_record_changed(_cluster, host, _random):
    path, end = _wal_offset(host, 1)
    with path.open("rb") as file:
        overwrite(path, file.read(end).rindex(b"value of"), b"V")


async def database_deleted(_cluster, host, _random):
    host.database.unlink()


async def database_start_zeroed(_cluster, host, _random):
    overwrite(host.database, 0, bytes(8192))


async def database_truncated(_cluster, host, _random):
    os.truncate(host.database, 8192)


async def raft_snapshots_deleted(_cluster, host, _random):
    for path in host.database.parent.glob("*.snap"):
        path.unlink()


async def value_changed(_cluster, host, _random):
    content = host.database.read_bytes()
    host.database.write_bytes(content.replace(b"value of /key/0001", b"VALUE OF /key/0001"))


async def wiped(_cluster, host, _random):
    host.wipe()


async def wiped_and_started(cluster, host, random):
    """With its first flags it founds a cluster, waits for its peers, or fails to find them."""
    host.wipe()
    host.settings = dict(host.first_settings)
    log = host.member.log_path
    log.write_text("")
    await host.start()
    if "," in host.settings["--initial-cluster"]:
        await until(lambda: not host.member.running or "added member" in log.read_text())
    else:
        await cluster.serves(host)
        await cluster.write(random.choice((0, 3)), host, apart=True)
        await cluster.call(host, "maintenance/hash")
    await host.member.kill()


async def forced(cluster, host, random):
    await cluster.force(host)
    await cluster.write(random.choice((0, 3)), host, apart=True)
    await host.stop()


# After these, the member still shows who the others are.
MILD = (
    *(late_wal_record_changed, database_deleted, database_start_zeroed, database_truncated),
    raft_snapshots_deleted,
)
SEVERE = (wal_start_zeroed, wal_sector_zeroed, wal_truncated, wal_deleted, wiped)
# These leave sound files, so only the comparison with an unharmed member shows them.
SILENT = (value_changed, wiped_and_started, forced)
