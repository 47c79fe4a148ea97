"""`registry changes` and the agent on a real cluster with TLS and authentication."""

import asyncio
import shlex
import signal
import socket
import time

import pytest
import pytest_asyncio
from tests.agent.sources.registry.changes.running import agent, changes, counts, load_view
from tests.deadline import HANG_S
from tests.system.e2e.commands import run, running
from tests.tools.undelete.running import (
    PATIENT,
    SECRET,
    compact,
    delete_prefix,
    revision_of,
    undelete,
)

from etcdscope.agent.sources.registry.changes import scopes
from etcdscope.agent.sources.registry.changes.cluster import HistoryScan
from etcdscope.agent.sources.registry.changes.times import RevisionTimes
from etcdscope.agent.sources.registry.reader import watch_limit
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.wiring.changes import stored_revisions
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.channel import MAX_RESPONSE_BYTES
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.model.changes.summary import ChangeQuery
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.clock import SystemClock
from etcdscope_lab.access import caller_of, flags_of, security_of
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [
    pytest.mark.etcd,
    pytest.mark.slow,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.xdist_group("changes-plain"),
]
VALUE = SECRET.encode()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab():
    async with Lab.start(LabSpec(members=3, network="loopback", tls=True, auth=True)) as lab:
        yield lab


async def put(lab, keys, value=VALUE, **fields):
    """Return the bytes written."""
    async with caller_of(lab) as caller:
        await caller.unary("KV", "Range", key=b"/")
        for start in range(0, len(keys), 50):
            some = keys[start : start + 50]
            await asyncio.gather(
                *(caller.unary("KV", "Put", key=key, value=value, **fields) for key in some)
            )
    return sum(len(key) + len(value) for key in keys)


def caller_as(lab, user):
    security = replace(security_of(lab), user=user)
    return Caller(parse_endpoint(lab.endpoints[0]), security, HANG_S, MAX_RESPONSE_BYTES)


async def test_prefixes_are_counted_and_a_burst_has_the_command_that_undoes_it(lab):
    await put(lab, [b"/old/a"])
    await compact(lab)
    oldest = await revision_of(lab)
    jobs = await put(lab, [b"/app/jobs/%d" % n for n in range(30)])
    hot = await put(lab, [b"/app/state/hot"] * 100)
    before = await delete_prefix(lab, b"/app/jobs/")

    found = await changes("--since=1h", *flags_of(lab))

    assert counts(found) == {
        (None, "/app/state/"): (1, 100, hot, 0),
        (None, "/app/jobs/"): (30, 30, jobs, 30),
    }
    assert found["headline"].startswith("An unknown client rewrote /app/state/hot, 100 times: ")
    assert found["of"].endswith("(follower)")
    assert (found["oldest_revision"], found["to_revision"]) == (oldest, before + 1)
    assert "since" not in found
    assert "no known time" in found["notes"][0]
    (burst,) = found["bursts"]
    assert (burst["from_revision"], burst["keys"]) == (before, 30)
    await undelete(*shlex.split(burst["command"])[2:], "--yes", *flags_of(lab))
    (burst,) = (await changes(*flags_of(lab)))["bursts"]
    assert (burst["missing"], burst.get("command")) == (0, None)


async def test_keys_that_end_with_their_lease_are_counted_but_are_no_burst(lab):
    async with caller_of(lab) as caller:
        lease = (await caller.once("Lease", "LeaseGrant", TTL=3600)).ID
        await put(lab, [b"/locks/%d" % n for n in range(10)], lease=lease)
        before = await revision_of(lab)
        await caller.once("Lease", "LeaseRevoke", ID=lease)
    reader = [flag.replace("=root", "=reader") for flag in flags_of(lab)]

    found = await changes(f"--from-revision={before}", *reader)

    assert (found["deletions"], found["bursts"]) == (10, [])


@pytest.mark.parametrize("command", [["registry"], ["registry", "changes"]])
async def test_a_user_that_may_only_read_needs_only_one_endpoint_that_responds(lab, command):
    await put(lab, [b"/readable/key"] * 2, VALUE * 100)
    flags = [flag.replace("=root", "=reader") for flag in flags_of(lab)]
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        down = f"https://127.0.0.1:{refusing.getsockname()[1]}"

        ran = await run(*command, "--json", f"--endpoints={down}", *flags, **PATIENT)

    assert ran.code == 0, ran.told
    assert "/readable/key" in ran.told


