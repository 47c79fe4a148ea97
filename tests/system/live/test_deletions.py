"""Keys are deleted from a real etcd."""

import itertools
import shlex
from contextlib import asynccontextmanager

import pytest
from tests.system.live.watched import agent_for, watching
from tests.versions import SERIES

from etcdscope.agent.sources.registry import deleted_keys
from etcdscope.agent.sources.registry.deleted_keys import KeyComparison
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.settings import Access, Security
from etcdscope.core.detect.facts.deletions import last_deletion
from etcdscope.core.detect.families.database.deletions import keys_deleted
from etcdscope.model.finding import Severity
from etcdscope.model.signal import KEYS
from etcdscope.model.source import SourceName
from etcdscope.model.values.deletion import DELETIONS_ENDPOINT, DeletedGroup
from etcdscope.runtime.clock import SystemClock
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import after, encoded
from etcdscope_lab.spec import LabError

pytestmark = pytest.mark.etcd


async def put(lab, prefix, keys, lease=0):
    """Return the revision."""
    puts = [
        {"request_put": {"key": encoded(b"%s%05d" % (prefix, number)), "lease": lease}}
        for number in range(keys)
    ]
    for first in range(0, keys, 128):
        answer = await lab.call("kv/txn", member="m1", success=puts[first : first + 128])
    return int(answer["header"]["revision"])


async def delete(lab, prefix):
    await lab.call("kv/deleterange", key=encoded(prefix), range_end=encoded(after(prefix)))


def pages(incidents):
    return [one for one in incidents if one.cause == "keys-deleted"]


async def test_leases_and_events_do_not_page_but_a_deleted_resource_does():
    async with watching(LabSpec(1, SERIES, "loopback", tls=True), scrape_interval=1.0) as watched:
        lab = watched.lab

        def window():
            return watched.state.window

        async def until(condition):
            assert await watched.until(condition) is not None

        lease = (await lab.call("lease/grant", TTL=3600))["ID"]
        await put(lab, b"/etcdscope-bench/", 400, lease)
        await put(lab, b"/registry/events/shop/", 600)
        await put(lab, b"/registry/secrets/shop/", 600)
        await put(lab, b"/registry/pods/shop/", 100)
        await until(lambda: window().number(lab.members[0].member_id, KEYS) == 1700)
        assert all(source is not SourceName.DELETIONS for source, _ in window().targets)

        await lab.call("lease/revoke", ID=lease)  # alone, too few keys for a comparison
        await delete(lab, b"/registry/events/")
        await until(lambda: (found := last_deletion(window())) and found.keys_after == 700)
        assert last_deletion(window()).lost == 0
        assert not pages(watched.told(notes=True))

        revision = await put(lab, b"/registry/secrets/shop/", 1)
        await delete(lab, b"/registry/secrets/")
        await until(lambda: pages(watched.serious))
        (incident,) = pages(watched.serious)
        assert incident.severity is Severity.CRITICAL
        assert "secrets (600), in namespace shop (600)" in incident.summary
        assert incident.runbook[0].run.startswith("etcdscope backup save . ")
        files = lab.certificates
        assert shlex.split(incident.runbook[1].run) == [
            *("etcdscope", "undelete", "--from-revision", str(revision)),
            *("--prefix", "/registry/secrets/", "--kubernetes", "--endpoints", lab.endpoints[0]),
            *("--cacert", str(files.ca), "--cert", str(files.cert), "--key", str(files.key)),
        ]

        await put(lab, b"/registry/secrets/shop/", 600)
        await until(lambda: not pages(watched.serious))


