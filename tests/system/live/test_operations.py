"""`fix`, `defrag`, `move-leader` and `ok-to-stop` as processes, against real clusters."""

import asyncio
import json
import signal
from datetime import datetime
from itertools import count, pairwise

import jsonschema
import pytest
from tests.clients.kubernetes.stacked import kubelets, kubernetes, only_in_pods
from tests.system.e2e.commands import run, running
from tests.system.lab.looks import metric
from tests.versions import OLDER_SERIES, SERIES

from etcdscope.core.runbooks.fix import SLOW_DISK
from etcdscope.tools.operations.objects import schema
from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.faults.space import FILLER
from etcdscope_lab.gateway import encoded
from etcdscope_lab.writes import MB, WRITTEN, contents, fill, fragment, steady_writes, term_of

pytestmark = pytest.mark.etcd
# Beside the main path of each command. tests/tools/operations runs the plans on simulated clusters.
VARIANT = pytest.mark.sampled(2)
OLDER = pytest.mark.sampled(1)
VERSIONS = (SERIES, *(pytest.param(one, marks=OLDER) for one in OLDER_SERIES))
QUOTA = 16 << 20
EVERY_MEMBER = ("--min-free=0", "--min-free-ratio=0", "--pause=0s")


def spec(version=SERIES, **options):
    # A long election timeout: a busy test machine must not cause elections of its own.
    usual = {"quota_bytes": QUOTA, "network": "loopback", "election_ms": 2_500}
    return LabSpec(version=version, extra_flags=("--logger=zap",), **usual | options)


@pytest.fixture(params=VERSIONS)
async def lab(request):
    async with Lab.start(spec(request.param, tls=True, auth=True)) as started:
        yield started


async def command(lab, *words, code=0, flags=None):
    leader = lab.member(await lab.leader()).client_url
    ran = await run(*words, "--json", *(flags or flags_of(lab, leader)))
    assert ran.code == code, ran.told
    jsonschema.validate(ran.json, schema())
    return ran.json


def completed(result):
    return [one["action"] for one in result["completed"]]


async def alarms(lab):
    listed = await lab.call("maintenance/alarm", action="GET")
    return {one["alarm"] for one in listed.get("alarms", [])}


async def followers(lab):
    leader = await lab.leader()
    return [member for member in lab.members if member.name != leader]


def defragmentations(lab):
    """Return start and end of each defragmentation, from the members' own logs."""
    spans = []
    for member in lab.members:
        lines = [
            json.loads(line)
            for line in member.log_path.read_text().splitlines()
            if "defrag" in line
        ]
        times = [datetime.fromisoformat(one["ts"]) for one in lines if "path" in one]
        spans += zip(times[::2], times[1::2], strict=True)
    return sorted(spans)


async def traces(lab):
    """Return what any action would change."""
    status = await lab.call("maintenance/status")
    state = (status["header"]["revision"], status["leader"])
    return state, await alarms(lab), defragmentations(lab)


async def refusal(lab, *words):
    before = await traces(lab)
    result = await command(lab, *words, code=2)
    assert (result["status"], await traces(lab)) == ("refused", before)
    return result


async def fix_nospace(lab, *words, first="save-snapshot", flags=None):
    await fill(lab, b"/data/", keys=20)
    before = await contents(lab)

    result = await command(lab, "fix", "--yes", *words, flags=flags)

    assert (completed(result)[0], completed(result)[-1]) == (first, "disarm")
    assert "compact" in completed(result)
    for endpoint in lab.endpoints:
        assert await contents(lab, endpoint=endpoint) == before
    await lab.call("kv/put", key=encoded(b"/after"))
    assert not await alarms(lab)


async def fill_with_live_data(lab):
    """Raise NOSPACE with data that stays. At the first alarm a third of the file may be free."""
    await lab.fault("quota")
    for number in count():
        await lab.ready()
        for member in lab.members:
            await lab.call("maintenance/defragment", member=member.name)
        if int((await lab.call("maintenance/status"))["dbSize"]) > 0.9 * QUOTA:
            return
        for alarm in (await lab.call("maintenance/alarm", action="GET"))["alarms"]:
            await lab.call("maintenance/alarm", action="DEACTIVATE", **alarm)
        await fill(lab, FILLER + b"%d/" % number, keys=QUOTA)


