"""undelete against real etcd."""

import asyncio
import json
import os
import signal
import subprocess
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from pathlib import Path

import pytest
import pytest_asyncio
from tests.deadline import HANG_S
from tests.system.e2e.commands import run, running
from tests.tools.undelete.running import (
    PATIENT,
    SECRET,
    compact,
    delete_prefix,
    kv,
    outside,
    reasons,
    revision_of,
    save,
    step,
    undelete,
    undelete_with_hooks,
)

from etcdscope.agent.sources.registry.reader.member import FIRST_PAGE_KEYS
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.mvcc import prefix_end
from etcdscope.tools.operations import member_probe, observer
from etcdscope.tools.undelete.errors import UndeleteError
from etcdscope.tools.undelete.old_keys import KeyFilter
from etcdscope.tools.undelete.snapshot import read_snapshot
from etcdscope_lab.access import caller_of, flags_of, security_of
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

pytestmark = [
    pytest.mark.etcd,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.xdist_group("undelete"),
]


EXACT = "--no-latest-values"


def spec(**options):
    return LabSpec(**{"members": 1, "version": "3.5", "network": "loopback"} | options)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab():
    async with Lab.start(spec(tls=True, auth=True)) as lab:
        yield lab


async def put(lab, values, batch=128):
    puts = [{"request_put": {"key": key, "value": value}} for key, value in values.items()]
    async with caller_of(lab) as caller:
        for first in range(0, len(puts), batch):
            await caller.once("KV", "Txn", success=puts[first : first + batch])
    return values


def numbered(prefix, keys, padding=0):
    return {prefix + b"%06d" % n: f"{SECRET}{n}".encode() + bytes(padding) for n in range(keys)}


async def stored(lab, prefix):
    answer = await kv(lab, "Range", key=prefix or b"\0", range_end=prefix_end(prefix))
    return {pair.key: pair.value for pair in answer.kvs}


async def lose(lab, prefix, values, batch=128):
    """Write and delete the values; return the flags that bring them back."""
    await put(lab, values, batch)
    revision = await delete_prefix(lab, prefix)
    return (f"--prefix={prefix.decode()}", f"--from-revision={revision}", *flags_of(lab))


@pytest.mark.quick
async def test_missing_keys_return_from_history_except_those_with_a_lease(lab):
    odd = {b"/a/\xff\x1b[2J": b"\0\xff", b"/a/empty": b"", b"/a/large": os.urandom(1_400_000)}
    values = numbered(b"/a/", 300) | odd
    await lab.call("lease/grant", ID=7, TTL=600)
    await kv(lab, "Put", key=b"/a/lock", lease=7)
    flags = await lose(lab, b"/a/", values)
    newer = await put(lab, {b"/a/000001": b"newer"})

    result = await undelete(*flags, "--yes", code=2)

    assert await stored(lab, b"/a/") == values | newer
    assert (result["status"], result["counts"]["created"]) == ("failed", 302)
    assert list(reasons(result, "skipped")) == ["/a/lock"]
    assert list(reasons(result, "exists")) == ["/a/000001"]
    await put(lab, {b"/a/000001": values[b"/a/000001"]})
    assert (await undelete(*flags, "--yes"))["status"] == "nothing-to-do"


async def test_a_user_without_the_role_root_is_told_to_use_it(lab):
    flags = [one.replace("=root", "=reader") for one in await lose(lab, b"/r/", {b"/r/a": b""})]

    assert "the root role" in (await undelete(*flags, "--yes", code=2))["summary"]


async def test_nothing_is_written_in_a_dry_run_or_without_consent(lab):
    flags = await lose(lab, b"/b/", numbered(b"/b/", 30) | {b"/b/\x1b[2J": b""})
    before = await revision_of(lab)

    dry = await run("undelete", *flags, "--dry-run", "--yes", **PATIENT)
    unconfirmed = await undelete(*flags, code=2)

    assert (dry.code, unconfirmed["status"], await revision_of(lab)) == (0, "refused", before)
    assert "/b/000029" in dry.out
    assert SECRET not in dry.told
    assert "\x1b" not in dry.told


