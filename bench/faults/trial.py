"""One trial: all is well, harm is done, it is healed, and all is well again."""

import asyncio
import json
import os
import sys
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from bench.faults.facts import Seen, Trial, still_open
from bench.faults.observer import Etcdscope, Meter, Observer, etcdscope_beside, incident_lines
from bench.faults.rows import NEWEST, SPARE, TWO_FOLLOWERS, Harm, Row, Start
from bench.faults.score import all_named
from bench.faults.variation import Draw
from bench.faults.works import Work, fill
from etcdscope.model.records import replace
from etcdscope_lab.children import leash, run
from etcdscope_lab.cluster import Fault, Lab
from etcdscope_lab.spec import LabError

LOOK_S: Final = 0.2


@dataclass(frozen=True, slots=True)
class Schedule:
    """Seconds. ``warm``: before anything is done. ``settle``: after everything was named.
    ``close``: at most, until all is told to be over. ``recovery``: at least, after the healing and
    after planned work, in which nothing new may be paged.
    """

    warm: float = 7.0
    settle: float = 3.0
    close: float = 60.0
    recovery: float = 35.0
    window: float | None = None  # in place of the row's own
    whole: bool = False  # the fault lasts its whole window, although all was named

    def lasts(self, row: Row) -> float:
        """Return for how long a fault is there, at the most."""
        return self.window or row.window


@dataclass(frozen=True, slots=True)
class Company:
    """How etcdscope looks on; a row that needs a data directory gets one in ``folder``.

    ``recordings``: where `watch --record` writes. ``remote``: etcdscope sees neither the members'
    processes nor their logs.
    """

    folder: Path
    recordings: Path | None = None
    remote: bool = False


@dataclass
class Stand:
    """A lab, and the observers beside it with their meters."""

    lab: Lab
    observers: list[Observer]
    recording: Path | None = None
    meters: list[Meter] = field(default_factory=list)

    def seen(self) -> dict[str, Seen]:
        """Return what all have told so far."""
        return {meter.observer.name: meter.seen() for meter in self.meters}

    @property
    def quiet(self) -> bool:
        return not any(still_open(one.notices()) for one in self.observers)


@asynccontextmanager
async def beside(
    lab: Lab,
    company: Company,
    *,
    data_dir: Path | None = None,
    well: bool = True,
    disks: bool = False,
) -> AsyncIterator[Stand]:
    """Put observers beside a lab, which is `well` unless the row says otherwise.

    They are new for every trial: what was done to the lab before is not their past.
    """
    if well:
        await lab.ready()
    async with AsyncExitStack() as stack:
        recording = company.recordings
        if recording:
            recording /= f"{lab.lab_id}-{time.time_ns()}.recording"
        ours = etcdscope_beside(lab, recording, data_dir, remote=company.remote, disks=disks)
        observers: list[Observer] = [await stack.enter_async_context(ours)]
        stand = Stand(lab, observers, recording)
        yield stand


async def warm_up(stand: Stand, pace: Schedule, drawn: Draw | None = None) -> None:
    """Let them look for a while, and until nothing from before is open."""
    lab = stand.lab
    if drawn and lab.load and lab.spec.load:
        usual = lab.spec.load
        lab.load.change(rate=usual.rate * drawn.rate, shape=drawn.shape or usual.shape)
    await asyncio.sleep(pace.warm + (drawn.wait_s if drawn else 0.0))
    await _until(lambda: stand.quiet, pace.close)
    stand.meters = [Meter(one) for one in stand.observers]


async def take_fault(
    row: Row, number: int, lab: Lab, company: Company, pace: Schedule, drawn: Draw | None = None
) -> Trial:
    """Do what a row says, and note what is reported of it."""
    if row.start is not Start.WELL:
        return await _take_late(row, number, lab, company, pace)
    started = time.time()
    disks = any(harm.fault in {"disk-full", "disk-filling"} for harm in row.harms)
    async with beside(lab, company, disks=disks) as stand:
        if any(harm.fault for harm in row.harms):
            await warm_up(stand, pace, drawn)
            if row.after:
                await row.after(lab)
            started = time.time()
        else:  # the cluster is so from its start: they are reported as soon as they look
            stand.meters = [Meter(one) for one in stand.observers]
        trial = await take_before(stand, row, number, pace, started, drawn)
    return await _replayed(trial, stand)