@pytest.mark.quick
async def test_one_fix_ends_nospace_and_keeps_every_key():
    async with Lab.start(spec()) as lab:
        await fix_nospace(lab)


async def test_fix_ends_nospace_with_mutual_tls_and_authentication(lab):
    await fix_nospace(lab)


@VARIANT
async def test_live_data_that_fills_the_quota_is_named_and_left_alone(lab):
    await fill_with_live_data(lab)

    result = await refusal(lab, "fix", "--yes")

    assert "Live data" in result["summary"]
    assert result["largest_prefixes"][0]["bytes"] > QUOTA / 2


@VARIANT
async def test_a_stale_alarm_is_disarmed_only_with_consent_and_never_beside_corrupt(lab):
    await lab.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID="7")
    assert "not confirmed" in (await refusal(lab, "fix"))["summary"]
    assert (await command(lab, "fix", "--dry-run", "--yes"))["status"] == "planned"
    await lab.fault("corrupt")
    assert "CORRUPT" in (await refusal(lab, "fix", "--yes"))["summary"]
    await lab.heal()

    assert completed(await command(lab, "fix", "--yes")) == ["disarm"]
    assert not await alarms(lab)


async def test_defrag_is_refused_with_a_corrupt_alarm(lab):
    await lab.fault("corrupt")

    assert "CORRUPT" in (await refusal(lab, "defrag", "--yes"))["summary"]


async def test_with_a_member_down_nothing_else_may_stop(lab):
    down, other = await followers(lab)
    await lab.fault("kill", down.name)

    for words in (("defrag", "--yes"), ("ok-to-stop", other.name)):
        assert f"{down.name} does not answer" in (await refusal(lab, *words))["summary"]
    assert (await command(lab, "ok-to-stop", down.name))["status"] == "ok"
    async with running("ok-to-stop", other.name, "--wait=2m", *flags_of(lab)) as waiting:
        await waiting.until(lambda: "Do not stop" in str(waiting))
        await lab.heal()
        assert await waiting.process.wait() == 0


@VARIANT
async def test_links_that_this_access_cannot_show_close_the_gate_only_if_strict(unused_tcp_port):
    async with Lab.start(spec()) as lab:
        words = (
            "ok-to-stop",
            await lab.leader(),
            f"--metrics-url=http://{{host}}:{unused_tcp_port}",
        )

        plain, _ = await asyncio.gather(
            command(lab, *words), command(lab, *words, "--strict", code=3)
        )

    (line,) = plain["warnings"]
    assert "reach each other (that needs their metrics)" in line


async def test_leadership_moves_from_any_endpoint_but_not_to_a_frozen_member(lab):
    frozen, other = await followers(lab)
    await lab.fault("freeze", frozen.name)

    refused = await refusal(lab, "move-leader", frozen.name, "--yes")
    flags = flags_of(lab, other.client_url)
    moved = await command(lab, "move-leader", "--yes", "--observe=0s", flags=flags)

    assert f"{frozen.name} does not answer" in refused["summary"]
    assert "the only follower that is caught up" in moved["plan"][0]["say"]
    assert await lab.leader() == other.name


@VARIANT
async def test_a_user_without_the_root_role_changes_nothing(lab):
    flags = [flag.replace("=root", "=reader") for flag in flags_of(lab)]
    await fill(lab, b"/data/", keys=20)

    result = await command(lab, "fix", "--yes", flags=flags, code=2)

    assert (result["status"], completed(result)) == ("refused", [])
    assert "root role" in result["summary"]
    await command(lab, "fix", "--yes")


