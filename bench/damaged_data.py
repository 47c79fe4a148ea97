"""Whether `inspect` predicts what etcd does with a damaged data directory.

python -m bench.damaged_data [--damages 200] [--first-seed 0] [--kills 20]

Each seed damages one file in a copy of a real directory. `inspect` reads the copy, then etcd runs
on it. etcd has started if it serves a linearizable read. Nothing is timed.
The damage is a flipped bit, an overwritten sector, or a truncated or deleted file.
"""

import argparse
import asyncio
import subprocess
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from contextlib import suppress
from dataclasses import dataclass
from itertools import count, product
from pathlib import Path
from random import Random
from shutil import rmtree

from etcdscope.tools.inspect.member import inspect_path
from etcdscope.tools.inspect.results import DirectoryReport
from etcdscope_lab.cluster import Lab, LabError, LabSpec
from etcdscope_lab.gateway import encoded
from etcdscope_lab.member import LabMember

VERSIONS = ("3.4", "3.5")
# etcd's flags for a directory without a raft snapshot, with several, and with a purged WAL.
AGES = {
    "young": (),
    "snapshots": ("--snapshot-count=70",),
    "purged": ("--snapshot-count=70", "--max-wals=2"),
}
START_S = 45  # an etcd that neither serves nor exits by then has not started


@dataclass(frozen=True)
class Trial:
    what: str
    report: DirectoryReport
    started: bool
    exit_reason: str = ""


def single_member(version: str, *flags: str) -> LabSpec:
    return LabSpec(1, version, "loopback", extra_flags=flags, heartbeat_ms=10, election_ms=100)


async def fill(lab: Lab, *, megabytes: int = 0) -> None:
    """Write keys, deletions, a lease and a user, after ``megabytes`` that only the WAL keeps."""
    random = Random(0)
    unused = {
        "request_put": {"key": encoded(b"unused"), "value": encoded(random.randbytes(500_000))}
    }
    for _ in range(2 * megabytes):  # aiohttp warns about a body of more than 1 MiB
        await lab.call("kv/txn", member="m1", failure=[unused])
    lease = (await lab.call("lease/grant", ID=2**62, TTL=86400))["ID"]
    await lab.call("auth/role/add", name="reader")
    await lab.call("auth/user/add", name="reader", password="reader")
    for number in range(300):
        key, value = encoded(b"/app/%d" % (number % 250)), random.randbytes(random.randrange(900))
        await lab.call(
            "kv/put",
            member="m1",
            key=key,
            value=encoded(value),
            lease=lease if number % 20 == 0 else 0,
        )
        if number % 30 == 29:
            await lab.call("kv/deleterange", member="m1", key=key)
    await lab.call("kv/compaction", revision=100, physical=True)


def damage(data_dir: Path, seed: int) -> str:
    """Damage one file as disks, power cuts and people do, and describe it."""
    random = Random(seed)
    patterns = ("wal/*.wal", "wal/*.wal", "snap/db", "snap/db", "snap/*.snap")
    groups = [files for one in patterns if (files := sorted(data_dir.glob(f"member/{one}")))]
    files = random.choice(groups)
    path = random.choice((files[-1], random.choice(files)))
    content = path.read_bytes()
    used = len(content.rstrip(b"\0"))
    near = random.randrange(min(used, 8192))
    offset = random.choice((near, used - 1 - near, random.randrange(used), random.randrange(used)))
    how = random.choice(
        ("flip", "zeros", "noise", "truncate") * 3 + ("zero-tail", "empty", "delete")
    )
    with path.open("r+b") as file:
        if how == "flip":
            file.seek(offset)
            file.write(bytes([content[offset] ^ 1 << random.randrange(8)]))
        elif how in ("zeros", "noise", "zero-tail"):
            block = random.choice((512, 4096))
            offset = file.seek(offset - offset % block)
            size = used - offset if how == "zero-tail" else min(block, len(content) - offset)
            file.write(random.randbytes(size) if how == "noise" else bytes(size))
        elif how == "delete":
            path.unlink()
        else:
            file.truncate(offset if how == "truncate" else 0)
    return f"seed {seed}: {how} at byte {offset} of {used} in {path.name}"


