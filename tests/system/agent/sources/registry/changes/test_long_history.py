"""A history that is too long to watch, on a real member: commands and agent read a snapshot."""

import asyncio
import os
import re
import signal
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import aiohttp
import pytest
import pytest_asyncio
from tests.agent.sources.registry.changes.running import agent, changes, load_view
from tests.deadline import HANG_S
from tests.system.e2e.commands import running
from tests.system.tools.undelete.test_plain_etcd import stored
from tests.tools.undelete.running import SECRET, delete_prefix, undelete, undelete_with_hooks

from etcdscope.agent.sources.registry.reader.watch_limit import MAX_WATCHED_BYTES
from etcdscope.clients.etcd.bolt import spooled
from etcdscope_lab.access import caller_of, flags_of
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [
    pytest.mark.etcd,
    pytest.mark.slow,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.xdist_group("changes-long"),
]
BULK = SECRET.encode() * 20_000
BULK_WRITES = MAX_WATCHED_BYTES * 5 // 4 // len(BULK)
# The last revision before each key was deleted: one before the bulk writes, and one after them.
BEFORE = {}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab():
    spec = LabSpec(members=1, network="loopback", auth=True, quota_bytes=1 << 30)
    async with Lab.start(spec) as lab, caller_of(lab) as caller:
        for key in (b"/app/early", b"/app/late", b"/tail/late"):
            await caller.once("KV", "Put", key=key, value=b"first")
        BEFORE["early"] = await delete_prefix(lab, b"/app/early")
        for key in (b"/app/late", b"/tail/late"):
            await caller.once("KV", "Put", key=key, value=b"last")
        for _ in range(BULK_WRITES):
            await caller.once("KV", "Put", key=b"/bulk", value=BULK)
        await delete_prefix(lab, b"/app/late")
        await delete_prefix(lab, b"/tail/late")
        yield lab


async def sent(lab):
    """Return how many snapshots and watch events the member has sent."""
    async with aiohttp.ClientSession() as http, http.get(f"{lab.endpoints[0]}/metrics") as answer:
        text = await answer.text()
    names = (
        r'grpc_server_handled_total\{grpc_code="OK",grpc_method="Snapshot".*',
        "etcd_debugging_mvcc_events_total",
    )
    return [float(re.search(rf"^{name} (\S+)$", text, re.MULTILINE)[1]) for name in names]


@asynccontextmanager
async def sending(lab, snapshots, events=None):
    """Check how many snapshots the member sends meanwhile, and how many watch events."""
    before = await sent(lab)
    yield
    after = await sent(lab)
    assert after[0] - before[0] == snapshots
    assert events is None or after[1] - before[1] == events


def as_reader(lab):
    return [flag.replace("=root", "=reader") for flag in flags_of(lab)]


def content_of(name):
    return Path(name).read_bytes()


async def exported(folder, *words):
    result = await undelete(*words, f"--export={folder}")
    return {one["key"]: content_of(one["file"]) for one in result["keys"]}


async def test_registry_changes_counts_all_of_it_in_a_snapshot(lab):
    async with sending(lab, snapshots=1, events=0):
        found = await changes(*flags_of(lab))

    assert (found["writes"], found["deletions"]) == (BULK_WRITES + 5, 3)


async def test_undelete_finds_the_deletion_and_the_last_values_in_a_snapshot(lab, tmp_path):
    flags = ("--prefix=/app/", *flags_of(lab))

    async with sending(lab, snapshots=1):
        since = await exported(tmp_path / "a", *flags, "--since=10m")
    async with sending(lab, snapshots=1, events=0):
        revision = await exported(tmp_path / "b", *flags, f"--from-revision={BEFORE['early']}")

    assert since["/app/late"] == b"last"
    assert revision == {"/app/early": b"first", "/app/late": b"last"}


@pytest.mark.nightly
async def test_the_load_view_reads_one_snapshot_for_all_requests(lab):
    async with agent(*flags_of(lab)) as (_, url), sending(lab, snapshots=1):
        whole, searched = await load_view(url), await load_view(url, prefix="/app/")

    assert (whole["writes"], searched["writes"]) == (BULK_WRITES + 5, 3)


async def test_without_the_role_root_a_summary_says_which_part_it_has(lab):
    part = await changes(*as_reader(lab), code=1)

    assert 0 < part["writes"] < BULK_WRITES
    assert "needs the role root" in part["notes"][1]


async def test_without_temporary_space_a_key_is_created_only_if_its_last_value_is_known(
    lab, monkeypatch
):
    monkeypatch.setattr(spooled, "_MAX_SHARE_OF_FREE_SPACE", 0.0)

    refused = (await undelete_with_hooks(lab, b"/app/", BEFORE["early"])).operation
    await undelete_with_hooks(lab, b"/tail/", BEFORE["early"])
    values = await stored(lab, b"/app/") | await stored(lab, b"/tail/")

    assert refused.status == "refused"
    assert "The last value of 1 of the keys to create is unknown" in refused.summary
    assert "Set TMPDIR" in refused.summary
    assert values == {b"/tail/late": b"last"}


async def test_without_temporary_space_since_claims_only_what_it_has_read(lab, monkeypatch):
    monkeypatch.setattr(spooled, "_MAX_SHARE_OF_FREE_SPACE", 0.0)

    result = (await undelete_with_hooks(lab, b"/app/early", None, since=1.0)).operation

    assert result.status == "unknown"
    assert "Set TMPDIR" in result.summary
    assert "compaction" not in result.summary
    assert "has no deletion" not in " ".join(result.plan.notes)


def temporary_content(pid, folder):
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(OSError):
            if link.readlink().is_relative_to(folder):
                return link.read_bytes()
    return b""


async def test_the_snapshot_is_unreadable_and_a_kill_leaves_nothing(lab, tmp_path):
    async with running("registry", "changes", *flags_of(lab), TMPDIR=os.fspath(tmp_path)) as ran:
        async with asyncio.timeout(HANG_S):
            content = b""
            while len(content) < 10 * len(BULK):
                await asyncio.sleep(0.05)
                content = temporary_content(ran.process.pid, tmp_path)
        await ran.end(signal.SIGKILL)

    assert SECRET.encode() not in content
    assert not [*tmp_path.iterdir()]