@pytest.mark.parametrize("version", ["3.4", SERIES])
async def test_the_comparison_finds_the_keys_and_their_last_revision(version, monkeypatch):
    async with Lab.start(LabSpec(1, version, "loopback")) as lab:

        async def compared(revision, seconds=600.0):
            monkeypatch.setattr(deleted_keys, "FULL_COMPARISON_SECONDS", seconds)
            async with EtcdClient(lab.endpoints[0], deadline_seconds=60) as client:
                return await KeyComparison(
                    MemberReader(client, SystemClock()), SystemClock()
                ).since(revision)

        await put(lab, b"/app/sessions/", 700, (await lab.call("lease/grant", TTL=3600))["ID"])
        await put(lab, b"/app/users/", 1500)
        scraped = await put(lab, b"flat", 600)
        last = await put(lab, b"/app/settings/", 30)
        await delete(lab, b"/app/")
        await put(lab, b"/app/users/00000-new-", 1001)  # more than a page among the old keys

        for seconds, estimated in ((600.0, False), (-1.0, True)):
            found = await compared(scraped, seconds)
            assert (found.prefix, found.estimated, found.kubernetes) == ("/app/", estimated, False)
            assert found.revision == last
            assert found.groups[1:] == (DeletedGroup("/app/settings/", 30),)
            assert found.lost == pytest.approx(1530, abs=2 if estimated else 0)

        scraped = await put(lab, b"flat", 1)
        for hundred in range(6):
            await delete(lab, b"flat00%d" % hundred)
        found = await compared(scraped)
        assert (found.revision, found.lost, found.prefix) == (scraped, 600, "")


async def test_without_permission_to_read_keys_the_metrics_page():
    monitor = Security(user="monitor", password="no role")
    async with watching(
        LabSpec(1, SERIES, "loopback", auth=True), scrape_interval=1.0, security=monitor
    ) as watched:
        lab = watched.lab
        await lab.call("auth/user/add", name=monitor.user, password=monitor.password)
        assert (
            await watched.until(lambda: watched.state and watched.state.window.members) is not None
        )
        revision = await put(lab, b"/app/", 200)
        member = lab.members[0].member_id
        assert (
            await watched.until(lambda: watched.state.window.number(member, KEYS) == 200)
            is not None
        )

        await delete(lab, b"/app/")

        assert await watched.until(lambda: pages(watched.serious)) is not None
        (incident,) = pages(watched.serious)
        assert "The keys cannot be read" in incident.next_test
        assert f"--from-revision {revision} --prefix ''" in incident.runbook[1].run


@asynccontextmanager
async def agent(lab, data_dir):
    settings = Settings(access=Access((lab.endpoints[0],), scrape_interval=1.0), data_dir=data_dir)
    async with agent_for(lab, settings) as watched:
        member = lab.members[0].member_id
        await reaches(watched, lambda state: state.window.number(member, KEYS) is not None)
        # Until the members are known, a runbook has placeholders for their endpoints.
        await reaches(watched, lambda state: state.verdict and state.verdict.leader)
        yield watched


async def reaches(watched, condition):
    assert await watched.until(lambda: watched.state and condition(watched.state)) is not None


@pytest.mark.sampled(1)
@pytest.mark.parametrize("compacted", [False, True])
async def test_the_loss_of_all_keys_pages_and_outlasts_a_restart(tmp_path, compacted):
    async with Lab.start(LabSpec(1, SERIES, "loopback")) as lab:
        revision = await put(lab, b"/registry/secrets/shop/", 200)
        async with agent(lab, tmp_path) as first:
            await delete(lab, b"/registry/")
            if compacted:
                await lab.call("kv/compaction", revision=revision + 1)
            # The first page can come from the metrics alone, before the keys are compared.
            await reaches(first, lambda state: last_deletion(state.window) and pages(first.serious))
            (before,) = pages(first.serious)

        async with agent(lab, tmp_path) as second:
            await reaches(second, lambda state: last_deletion(state.window))
            (after_restart,) = pages(second.serious)
            assert (after_restart.id, after_restart.runbook) == (before.id, before.runbook)
            assert last_deletion(second.state.window).revision == revision

            await put(lab, b"/registry/secrets/shop/", 200)
            await reaches(second, lambda _: not pages(second.serious))