@VARIANT
async def test_fix_continues_after_a_kill_behind_each_action(lab, tmp_path):
    """Each run makes progress. A new revision after the compaction can make a run repeat that."""
    lease = (await lab.call("lease/grant", TTL=3600))["ID"]
    await lab.call("kv/put", key=encoded(b"leased"), lease=lease)
    await fill(lab, b"/data/", keys=20)
    before, printed = await contents(lab), []

    def begun_defragmentations():
        return sum(one.log_path.read_text().count('"msg":"defragmenting"') for one in lab.members)

    async def progress():
        leader = await lab.leader()
        compacted = await metric(lab, leader, "etcd_debugging_mvcc_compact_revision")
        return compacted, begun_defragmentations(), leader, await alarms(lab), snapshots()

    def snapshots():
        return sorted(tmp_path.glob("snapshots/*"))

    words = ("fix", "--yes", "--snapshot-dir", tmp_path / "snapshots", *flags_of(lab))
    states = [await progress()]
    while await alarms(lab):
        async with running(*words) as fix:
            await fix.until(lambda: fix.lines or any(c.endswith("s)") for c in fix.complaints))
            await fix.end(signal.SIGKILL)
        printed.append(str(fix))
        assert await contents(lab) == before  # a linearizable read needs the quorum
        states.append(await progress())
        assert states[-1] not in states[:-1], "\n\n".join(printed)
        assert begun_defragmentations() <= 3, "\n\n".join(printed)
        if len(printed) == 2:  # NOSPACE does not stop a lease from deleting its keys
            await lab.call("lease/revoke", ID=lease)

    # It is repeated only if etcd has not yet counted the pages that the first one freed.
    assert states[-1][0] - states[2][0] in (0, 1)
    assert len(printed) >= 4
    assert len(snapshots()) == 1
    await lab.call("kv/put", key=encoded(b"/after"))


@VARIANT
async def test_the_loss_of_a_member_stops_a_run_and_the_next_one_finishes(lab):
    await fragment(lab, 8 * MB)
    earlier = len(defragmentations(lab))
    async with running("defrag", "--yes", *flags_of(lab)) as defrag:
        await defrag.until(lambda: "has caught up" in str(defrag))
        await lab.fault("kill", (await followers(lab))[0].name)
        assert await defrag.process.wait() == 2
    await lab.call("kv/put", key=encoded(b"/after"))
    assert len(defragmentations(lab)) == earlier + 1
    await lab.heal()
    await lab.ready()

    await command(lab, "defrag", "--yes", "--pause=0s")

    assert len(defragmentations(lab)) == earlier + 3


@VARIANT
@pytest.mark.parametrize("words", [("defrag", *EVERY_MEMBER), ("fix",)], ids=["lock", "nospace"])
async def test_two_runs_never_defragment_two_members_at_once(words):
    async with Lab.start(spec()) as lab:
        if "fix" in words:
            await fill(lab, b"/data/", keys=20)

        runs = await asyncio.gather(*(run(*words, "--yes", *flags_of(lab)) for _ in range(2)))

        spans = defragmentations(lab)
        assert len(spans) >= 3
        assert all(first[1] <= second[0] for first, second in pairwise(spans))
        assert 0 in [ran.code for ran in runs], [ran.told for ran in runs]
        assert not await alarms(lab)
        assert not await contents(lab, b"/etcdscope/")


@pytest.mark.parametrize("version", VERSIONS)
async def test_defrag_under_load_loses_no_write_and_pages_nobody(version, exact):
    loaded = spec(version, tls=True, auth=True, quota_bytes=None, load=LoadSpec(rate=10))
    async with Lab.start(loaded) as lab:
        await fill(lab, b"/data/", keys=300, writes=300)
        await fragment(lab, 20 * MB)
        term = await term_of(lab)
        async with running("watch", *flags_of(lab)) as agent, steady_writes(lab) as writes:
            await agent.until(
                lambda: any(one["verdict"] == "ok" for one in agent.events("verdict"))
            )
            result = await command(lab, "defrag", "--yes", "--min-free=1MB", "--pause=2s")
            if exact:
                await agent.until(
                    lambda: len(agent.events("opened", cause="member-defragmented")) == 3
                )

        assert completed(result) == ["defragment", "defragment", "move-leader", "defragment"]
        assert await term_of(lab) == term + 1
        assert writes.acknowledged.keys() <= (await contents(lab, WRITTEN)).keys()
        if exact:
            incidents = agent.events("opened", "changed")
            assert [one["summary"] for one in incidents if one["severity"] != "info"] == []
            assert "leader-transferred" in [one["cause"] for one in incidents]


