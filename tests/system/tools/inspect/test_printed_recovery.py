"""The printed recovery brings back a real cluster with a past, and loses only what it announced.

ETCDSCOPE_RECOVERY_SEEDS=1000-1059 selects other seeds than the fixed sample.
"""

import asyncio
import base64
import json
import os
import re
from random import Random

import pytest
import pytest_asyncio
from tests.core.runbooks.terminal import SETTING
from tests.deadline import HANG_S
from tests.system.tools.inspect import accidents
from tests.system.tools.inspect.pasts import Cluster, start_lab

from etcdscope.cli import main
from etcdscope_lab.gateway import encoded

pytestmark = [pytest.mark.etcd, pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

SHORT_SLEEP = "sleep() { command sleep 0.5; }"
VERSIONS = ("3.4", "3.5.16", "3.5")  # 3.5.16 never writes a promotion into its database
SAMPLE = (
    3003,  # 3.4 with separate WALs loses its quorum
    3007,  # a forced member leaves a second quorum behind
    3008,  # a database is rebuilt, and another member replaced
    3010,  # 3.5.16 has grown through learners, and keeps its quorum
    3013,  # its founder is wiped and starts again; a database file is restored
    3024,  # 3.4 was restored before
)
PLACEHOLDER = re.compile(
    r"\b(?!ETCDCTL_|ETCD_INITIAL_CLUSTER|EVERY|CORRUPT|API|WAL\b)[A-Z][A-Z_]{2,}\b"
)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab():
    async with start_lab() as lab:
        yield lab


def seeds():
    first, _, last = os.environ.get("ETCDSCOPE_RECOVERY_SEEDS", "").partition("-")
    return range(int(first), int(last or first) + 1) if first else SAMPLE


async def live_through_a_past(cluster, random, *, with_learner):
    voters = cluster.hosts[:-1] if with_learner else cluster.hosts
    founders = random.choice((voters[:1], voters[:1], voters))
    await cluster.found(founders)
    await cluster.write(4, founders[0])
    for host in voters[len(founders) :]:
        await cluster.join(host, founders[0])
    events = random.sample(("replaced", "restored", "forced", "compacted"), random.randint(0, 2))
    for event in events:
        host = random.choice(voters)
        if event == "replaced" and len(voters) > 2:
            await cluster.replace_member(host)
        elif event == "restored":
            token = random.choice(("another", cluster.lab.lab_id))
            await cluster.restore(token, bump=random.random() < 0.5)
        elif event == "forced":
            await cluster.force_and_regrow(host)
        elif event == "compacted":
            await cluster.compact()
        await cluster.write(3, await cluster.leader())
    if with_learner:
        await cluster.join(cluster.hosts[-1], await cluster.leader(), promote=False)
    return ["grown" if len(founders) < len(voters) else "static", *events]


async def go_down(cluster, random):
    """Return how it ended, and the member that missed the last writes."""
    await cluster.write(12, await cluster.leader())
    await cluster.flush()
    lagging = random.choice(cluster.voters)
    if len(cluster.voters) > 2 and random.random() < 0.4:
        await lagging.member.kill()
    else:
        lagging = None
    await cluster.write(3, await cluster.leader())
    ending = random.choice((cluster.kill, cluster.stop))
    await ending()
    return ending.__name__, lagging


def choose_accidents(cluster, random, ending, lagging):
    """The witness keeps enough to tell the members' names, or stays unharmed."""
    witness = random.choice([one for one in cluster.hosts if one not in (lagging, cluster.learner)])
    others = [one for one in cluster.hosts if one is not witness]
    victims = random.sample(others, random.randint(min(1, len(others)), len(others)))
    chosen = {one: random.choice(accidents.MILD + accidents.SEVERE) for one in victims}
    if not others or random.random() < 0.25:
        chosen[witness] = random.choice(accidents.MILD)
    elif random.random() < 0.6:
        host = random.choice((others[0], random.choice(others)))  # m1 may have been the founder
        # After a crash, --force-new-cluster itself can damage a member.
        may_force = ending == "stop" and host not in (lagging, cluster.learner)
        silent = [one for one in accidents.SILENT if may_force or one is not accidents.forced]
        chosen[host] = random.choice(silent)
    return witness, chosen


def inspect(cluster, capsys, *flags):
    words = [str(one.member.data_dir) for one in cluster.hosts]
    for host in cluster.hosts:
        words += ("--wal-dir", str(host.wal_dir or ""))
    main(["inspect", "--json", "--runs-in", "systemd", *words, *flags])
    printed = capsys.readouterr().out
    cluster.notes.append(printed)
    return json.loads(printed)


async def follow(cluster, step, backup):
    """Do what a step says, on the hosts that its comment names."""
    run = step.get("run", "").replace("SNAPSHOT", str(backup))
    assert not PLACEHOLDER.search(f"{run} {' '.join(SETTING.findall(step['say']))}"), step
    if not run or run.startswith("etcdscope backup verify"):
        return
    names = re.findall(r"m\d+", run.partition("   # on ")[2])
    for host in [one for one in cluster.hosts if one.name in names] or [None]:
        if "As soon as it leads, remove that flag" in step["say"]:
            await cluster.serves(host)
            del host.settings["--force-new-cluster"]
        elif settings := SETTING.findall(step["say"]):
            host.configure(*settings)
            await cluster.peers_list(host.settings["--initial-cluster"].count("="))
        patient = "try again" in step["say"]
        async with asyncio.timeout(HANG_S):
            while True:
                code, output = await cluster.terminal.run(f"{SHORT_SLEEP}; {run}", host)
                if code == 0:
                    break
                cluster.notes.append(f"{run}: {output[-400:]}")
                assert patient, f"{run}\n{output}"
                await asyncio.sleep(1)


def announced(write, loses):
    """Return whether the advice has said that this write would be lost."""
    if write.only_on:
        return write.only_on in loses
    if "All writes since that backup" in loses:
        return not write.in_backup
    if found := re.search(r"Any write after (entry|revision) (\d+)", loses):
        return (write.index if found[1] == "entry" else write.revision) > int(found[2])
    return False


async def assert_whole(cluster, loses):
    assert cluster.running == cluster.hosts, [one.member.exit_reason() for one in cluster.hosts]
    for host in cluster.voters:
        await cluster.call(host, "kv/put", key=encoded(b"/new/" + host.name.encode()))
    await cluster.settle()
    everything = {"key": encoded(b"/"), "range_end": encoded(b"0"), "serializable": True}
    stores = [(await cluster.call(one, "kv/range", **everything))["kvs"] for one in cluster.hosts]
    assert all(store == stores[0] for store in stores)
    values = {base64.b64decode(one["key"]).decode(): one.get("value") for one in stores[0]}
    assert sum(key.startswith("/new/") for key in values) == len(cluster.voters)
    missing = [one for one in cluster.writes if values.get(one.key) != encoded(one.value)]
    assert [one for one in missing if one.key in values or not announced(one, loses)] == []
    for host in cluster.voters:
        listed = await cluster.listed(host)
        assert {url: one.get("isLearner", False) for url, one in listed.items()} == {
            one.member.peer_url: one is cluster.learner for one in cluster.hosts
        }


@pytest.mark.sampled(2)
@pytest.mark.parametrize("seed", seeds())
async def test_the_printed_recovery_loses_only_what_it_announces(
    lab, seed, capsys, record_property
):
    random = Random(seed)
    version, voters = VERSIONS[seed % len(VERSIONS)], random.choice((1, 2, *(3,) * 9, 5))
    with_learner, strict = voters < 5 and random.random() < 0.15, random.random() < 0.25
    options = {"separate_wal": random.random() < 0.4, "snapshot_count": random.choice((10, 10**5))}
    async with Cluster.empty(lab, version, voters + with_learner, **options) as cluster:
        past = await live_through_a_past(cluster, random, with_learner=with_learner)
        backup = await cluster.save("backup.db")
        for write in cluster.writes:
            write.in_backup = True
        ending, lagging = await go_down(cluster, random)
        witness, chosen = choose_accidents(cluster, random, ending, lagging)
        for host, accident in chosen.items():
            await accident(cluster, host, random)
        story = [version, voters, with_learner, options, past, ending, lagging and lagging.name]
        story.append({host.name: accident.__name__ for host, accident in chosen.items()})
        cluster.notes.append(str(story))

        report = inspect(cluster, capsys)
        if not report["recovery"]:  # only the operator can know which data is right
            assert set(chosen.values()) & set(accidents.SILENT)
            report = inspect(cluster, capsys, "--keep", str(witness.member.data_dir))
        recovery = [one for one in report["recovery"] if not one["alternative"]]
        procedures = [one["procedure"] for one in recovery]
        record_property("story", json.dumps([*story, procedures]))
        for host in cluster.hosts:
            host.settings["--strict-reconfig-check"] = str(strict).lower()
        for step in (step for option in recovery for step in option["steps"]):
            await follow(cluster, step, backup)

        await assert_whole(cluster, " ".join(one["loses"] for one in recovery))
        unharmed = [one for one in cluster.voters if one not in chosen]
        if 2 * len(unharmed) > voters:
            assert not {"recover-quorum", "restore-file", "restore"} & set(procedures)