async def _take_late(row: Row, number: int, lab: Lab, company: Company, pace: Schedule) -> Trial:
    """Do harm while nobody looks; what counts is the time since the observers started."""
    data_dir = company.folder / f"data-{time.time_ns()}"
    if row.start is Start.AGAIN:
        async with beside(lab, company, data_dir=data_dir) as stand:
            await warm_up(stand, pace)
    await lab.ready()
    try:
        trial = await _hurt(row, _blank(row.id, "fault", number, row.spec, lab), lab)
        now = time.time()
        trial = replace(trial, started=now, began=(now,) * len(trial.began))
        async with beside(lab, company, data_dir=data_dir, well=False) as stand:
            stand.meters = [Meter(one) for one in stand.observers]
            trial = _finished(await _until_over(row, trial, stand, pace), stand)
    finally:
        await lab.heal()
    return await _replayed(trial, stand)


async def take_before(
    stand: Stand,
    row: Row,
    number: int,
    pace: Schedule,
    started: float | None = None,
    drawn: Draw | None = None,
) -> Trial:
    """The same before observers that are warm already; what they told before is not counted."""
    trial = _blank(row.id, "fault", number, row.spec, stand.lab)
    trial = replace(trial, started=started or trial.started)
    try:
        trial = await _hurt(row, trial, stand.lab, drawn)
        return _finished(await _until_over(row, trial, stand, pace), stand)
    finally:
        await stand.lab.heal()


async def _hurt(row: Row, trial: Trial, lab: Lab, drawn: Draw | None = None) -> Trial:
    trial = replace(trial, identities=_identities(lab))
    for harm in row.harms:
        if trial.began:
            await asyncio.sleep(row.gap)
        hit = frozenset[str]().union(*trial.hit)
        fault = await _inject(lab, harm, hit, drawn.follower if drawn else 0)
        trial = replace(
            trial,
            began=(*trial.began, fault.at.timestamp() if fault else trial.started),
            hit=(*trial.hit, fault.members if fault else tuple(trial.identities)),
            identities=trial.identities | _identities(lab),
        )
    return trial


async def _until_over(row: Row, trial: Trial, stand: Stand, pace: Schedule) -> Trial:
    """Wait, heal, and look on while the cluster recovers."""
    await _endure(row, trial, stand, pace)
    healed = time.time()
    await stand.lab.heal()
    if any(harm.fault for harm in row.harms):
        recovered = time.monotonic() + pace.recovery
        await _until(lambda: stand.quiet, pace.close)
        await asyncio.sleep(max(recovered - time.monotonic(), pace.settle))
    return replace(trial, healed=healed)


async def _inject(lab: Lab, harm: Harm, hit: frozenset[str], follower: int) -> Fault | None:
    if not harm.fault:
        return None
    target = await _whom(lab, harm.target, hit, follower)
    return await lab.fault(harm.fault, target or None, **harm.options)


async def _whom(lab: Lab, target: str, hit: frozenset[str], follower: int) -> str:
    """Return names for the targets that the lab does not know, and for the drawn follower."""
    words = target.split(",")
    if target == NEWEST:
        return lab.members[-1].name
    if target not in {SPARE, TWO_FOLLOWERS} and "follower" not in words:
        return target
    leader = await lab.leader()
    others = [m.name for m in lab.members if m.running and m.name not in {leader, *hit}]
    wanted = 2 if target == TWO_FOLLOWERS else 1
    if len(others) < wanted:
        raise LabError(f"{target}: this cluster has no {wanted} followers left to harm")
    first = follower % len(others)
    others = others[first:] + others[:first]
    if "follower" in words:
        return ",".join(others[0] if word == "follower" else word for word in words)
    return ",".join(others[:wanted])