async def test_a_write_and_a_compaction_after_the_plan_lose_nothing(lab):
    values = await put(lab, numbered(b"/c/", 300))

    async def meanwhile():
        await put(lab, {b"/c/000200": b"theirs"})
        await compact(lab)

    revision = await delete_prefix(lab, b"/c/")
    result = await undelete_with_hooks(lab, b"/c/", revision, asked=meanwhile)

    assert await stored(lab, b"/c/") == values | {b"/c/000200": b"theirs"}
    assert result.operation.status == "failed"
    assert [one.key for one in result.keys if one.state == "exists"] == [b"/c/000200"]


def etcdctl(lab, *words):
    command = [*find("etcdctl", "3.5").argv, *flags_of(lab), "--command-timeout=60s", *words]
    subprocess.run([*command, "--dial-timeout=60s"], check=True, capture_output=True)


async def test_keys_read_before_a_compaction_are_created_and_the_run_fails(lab):
    await put(lab, numbered(b"/d/", 2500))
    revision = await delete_prefix(lab, b"/d/")

    def advanced(what, done):
        if what == "reading" and done:
            etcdctl(lab, "compact", str(revision + 1))

    result = await undelete_with_hooks(lab, b"/d/", revision, advanced=advanced)

    assert await stored(lab, b"/d/") == numbered(b"/d/", FIRST_PAGE_KEYS)
    assert result.operation.status == "failed"
    assert "--from-snapshot" in result.operation.summary


async def test_keys_that_are_deleted_again_are_no_success(lab):
    await put(lab, numbered(b"/e/", 2))

    def advanced(what, _):
        if what == "creating":
            etcdctl(lab, "del", "/e/000001")

    revision = await delete_prefix(lab, b"/e/")
    result = await undelete_with_hooks(lab, b"/e/", revision, advanced=advanced)

    assert result.operation.status == "failed"
    assert [one.state for one in result.keys] == ["created", "rejected"]


async def test_a_snapshot_saved_after_the_deletion_outlives_the_compaction(lab, tmp_path):
    await put(lab, {b"/f/000000": b"outdated"})
    values = numbered(b"/f/", 5) | {b"/f/large": os.urandom(1_400_000)}
    prefix, revision, *access = await lose(lab, b"/f/", values)
    snapshot = f"--from-snapshot={await save(lab, tmp_path)}"
    await compact(lab)
    oldest = await revision_of(lab)

    compacted = await undelete(prefix, revision, *access, "--yes", code=2)
    latest = await undelete(prefix, snapshot, *access, "--yes", code=2)
    password = f"--password={security_of(lab).password}"
    await undelete(*step(latest, revision.replace("=", " "))[1:], password, "--yes")
    again = await undelete(prefix, snapshot, *access, "--yes")

    assert f"still has is {oldest}. Use --from-snapshot" in compacted["summary"]
    assert (latest["status"], again["status"]) == ("refused", "nothing-to-do")
    assert f"use {revision.replace('=', ' ')}." in latest["notes"][0]
    assert await stored(lab, b"/f/") == values


@pytest.mark.slow
async def test_a_rerun_after_a_compaction_accepts_a_deletion_before_the_snapshot(lab, tmp_path):
    await put(lab, numbered(b"/rerun/obsolete/", 30))
    await delete_prefix(lab, b"/rerun/obsolete/")
    values = await put(lab, numbered(b"/rerun/needed/", 5))
    flags = ("--prefix=/rerun/", f"--from-snapshot={await save(lab, tmp_path)}", *flags_of(lab))
    await delete_prefix(lab, b"/rerun/")
    await undelete(*flags, "--yes")
    await compact(lab)

    again = await undelete(*flags, "--yes")

    assert again["status"] == "nothing-to-do"
    assert await stored(lab, b"/rerun/") == values


async def test_a_snapshot_that_is_foreign_damaged_or_compacted_is_refused(lab, tmp_path):
    async with Lab.start(spec(version="3.4")) as other:
        await put(other, {b"/g/obsolete": b""})
        await delete_prefix(other, b"/g/")
        await compact(other)
        values = await put(other, numbered(b"/g/", 3))
        path = tmp_path / await save(other, tmp_path)
    damaged = tmp_path / "damaged.db"
    damaged.write_bytes(path.read_bytes().replace(b"hunter2", b"hunter3"))
    flags = ("--prefix=", "--yes", *flags_of(lab), "--from-snapshot")

    assert "another cluster" in (await undelete(*flags, path, code=2))["summary"]
    assert "checksum" in (await undelete(*flags, damaged, code=2))["summary"]
    assert "compacted" in (await undelete(*flags, path, "--from-revision=2", code=2))["summary"]
    assert await stored(lab, b"/g/") == {}
    await undelete(*flags, path, "--allow-other-cluster")
    assert await stored(lab, b"/g/") == values