async def starts(lab: Lab, member: LabMember) -> bool:
    await member.start()
    with suppress(TimeoutError):
        async with asyncio.timeout(START_S):
            while member.running:
                with suppress(LabError):
                    await lab.gateway.call(member.client_url, "kv/range", key=encoded(b"health"))
                    return True
                await asyncio.sleep(0.05)
    return False


def inspected(member: LabMember) -> DirectoryReport:
    return inspect_path(str(member.data_dir))[0].report


def _reset(original: Path, member: LabMember) -> None:
    rmtree(member.data_dir, ignore_errors=True)
    member.log_path.write_text("")
    subprocess.run(("cp", "-a", "--sparse=always", original, member.data_dir), check=True)


async def damage_trials(
    version: str, age: str, seeds: Iterable[int], *, same_pages: bool = False
) -> AsyncIterator[Trial]:
    """``same_pages``: defragment first, so that a seed hits the same record in every run."""
    async with Lab.start(single_member(version, *AGES[age])) as lab:
        (member,) = lab.members
        await fill(lab, megabytes=130 if age == "purged" else 0)
        await lab.restart_member("m1")  # a start purges old files
        if same_pages:
            await lab.call("maintenance/defragment")
        await member.stop()
        original = member.data_dir.rename(member.directory / "original")
        for seed in seeds:
            _reset(original, member)
            what = f"{version} {age}, {damage(member.data_dir, seed)}"
            report = inspected(member)
            started = await starts(lab, member)
            await member.kill()
            yield Trial(what, report, started, "" if started else member.exit_reason())


async def kill_trials(version: str, kills: int) -> AsyncIterator[Trial]:
    """Kill all three members at once, amid writes, compactions and raft snapshots."""
    spec = LabSpec(3, version, "loopback", tls=True, extra_flags=("--snapshot-count=20",))
    async with Lab.start(spec) as lab:
        for seed in range(kills):
            enough = asyncio.Event()
            async with asyncio.TaskGroup() as group:
                for number, member in enumerate(lab.members * 3):
                    group.create_task(_write(lab, member, Random(seed * 9 + number), enough))
                await enough.wait()
                await asyncio.gather(*(member.kill() for member in lab.members))
            reports = [inspected(member) for member in lab.members]
            started = await asyncio.gather(*(starts(lab, member) for member in lab.members))
            for report, result in zip(reports, started, strict=True):
                yield Trial(f"{version}, kill {seed}", report, result)


async def _write(lab: Lab, member: LabMember, random: Random, enough: asyncio.Event) -> None:
    written, wanted = count(1), random.randrange(10, 40)
    while member.running:
        value = encoded(random.randbytes(random.choice((100, 5_000, 200_000))))
        with suppress(LabError):
            put = await lab.call("kv/put", member=member.name, key=encoded(b"key"), value=value)
            if next(written) == wanted:
                enough.set()
            if random.random() < 0.05:
                revision = put["header"]["revision"]
                await lab.call("kv/compaction", member=member.name, revision=revision)


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--damages", type=int, default=200)
    parser.add_argument("--first-seed", type=int, default=0)
    parser.add_argument("--kills", type=int, default=20, help="of three members each")
    options = parser.parse_args()
    seeds = range(options.first_seed, options.first_seed + options.damages)
    kinds = list(product(VERSIONS, AGES))
    totals = Counter[str]()

    def add(group: str, trial: Trial, *, expected: bool) -> None:
        report = trial.report
        totals[f"{group}: {report.status}, predicted {report.starts}, started {trial.started}"] += 1
        if not expected:
            print(trial.what, report.problems, trial.exit_reason, sep="\n  ", flush=True)

    for number, (version, age) in enumerate(kinds[: len(seeds)]):
        async for trial in damage_trials(version, age, seeds[number :: len(kinds)]):
            add("damage", trial, expected=trial.report.starts == trial.started)
    for version in VERSIONS if options.kills else ():
        async for trial in kill_trials(version, options.kills // len(VERSIONS)):
            add("kill -9", trial, expected=trial.started and trial.report.status == "intact")
    for outcome, number in sorted(totals.items()):
        print(f"{number:4} {outcome}")


if __name__ == "__main__":
    asyncio.run(main())