async def _endure(row: Row, trial: Trial, stand: Stand, pace: Schedule) -> None:
    """Wait for the window to end; or, unless it must last, until all was named."""
    left = trial.began[-1] + pace.lasts(row) - time.time()

    def named() -> bool:
        told = {one.name: Seen(one.version, tuple(one.notices())) for one in stand.observers[:1]}
        now = replace(trial, observers=told)
        return all(all_named(row, now, name) for name in told)

    if row.rhythm:
        await _come_and_go(row, trial, stand.lab, time.monotonic() + left, *row.rhythm)
    elif pace.whole or row.whole:
        await asyncio.sleep(max(left, 0.0))
    elif await _until(named, left):
        await asyncio.sleep(pace.settle)


async def _come_and_go(
    row: Row, trial: Trial, lab: Lab, until: float, there_s: float, gone_s: float
) -> None:
    """Heal the harm and do it again, to the same members; it is there at the end."""
    await asyncio.sleep(there_s)
    while time.monotonic() + gone_s + there_s < until:
        await lab.heal()
        await asyncio.sleep(gone_s)
        for harm, hit in zip(row.harms, trial.hit, strict=True):
            await lab.fault(harm.fault, ",".join(hit), **harm.options)
        await asyncio.sleep(there_s)


async def take_work(
    work: Work, number: int, lab: Lab, company: Company, pace: Schedule, drawn: Draw | None = None
) -> Trial:
    """Do planned work, and note what is reported of it."""
    trial = _blank(work.id, "work", number, work.spec, lab)
    await fill(lab, work.megabytes)
    async with beside(lab, company) as stand:
        await warm_up(stand, pace, drawn)
        trial = replace(trial, started=time.time())
        await work.do(lab)
        await lab.ready()
        await asyncio.sleep(pace.recovery)
        trial = _finished(trial, stand)
    return await _replayed(trial, stand)


async def take_soak(
    number: int, drawn: Draw, seconds: float, lab: Lab, company: Company, pace: Schedule
) -> Trial:
    """Let a healthy cluster run beside a neighbour that comes and goes."""
    trial = _blank("healthy", "healthy", number, drawn.cluster, lab)
    async with beside(lab, company) as stand, _neighbour(seconds + pace.warm):
        await warm_up(stand, pace, drawn)
        trial = replace(trial, started=time.time())
        await asyncio.sleep(seconds)
        trial = _finished(trial, stand)
    return await _replayed(trial, stand)


@asynccontextmanager
async def _neighbour(seconds: float) -> AsyncIterator[None]:
    """Bursts of arithmetic on one core, 4 s in every 10."""
    burner = await asyncio.create_subprocess_exec(
        *leash(), sys.executable, "-c", _BURN.format(seconds=seconds)
    )
    try:
        yield
    finally:
        if burner.returncode is None:
            burner.kill()
        await burner.wait()


_BURN = """
import time
end = time.time() + {seconds}
while time.time() < end:
    if time.time() % 10 < 4:
        sum(range(10000))
    else:
        time.sleep(0.05)
"""


# --- parts ------------------------------------------------------------------------------------


def _blank(name: str, kind: str, number: int, spec: str, lab: Lab) -> Trial:
    return Trial(name, kind, number, spec, lab.version, time.time(), 0.0)


def _finished(trial: Trial, stand: Stand) -> Trial:
    return replace(
        trial,
        ended=time.time(),
        identities=trial.identities | _identities(stand.lab),
        observers=stand.seen(),
        load=os.getloadavg()[0],
    )


def _identities(lab: Lab) -> dict[str, tuple[str, ...]]:
    return {member.name: (member.member_id, member.address) for member in lab.members}


async def _until(holds: Callable[[], bool], seconds: float) -> bool:
    """Wait until something holds; False if it did not in time."""
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            return False
        await asyncio.sleep(LOOK_S)
    return True


async def _replayed(trial: Trial, stand: Stand) -> Trial:
    """Judge the recording again: does the same come out?"""
    if not stand.recording:
        return trial
    live = next(one for one in stand.observers if isinstance(one, Etcdscope))
    told = incident_lines(line.body for line in live.watcher.lines)
    program = str(Path(sys.executable).with_name("etcdscope"))
    again = await run((program, "replay", str(stand.recording), "--json"))
    agrees = incident_lines(map(json.loads, again.splitlines())) == told
    return replace(trial, replay=agrees, recording=stand.recording.name)