async def rotate_and_lose(lab, prefix):
    """Return the last values, and the last revision that had them."""
    await put(lab, {prefix + b"pw": b"outdated", prefix + b"junk": b""})
    await kv(lab, "DeleteRange", key=prefix + b"junk")
    values = await put(lab, {prefix + b"pw": SECRET.encode(), prefix + b"late": b""})
    return values, await delete_prefix(lab, prefix)


@pytest.mark.slow
async def test_the_suggested_revision_is_that_of_the_accident_and_not_of_a_clean_up(lab, tmp_path):
    values, revision = await rotate_and_lose(lab, b"/i/")
    flags = ("--prefix=/i/", f"--from-snapshot={await save(lab, tmp_path)}", *flags_of(lab))

    suggested = await undelete(*flags, "--dry-run", code=2)
    early = await undelete(*flags, f"--from-revision={revision - 2}", "--dry-run")
    exact = await undelete(*flags, f"--from-revision={revision - 2}", EXACT, "--dry-run")
    await undelete(*flags, "--since=10m", "--yes")

    assert f"use --from-revision {revision}." in suggested["notes"][0]
    listed = [(one["from_revision"], one["keys"]) for one in suggested["deletions"]]
    assert listed == [(revision - 2, 1), (revision, 2)]
    assert list(reasons(early, "missing")) == ["/i/junk", "/i/late", "/i/pw"]
    assert f"add {EXACT}" in early["notes"][-1]
    assert "had a later value" in reasons(exact, "missing")["/i/pw"]
    assert list(reasons(exact, "skipped")) == ["/i/late"]
    assert await stored(lab, b"/i/") == values


@pytest.mark.slow
async def test_since_finds_a_slow_deletion_and_then_a_second_one(lab):
    values = await put(lab, numbered(b"/j/", 30) | {b"/j-too": b""})
    await lab.call("lease/grant", ID=8, TTL=600)
    await kv(lab, "Put", key=b"/j-leased", lease=8)
    start = await revision_of(lab)
    async with caller_of(lab) as caller:
        for number, key in enumerate([*values, b"/j-leased"]):
            await caller.once("KV", "DeleteRange", key=key)
            await caller.once("KV", "Put", key=b"/heartbeat")
            if number == 12:
                values |= await put(lab, {b"/j/000020": b"rotated", b"/j/000029": b"too"})
    flags = ("--prefix=/j/", "--since=10m", "--yes", *flags_of(lab))

    first = await undelete(*flags)
    await undelete(*step(first, "/j-too")[1:], f"--password={security_of(lab).password}", "--yes")
    assert await stored(lab, b"/j") == values
    values |= await put(lab, {b"/j/000001": b"rotated"})
    await delete_prefix(lab, b"/j/00000")
    second, again = await undelete(*flags), await undelete(*flags)

    assert (first["revision"], outside(first)) == (start, ["/j-too"])
    assert "no times" in first["warnings"][0]
    assert (second["counts"]["created"], second["counts"]["identical"]) == (10, 20)
    assert (again["status"], again["counts"]["identical"]) == ("nothing-to-do", 30)
    assert await stored(lab, b"/j") == values


@pytest.mark.slow
async def test_an_earlier_large_deletion_is_not_passed_over(lab):
    first = await put(lab, numbered(b"/two/a/", 30))
    before = await delete_prefix(lab, b"/two/a/")
    second = await put(lab, numbered(b"/two/b/", 20))
    await delete_prefix(lab, b"/two/b/")
    flags = ("--prefix=/two/", "--yes", *flags_of(lab))

    result = await undelete("--since=10m", *flags)
    await undelete(f"--from-revision={before}", *flags)

    assert "took 30 more of the selected keys" in result["warnings"][-1]
    assert result["warnings"][-1].endswith(f"--from-revision {before}.")
    assert await stored(lab, b"/two/") == first | second