async def test_a_restart_keeps_the_prefixes_of_the_page(tmp_path):
    async with Lab.start(LabSpec(1, SERIES, "loopback")) as lab:
        await put(lab, b"/sessions/", 200)
        await put(lab, b"/tokens/", 100)
        async with agent(lab, tmp_path) as first:
            await delete(lab, b"/")
            await reaches(first, lambda state: last_deletion(state.window) and pages(first.serious))

        async with agent(lab, tmp_path) as second:
            await reaches(second, lambda state: last_deletion(state.window))
            (finding,) = keys_deleted(second.state.window)

            assert "deleted: /sessions/ (200) and /tokens/ (100). Revision" in finding.summary
            assert "--prefix / " in pages(second.serious)[0].runbook[1].run


@pytest.mark.slow
async def test_the_page_names_the_revision_before_a_deletion_that_began_unseen():
    async with Lab.start(LabSpec(1, SERIES, "loopback")) as lab:
        await put(lab, b"/app/junk/", 1)
        await delete(lab, b"/app/junk/")
        revision = await put(lab, b"/app/users/", 200)
        for ten in range(3):
            await delete(lab, b"/app/users/00%02d" % ten)
        async with agent(lab, None) as watched:
            for ten in range(3, 20):
                await delete(lab, b"/app/users/00%02d" % ten)

            await reaches(watched, lambda _: pages(watched.told()))

            assert f"--from-revision {revision} " in pages(watched.told())[0].runbook[1].run


async def test_a_deletion_that_spreads_is_reported_with_a_wider_prefix():
    async with Lab.start(LabSpec(1, SERIES, "loopback")) as lab:
        await put(lab, b"/app/queue/", 200)
        await put(lab, b"/app/users/", 200)
        async with agent(lab, None) as watched:
            await delete(lab, b"/app/queue/")
            await reaches(watched, lambda _: pages(watched.told()))

            await delete(lab, b"/app/users/")

            await reaches(watched, lambda _: len(pages(watched.told())) == 2)
            first, second = pages(watched.told())
            assert first.id == second.id
            assert "--prefix /app/ " in second.runbook[1].run


async def fill_quota(lab, prefix):
    """Create keys until etcd refuses, and return their number."""
    value = encoded(b"x" * 20_000)
    for number in itertools.count():
        try:
            await lab.call("kv/put", key=encoded(b"%s%05d" % (prefix, number)), value=value)
        except LabError as error:
            if "database space exceeded" not in str(error):
                raise
            return number
    raise AssertionError


@asynccontextmanager
async def full_cluster(junk, other):
    """Yield an agent that has blamed the keys under ``junk`` for NOSPACE."""
    async with Lab.start(LabSpec(1, SERIES, "loopback", quota_bytes=8 * 2**20)) as lab:
        await put(lab, other, 200)
        async with agent(lab, None) as watched:
            keys = 200 + await fill_quota(lab, junk)
            member = lab.members[0].member_id
            await reaches(watched, lambda state: state.window.number(member, KEYS) >= keys)
            await reaches(watched, lambda state: state.window.persisted.fillers)
            yield watched


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("junk", "other"),
    [
        (b"/jobs/results/", b"/jobs/queue/"),
        (b"/registry/configmaps/ci/", b"/registry/configmaps/shop/"),
    ],
)
async def test_deleting_what_filled_the_quota_is_a_note_and_another_deletion_is_not(junk, other):
    async with full_cluster(junk, other) as watched:
        await delete(watched.lab, junk)
        await reaches(watched, lambda _: pages(watched.told(notes=True)))

        (note,) = pages(watched.told(notes=True))
        assert note.severity is Severity.INFO
        assert "had filled the quota" in note.summary

        await delete(watched.lab, other)
        await reaches(watched, lambda _: pages(watched.serious))


async def test_a_clean_up_that_is_compacted_and_defragmented_at_once_is_a_note():
    async with full_cluster(b"/jobs/", b"/users/") as watched:
        lab = watched.lab
        await delete(lab, b"/jobs/")
        revision = (await lab.call("kv/range", key=encoded(b"none")))["header"]["revision"]
        await lab.call("kv/compaction", revision=revision, physical=True)
        await lab.call("maintenance/defragment")

        target = SourceName.DELETIONS, DELETIONS_ENDPOINT
        await reaches(watched, lambda state: target in state.window.targets)
        await reaches(watched, lambda _: pages(watched.told(notes=True)))
        assert not pages(watched.told())