@VARIANT
@pytest.mark.parametrize("version", VERSIONS)
async def test_fix_changes_the_membership_only_for_a_named_member(version):
    async with Lab.start(spec(version, tls=True, auth=True)) as lab:
        learner = await lab.add_member(learner=True)
        await lab.ready()
        assert "learner" in (await refusal(lab, "move-leader", learner.name, "--yes"))["summary"]
        promoted = await command(lab, "fix", "--yes", "--member", learner.name)
        absent = await lab.add_member(start=False)
        assert not (await run("fix", "-y", "--observe=0s", "--json", *flags_of(lab))).json["plan"]
        removed = await command(lab, "fix", "--yes", "--member", absent.member_id)

        members = (await lab.call("cluster/member/list"))["members"]
        assert completed(promoted) + completed(removed) == ["promote", "remove-member"]
        assert [bool(one.get("isLearner")) for one in members] == [False] * 4


@VARIANT
async def test_a_single_member_is_warned_about_and_defragmented_once_despite_a_timeout():
    async with Lab.start(spec(members=1, quota_bytes=None)) as lab:
        await fill(lab, b"/data/", keys=300, writes=300)
        await fragment(lab, 20 * MB)
        await lab.fault("slow-snapshot", "m1")
        assert "snapshot" in (await refusal(lab, "defrag", "--yes", *EVERY_MEMBER))["summary"]
        await lab.heal()
        await lab.fault("slow-disk", "m1", files="all", delay_s=0.5)

        ran = await run("defrag", "--yes", "--timeout=1s", *EVERY_MEMBER, *flags_of(lab))

        assert (ran.code, len(defragmentations(lab))) == (0, 1), ran.told
        assert ran.out.startswith("Warning: The cluster has only one voter")
        assert "not sent again" in ran.out


async def test_fix_moves_leadership_away_from_a_slow_disk():
    async with Lab.start(spec(load=LoadSpec(rate=20, watches=10))) as lab:
        before = await lab.leader()
        await lab.fault("slow-disk", before)

        result = await command(lab, "fix", "--yes")

        assert completed(result) == ["move-leader"]
        assert await lab.leader() != before
        (left,) = (one for one in result["unresolved"] if one["cause"] in SLOW_DISK)
        assert left["summary"].startswith(f"{before} has handed over the leadership")
        assert "move-leader" not in str(left["runbook"])


async def test_a_kubeconfig_is_enough_or_the_missing_right_is_named(tmp_path):
    stacked = spec(tls=True, metrics_listener=True)
    async with Lab.start(stacked) as lab, kubernetes(tmp_path, lab) as (api, config):
        only_in_pods(api, lab)
        renewing, flags = asyncio.create_task(kubelets(api)), ["--kubeconfig", config]
        try:
            await fill(lab, b"/data/", keys=20)
            unsaved = await command(lab, "fix", "--yes", flags=flags, code=2)
            await fix_nospace(lab, "--allow-no-snapshot", first="compact", flags=flags)
            result = await command(lab, "defrag", "--yes", *EVERY_MEMBER, flags=flags)
            await command(lab, "ok-to-stop", "cp-1", flags=flags)
            api.denied = {"pods/exec"}
            denied = await command(lab, "defrag", "--yes", flags=flags, code=3)
        finally:
            renewing.cancel()
            await asyncio.gather(renewing, return_exceptions=True)

    assert "through its pods" in str(unsaved["warnings"])
    assert ("--allow-no-snapshot" in unsaved["summary"], completed(unsaved)) == (True, [])
    assert completed(result).count("defragment") == 3
    assert "resources: [pods/exec]" in denied["summary"]