@pytest.mark.slow
async def test_a_backup_that_is_older_than_a_rotation_gives_the_last_value(lab, tmp_path):
    await put(lab, {b"/k/pw": b"outdated", b"/k/early": b""})
    revision = await delete_prefix(lab, b"/k/early")
    flags = ("--prefix=/k/", f"--from-snapshot={await save(lab, tmp_path)}", *flags_of(lab))
    values = await put(lab, {b"/k/pw": SECRET.encode()})
    await delete_prefix(lab, b"/k/")

    await undelete(*flags, "--yes")
    assert await stored(lab, b"/k/") == values
    values = await put(lab, {b"/k/pw": b"rotated again"})
    await delete_prefix(lab, b"/k/")
    await undelete(*flags, f"--from-revision={revision}", "--yes")
    assert await stored(lab, b"/k/") == values | {b"/k/early": b""}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "value"),
    [
        ([], b"last"),
        pytest.param(["--latest-values"], b"last", marks=pytest.mark.nightly),
        ([EXACT], b"first"),
    ],
)
async def test_a_key_that_changed_between_two_deletions_returns_with_its_last_value(
    lab, words, value
):
    prefix = b"/p%d/" % await revision_of(lab)
    await put(lab, {prefix + b"a": b"first", prefix + b"b": b"first"})
    revision = await delete_prefix(lab, prefix + b"a")
    await put(lab, {prefix + b"b": b"last"})
    await delete_prefix(lab, prefix + b"b")
    flags = (f"--prefix={prefix.decode()}", f"--from-revision={revision}", *flags_of(lab))

    await undelete(*flags, *words, "--yes")

    assert await stored(lab, prefix) == {prefix + b"a": b"first", prefix + b"b": value}


@pytest.mark.slow
async def test_the_last_value_also_counts_long_after_a_large_deletion(lab):
    values = await put(lab, numbered(b"/q/a/", 60) | {b"/q/b": b"first", b"/q/c": b"first"})
    revision = await delete_prefix(lab, b"/q/a/")
    values |= await put(lab, {b"/q/b": b"last", b"/q/a/000001": b"created again"})
    await delete_prefix(lab, b"/q/b")
    await delete_prefix(lab, b"/q/a/")
    await lab.call("lease/grant", ID=9, TTL=600)
    await kv(lab, "Put", key=b"/q/c", value=values.pop(b"/q/c"), lease=9)
    await lab.call("lease/revoke", ID=9)

    result = await undelete("--prefix=/q/", f"--from-revision={revision}", "--yes", *flags_of(lab))

    assert await stored(lab, b"/q/") == values
    assert list(reasons(result, "skipped")) == ["/q/c"]


@pytest.mark.slow
async def test_overwritten_values_are_exported_to_private_files(lab, tmp_path):
    names = (b"/l/../../x", b"/l/a", b"/l/a/b", b"/l/" + b"long" * 100)
    values = await put(lab, {name: SECRET.encode() + name for name in names} | {b"/l/same": b""})
    flags = ("--prefix=/l/", f"--from-revision={await revision_of(lab)}", *flags_of(lab))
    await put(lab, dict.fromkeys(names, b"wrong"))
    before, folder = await revision_of(lab), tmp_path / "old"

    refused = await run("undelete", *flags, "--yes", **PATIENT)
    exported = await undelete(*flags, f"--export={folder}")
    files = {one["key"].encode(): Path(one["file"]) for one in exported["keys"] if "file" in one}

    assert (refused.code, await revision_of(lab)) == (2, before)
    assert "Exists, but differs (4)" in refused.out
    assert "--export old-values" in refused.out
    assert security_of(lab).password not in refused.told
    assert {key: file.read_bytes() for key, file in files.items()} == {k: values[k] for k in names}
    modes = {file.stat().st_mode & 0o777 for file in files.values()}
    assert (modes, folder.stat().st_mode & 0o777) == ({0o600}, 0o700)
    assert {file.parent for file in files.values()} == {folder}
    files[b"/l/a"].write_text("edited")
    await undelete(*flags, f"--export={folder}", code=2)
    assert files[b"/l/a"].read_text() == "edited"


