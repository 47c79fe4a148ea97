"""Faults of a member's machine: a slow or hanging disk, too little CPU."""

import asyncio
import contextlib
import errno
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from etcdscope_lab.children import end, spawn, which
from etcdscope_lab.injection import Injection, fault
from etcdscope_lab.member import LabMember
from etcdscope_lab.spec import HostUnsupported, LabError

ATTACHED_WITHIN_S: Final = 10.0
GRACE_S: Final = 5.0
HANG_S: Final = 3_600.0
PERIOD_US: Final = 100_000
CGROUPS: Final = Path("/sys/fs/cgroup")


@fault("slow-disk", target="leader", needs="ptrace", delay_s=0.3, files="all")
async def slow_disk(on: Injection) -> None:
    """Delay every fsync of the target by delay_s; files=all, wal or db.

    This uses strace, which has a cost of its own: at 200 puts/s and delay_s=0, a put took 2.2 ms
    instead of 1.1, etcd 18 % more of a core, and strace 24 % of one. files=wal delays the present
    WAL segments only, not those after a rotation (64 MB later).
    """
    await _delay_fsync(on, on.number("delay_s"))


@fault("disk-hang", target="leader", needs="ptrace", files="all")
async def disk_hang(on: Injection) -> None:
    """Block every fsync of the target until it is healed; files=all, wal or db."""
    await _delay_fsync(on, HANG_S)


async def _delay_fsync(on: Injection, delay_s: float) -> None:
    strace = which("strace")
    if not strace:
        raise HostUnsupported("disk faults need strace: install the package strace")
    calls = "fsync,fdatasync"
    inject = f"inject={calls}:delay_enter={int(delay_s * 1e6)}"
    for member in on.targets:
        if not member.pid:
            raise LabError(f"{member.name} is not running: heal it first")
        argv = (strace, "-f", "-p", str(member.pid), *_only(member, on.text("files")))
        await _attach(on, member, (*argv, "-e", f"trace={calls}", "-e", inject))
    on.begins()


def _only(member: LabMember, files: str) -> Sequence[str]:
    if files == "all":
        return ()
    named = {
        "wal": sorted((member.data_dir / "member" / "wal").glob("*.wal")),
        "db": [member.data_dir / "member" / "snap" / "db"],
    }
    if files not in named:
        raise LabError(f"files={files}: write all, wal or db")
    return [word for path in named[files] for word in ("-P", str(path))]


async def _attach(on: Injection, member: LabMember, argv: Sequence[str]) -> None:
    log = on.lab.directory / f"strace-{member.name}.log"
    log.unlink(missing_ok=True)
    tracer = await spawn((*argv, "-o", "/dev/null"), lab_id=on.lab.lab_id, log=log)
    on.lab.tracers.append(tracer)
    # On SIGTERM, strace detaches and a delayed fsync continues at once.
    on.undo.push_async_callback(end, tracer, grace_s=GRACE_S)
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(ATTACHED_WITHIN_S):
            while tracer.returncode is None:
                if " attached" in log.read_text(errors="replace"):
                    return
                await asyncio.sleep(0.01)
    said = log.read_text(errors="replace").strip().splitlines() or ["no message"]
    raise HostUnsupported(f"strace could not attach to {member.name}: {said[-1]}; try as root")


@fault("cpu-quota", target="leader", needs="cgroup", fraction=0.05)
async def cpu_quota(on: Injection) -> None:
    """Limit the target to this fraction of a core (CPU quota of its cgroup, per 100 ms)."""
    if not 0 < on.number("fraction") <= 16:
        raise LabError("cpu-quota: write a fraction of one core above 0")
    for member in on.targets:
        if member.pid:
            await asyncio.to_thread(_throttle, on, member, member.pid)
    on.begins()


def _throttle(on: Injection, member: LabMember, pid: int) -> None:
    name = f"etcdscope-lab-{on.lab.lab_id}-{member.name}"
    quota = max(int(PERIOD_US * on.number("fraction")), 1_000)  # the minimum of the kernel is 1 ms
    first = CGROUPS / "cpu" / "cpu.cfs_quota_us"
    base = first.parent if first.exists() else CGROUPS
    group = base / name
    on.lab.cleanup.add_cgroup(group)
    try:
        home = base / cgroup_home(pid, "cpu" if first.exists() else "")
        group.mkdir()
        on.undo.callback(release, group, home)
        if first.exists():
            (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (group / "cpu.cfs_quota_us").write_text(str(quota))
        else:
            with contextlib.suppress(OSError):  # already enabled, or not permitted
                (base / "cgroup.subtree_control").write_text("+cpu")
            (group / "cpu.max").write_text(f"{quota} {PERIOD_US}")
        (group / "cgroup.procs").write_text(str(pid))
    except OSError as error:
        raise HostUnsupported(
            f"cpu-quota cannot create a cgroup ({error}): start the lab as root"
        ) from error


def cgroup_home(pid: int, controller: str) -> str:
    """Return the cgroup of a process, relative to the controller's root."""
    for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if controller in controllers.split(",") or (not controller and not controllers):
            return path.lstrip("/")
    return ""


def release(group: Path, home: Path) -> None:
    """Move the processes of a cgroup to `home` and delete it."""
    for pid in (group / "cgroup.procs").read_text().split():
        try:
            (home / "cgroup.procs").write_text(pid)
        except OSError as error:
            if error.errno != errno.ESRCH:  # it has exited
                raise
    group.rmdir()


KINDS = (slow_disk, disk_hang, cpu_quota)
