"""The commands as processes, on real clusters that have more than one problem."""

import os
import signal

import pytest
from tests.haproxy import haproxy
from tests.system.e2e.commands import run, running
from tests.system.live.test_operations import (
    EVERY_MEMBER,
    alarms,
    defragmentations,
    followers,
    spec,
)

from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab
from etcdscope_lab.gateway import encoded
from etcdscope_lab.writes import fill

pytestmark = pytest.mark.etcd
VARIANT = pytest.mark.sampled(2)


async def full_with_a_voter_down(lab):
    await fill(lab, b"/data/", keys=20)
    await (await followers(lab))[0].kill()


@VARIANT
async def test_fix_ends_nospace_with_four_of_five_voters():
    async with Lab.start(spec(members=5)) as lab:
        await full_with_a_voter_down(lab)

        ran = await run("fix", "--yes", *flags_of(lab))

        assert (ran.code, len(defragmentations(lab))) == (0, 4), ran.told
        assert "still active" not in ran.out
        await lab.call("kv/put", key=encoded(b"/after"))


@VARIANT
async def test_with_two_of_three_voters_a_refusal_and_ctrl_c_name_the_outage_until_it_is_fixed():
    async with Lab.start(spec(tls=True, auth=True)) as lab:
        await full_with_a_voter_down(lab)
        words = ("fix", "--yes", *flags_of(lab))

        refused = await run(*words)
        assert (refused.code, defragmentations(lab)) == (2, []), refused.told
        assert refused.out.startswith("The NOSPACE alarm is active")
        summary = " ".join(refused.out.partition("Refused:")[2].split())
        assert "--allow-downtime. The NOSPACE alarm is still active" in summary

        async with running(*words, "--allow-downtime") as fix:
            await fix.until(lambda: "is discarded" in str(fix))
            await fix.end(signal.SIGINT)
        assert fix.process.returncode == 130
        assert "NOSPACE alarm is still active" in str(fix)
        assert "again to continue" in str(fix)

        ran = await run(*words, "--allow-downtime")
        assert (ran.code, await alarms(lab)) == (0, set()), ran.told
        ending = " ".join(ran.out.partition("Partly done.")[2].split())
        assert ("still needs work" in ending, "complete" in ending) == (True, False), ran.told
        await lab.call("kv/put", key=encoded(b"/after"))


@VARIANT
async def test_a_learner_as_the_only_endpoint_leads_to_a_request_for_a_voter():
    async with Lab.start(spec(members=1)) as lab:
        learner = await lab.add_member(learner=True)
        await lab.ready()

        for words in (("defrag", "--yes"), ("ok-to-stop", "m1")):
            ran = await run(*words, "--json", *flags_of(lab, learner.client_url))

            assert ran.code == 3, ran.told
            assert ran.json["summary"].endswith("Add a voter to --endpoints.")


@pytest.mark.skipif(os.geteuid() != 0, reason="a small file system needs root")
@VARIANT
async def test_a_full_disk_that_cannot_be_seen_needs_a_flag_and_is_named(tmp_path):
    async with Lab.start(spec("3.4", members=1)) as lab, haproxy(tmp_path, lab.endpoints) as url:
        (member,) = lab.members
        await member.kill()
        # Only this process sees the mount. The database fits, but not a second copy.
        mount = 'mount -t tmpfs -o size=14m none "$0" && exec "$@"'
        member.inside = ("unshare", "-m", "sh", "-c", mount, str(member.data_dir / "member/snap"))
        member.with_advertised(url)
        await member.start()
        await lab.ready()
        await fill(lab, b"/data/", keys=280, writes=280)
        words = ("defrag", "--yes", "--json", *EVERY_MEMBER, *flags_of(lab, url))

        unknown = await run(*words)
        assert (unknown.code, defragmentations(lab)) == (3, []), unknown.told
        assert "--allow-unknown-disk-space" in unknown.json["summary"]

        failed = await run(*words, "--allow-unknown-disk-space")
        assert (failed.code, failed.json["status"]) == (2, "failed"), failed.told
        assert "Could not check the free disk space of m1" in str(failed.json["warnings"])
        assert "is full: no space left on device" in failed.json["summary"]
        assert "db.tmp" in failed.json["summary"]