@pytest.mark.slow
async def test_since_tells_an_idle_cluster_from_a_history_that_is_gone():
    async with Lab.start(spec(version="3.4")) as lab:
        flags = ("--prefix=/", "--since=10m", "--yes", *flags_of(lab))
        await put(lab, numbered(b"/", 3))
        idle = await undelete(*flags)
        await delete_prefix(lab, b"/")
        await put(lab, {b"other": b""})
        await compact(lab)

        gone = await undelete(*flags, code=3)

    assert (idle["status"], idle["counts"]["identical"]) == ("nothing-to-do", 3)
    assert "--from-snapshot" in gone["summary"]


@pytest.mark.slow
async def test_a_twin_with_the_same_member_ids_is_another_cluster(lab, tmp_path):
    await put(lab, {b"/m/pw": b"the value of the twin"})
    path = tmp_path / await save(lab, tmp_path)
    content = path.read_bytes()[:-32].replace(b"of the twin", b"of staging!")
    path.write_bytes(content + sha256(content).digest())
    await delete_prefix(lab, b"/m/")

    flags = ("--prefix=/m/", f"--from-snapshot={path}", "--yes", *flags_of(lab))

    assert "another cluster" in (await undelete(*flags, code=2))["summary"]


@pytest.mark.slow
async def test_the_record_of_a_bumped_revision_is_no_key(tmp_path):
    async with Lab.start(spec()) as lab:
        values = await put(lab, numbered(b"/", 3))
        restore = (*find("etcdutl", "3.5").argv, "snapshot", "restore", await save(lab, tmp_path))
        bump = ("--bump-revision=1000000", "--mark-compacted", f"--data-dir={tmp_path / 'new'}")
        await asyncio.to_thread(subprocess.run, [*restore, *bump], check=True, capture_output=True)
        await delete_prefix(lab, b"/")
        source = (f"--from-snapshot={tmp_path / 'new/member/snap/db'}", "--allow-other-cluster")

        result = await undelete("--prefix=", *source, "--yes", *flags_of(lab))

        assert await stored(lab, b"") == values
    assert len(result["keys"]) == len(values)


@pytest.mark.slow
async def test_a_value_that_changes_in_the_snapshot_during_the_run_is_refused(lab, tmp_path):
    await put(lab, numbered(b"/n/", 1))
    path = tmp_path / await save(lab, tmp_path)

    with BoltFile(path) as file:
        old, _ = read_snapshot(file, None, KeyFilter((b"/n/",)), lambda _, v: v, lambda *_: None)
        path.write_bytes(path.read_bytes().replace(b"hunter2", b"hunter3"))

        with pytest.raises(UndeleteError, match="has changed"):
            old.value_of(old.keys[0])


@pytest.mark.slow
async def test_command_timeout_extends_each_limit_of_the_health_check(lab, monkeypatch):
    monkeypatch.setattr(member_probe, "PROBE_SECONDS", 0)
    monkeypatch.setattr(member_probe, "METRICS_SECONDS", 0)
    monkeypatch.setattr(observer, "PROBE_SECONDS", 0)
    await put(lab, numbered(b"/o/", 1))

    result = await undelete_with_hooks(lab, b"/o/", await delete_prefix(lab, b"/o/"))

    assert result.operation.status == "done", result.operation.summary


async def test_kubernetes_objects_never_go_straight_into_etcd(lab):
    objects = {
        b"/registry/configmaps/a/b": b"k8s\0...",
        b"/registry/secrets/a/b": b"k8s:enc:aescbc:v1:key1:...",
        b"/registry/example.com/widgets/a/b": b'{"apiVersion":"example.com/v1"}',
    }
    foreign = {b"/registry/billing/host-1": b'{"port":80}'}

    result = await undelete(*await lose(lab, b"/registry/", objects | foreign), "--yes", code=2)

    assert await stored(lab, b"/registry/") == foreign
    assert set(reasons(result, "rejected")) == {key.decode() for key in objects}