async def test_a_snapshot_and_a_watch_of_a_long_history_agree(lab, monkeypatch):
    await compact(lab)
    written = await put(lab, [b"/long/%d/%d" % (n % 3, n % 70) for n in range(2_100)])
    written += await put(lab, [b"/long/0/large"] * 3, VALUE * 50_000)

    async def scan(user):
        async with caller_as(lab, user) as caller:
            fields = {"clock": SystemClock(), "query": ChangeQuery(), "times": RevisionTimes()}
            scan = HistoryScan(reader=MemberReader.of(caller, SystemClock()), limit=500, **fields)
            return await scan.summary(lambda _, __: None)

    from_watch = await scan("reader")
    monkeypatch.setattr(watch_limit, "MAX_WATCHED_BYTES", 100)
    from_snapshot = await scan("root")

    assert (from_snapshot.of, from_watch.of) == ("the snapshot", "")
    assert (from_snapshot.writes, from_snapshot.bytes) == (2_103, written)
    assert replace(from_snapshot, of="") == from_watch


async def test_follow_reports_each_change_once_until_ctrl_c(lab):
    async with running("registry", "changes", "--follow", *flags_of(lab)) as following:
        await following.until(lambda: following.lines)
        written = await put(lab, [b"/followed/key"] * 20)
        await following.until(lambda: sum(line["writes"] for line in following.lines) >= 20)

        assert await following.end(signal.SIGINT) == 130
    assert sum(line["bytes"] for line in following.lines) == written
    assert all("since" in line for line in following.lines if line["writes"])


async def test_the_agent_gives_times_to_the_changes_of_plain_etcd(lab, tmp_path):
    await compact(lab)
    await put(lab, [b"/before/key"] * 5)
    async with agent(f"--data-dir={tmp_path}", *flags_of(lab)) as (_, url), asyncio.timeout(HANG_S):
        while (await load_view(url, since=(since := time.time())))["writes"]:
            pass  # the route answers once a second
        written = await put(lab, [b"/after/key"] * 7)
        while (shown := await load_view(url, since=since))["writes"] < 7:
            pass
        searched = await load_view(url, prefix="/before/")
    at, revision = (await stored_revisions(tmp_path, "", time.time() + 60))[0]
    await asyncio.sleep(max(at + 1 - time.time(), 0))
    stored = await changes(f"--data-dir={tmp_path}", f"--since={at + 1:.0f}", *flags_of(lab))

    assert counts(shown) == {(None, "/after/"): (1, 7, written, 0)}
    assert shown["since"]
    assert [key["key"] for key in searched["keys"]] == ["/before/key"]
    assert stored["from_revision"] == revision


async def test_without_the_right_to_read_the_command_says_so_and_the_source_fails(lab, monkeypatch):
    await lab.gateway.call(lab.endpoints[0], "auth/user/add", name="nobody", password=lab.password)
    monkeypatch.setattr(scopes, "_FIRST_PAUSE_SECONDS", 0.0)
    monkeypatch.setattr(scopes, "member_to_read", lambda _: lab.endpoints[0])
    source = scopes.ScopeDeletionSource(
        lambda _: caller_as(lab, "nobody"), SystemClock(), Window, ()
    )

    ran = await run("registry", "changes", *(f.replace("=root", "=nobody") for f in flags_of(lab)))
    async with asyncio.timeout(HANG_S):
        reading = await source.read("scopes", time.time())

    assert (ran.code, ran.out) == (1, "")
    assert "permission" in ran.err
    assert reading.failure is Failure.PERMISSION_DENIED


async def test_an_encrypted_namespace_is_noted_although_it_went_between_two_watches(
    lab, monkeypatch
):
    keys = [b"/registry/namespaces/%s" % name for name in (b"first", b"second", b"third")]
    await put(lab, keys, b"k8s:enc:created")
    monkeypatch.setattr(scopes, "member_to_read", lambda _: lab.endpoints[0])
    monkeypatch.setattr(scopes, "_RECONNECT_SECONDS", 0.0)
    source = scopes.ScopeDeletionSource(lambda _: caller_of(lab), SystemClock(), Window, ())
    await source._watch(lab.endpoints[0], ends_at=0.0)
    expected = {}
    for key in keys[:2]:
        expected[key.decode().rpartition("/")[2]] = await revision_of(lab)
        await put(lab, [key] * 2, b"k8s:enc:terminating")
        await delete_prefix(lab, key)

    async with asyncio.timeout(HANG_S):
        (found,) = (await source.read("scopes", time.time())).observations

    assert {one.name: one.revision for one in found.value.scopes} == expected