async def test_the_run_after_a_kill_finishes_and_writes_no_key_twice(lab):
    values = numbered(b"/h/", 20_000)
    flags = await lose(lab, b"/h/", values)

    watch = {"create_request": {"key": b"/h/000000"}}
    async with (
        caller_of(lab) as caller,
        caller.stream("Watch", "Watch", idle_seconds=HANG_S, **watch) as events,
        running("undelete", *flags, "--yes", **PATIENT) as first,
    ):
        async for answer in events:
            if answer.events:
                break
        await first.end(signal.SIGKILL)
    assert 0 < len(await stored(lab, b"/h/")) < len(values)
    second = await run("undelete", *flags, "--yes", **PATIENT)

    assert second.code == 0, second.told
    assert await stored(lab, b"/h/") == values
    pairs = (await kv(lab, "Range", key=b"/h/", range_end=b"/h0")).kvs
    assert {pair.version for pair in pairs} == {1}


async def test_transactions_shrink_to_the_limits_of_the_cluster():
    limits = ("--max-txn-ops=10", "--max-request-bytes=50000")
    async with Lab.start(spec(version="3.4", extra_flags=limits)) as lab:
        values = numbered(b"/large/", 40, 20_000) | numbered(b"/small/", 40)

        await undelete(*await lose(lab, b"/", values, batch=2), "--yes")

        assert await stored(lab, b"/") == values


async def test_a_full_quota_or_an_alarm_refuses_the_run():
    async with Lab.start(spec(quota_bytes=16 << 20)) as lab:
        large = await lose(lab, b"/large/", numbered(b"/large/", 90, 100_000), batch=5)
        small = await lose(lab, b"/small/", numbered(b"/small/", 1))

        full = await undelete(*large, "--yes", code=2)
        await lab.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=1)
        alarmed = await undelete(*small, "--yes", code=2)

        assert await stored(lab, b"/") == {}
    assert "quota of 16 MiB" in full["summary"]
    assert "NOSPACE" in alarmed["summary"]
    assert "run etcdscope fix --endpoints " in alarmed["summary"]
    assert "backup save" not in alarmed["summary"]
    assert "run etcdscope backup save DIRECTORY --endpoints " in full["summary"]


async def test_the_run_stops_short_of_the_quota_if_keys_take_more_space_than_estimated():
    async with Lab.start(spec(quota_bytes=32 << 20)) as lab:
        # Two such values take two pages, which is twice their size.
        flags = await lose(lab, b"/", numbered(b"/", 4200, 2050))

        result = await undelete(*flags, "--yes", code=2)

        assert result["status"] == "failed"
        assert "too close to its quota" in result["summary"]
        await put(lab, {b"/still-writable": b""})


@pytest.mark.slow
async def test_the_run_outlasts_the_loss_of_the_leader():
    async with Lab.start(spec(members=3)) as lab:
        values = await put(lab, numbered(b"/", 500))
        revision, leader = await delete_prefix(lab, b"/"), lab.member(await lab.leader())

        def advanced(what, done):
            if (what, done) == ("creating", 128):
                os.kill(leader.pid, signal.SIGKILL)

        result = await undelete_with_hooks(lab, b"/", revision, advanced=advanced)

        assert result.operation.status == "done", result.operation.summary
        assert await stored(lab, b"/") == values


@pytest.mark.slow
async def test_since_is_not_sure_if_the_clocks_of_the_api_servers_are_behind():
    def stamped():
        an_hour_ago = datetime.now(UTC) - timedelta(hours=1)
        return json.dumps({"metadata": {"creationTimestamp": an_hour_ago.isoformat()}}).encode()

    async with Lab.start(spec()) as lab:
        await put(lab, {b"/registry/leases/a": stamped()})
        values = await put(lab, numbered(b"/skew/", 20))
        before = await delete_prefix(lab, b"/skew/")
        await asyncio.sleep(1.0)  # objects have whole seconds
        await put(lab, {b"/registry/leases/b": stamped()})
        flags = ("--prefix=/skew/", "--yes", *flags_of(lab))

        unsure = await undelete("--since=10m", *flags, code=3)
        await undelete(f"--from-revision={before}", *flags)
        afterwards = await undelete("--since=10m", *flags)

        assert "clocks" in unsure["summary"]
        assert f"--from-revision {before}" in unsure["summary"]
        assert await stored(lab, b"/skew/") == values
        assert afterwards["status"] == "nothing-to-do"
