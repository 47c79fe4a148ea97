"""Whether `explain` names a real fault from what `kubectl logs --tail N` would show of one member.

    python -m bench.pasted build/logs                 # as root; about a quarter of an hour
    python -m bench.pasted build/logs --etcd 3.4

Each row breaks a new cluster under load, and keeps the log of the member that was hit and of
another one. Logs that the folder has already are only read again.
"""

import argparse
import asyncio
import shutil
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from etcdscope.tools.explain.answers import answer_text
from etcdscope_lab.cluster import Lab
from etcdscope_lab.spec import LabSpec, LoadSpec

LOAD = LoadSpec(rate=20, reads=0.3, watches=10, leases=2)
TAILS = (20, 200, 0)  # lines; 0: all
HEALTHY_S, BROKEN_S = 6.0, 22.0


@dataclass(frozen=True)
class Row:
    """A fault, and the right answers for each log. Empty: that log cannot show the fault."""

    fault: str
    member: str
    hit: str = ""
    other: str = ""
    options: dict[str, object] = field(default_factory=dict)

    @property
    def name(self) -> str:
        """Return a name for its files."""
        return "-".join(map(str, filter(None, (self.fault, self.member, *self.options.values()))))


LOST, ALONE = "peer-lost", "election-without-end"
WAITS, LATE = "small-requests-slow", "heartbeats-late"
REPLACED = f"{LOST} leader-replaced"
FLAPS = f"leaders-change leader-replaced {LATE}"
UNTRUSTED = "certificate-of-another-authority"
REFUSED = f"{UNTRUSTED} peer-refuses-certificate our-certificate-refused-by-client"
ROWS = (
    Row("kill", "leader", other=REPLACED),
    Row("kill", "leader,follower", other=ALONE),
    Row("terminate", "follower", "asked-to-stop", LOST),
    Row("freeze", "leader", other=REPLACED),
    Row("flap", "leader", FLAPS, FLAPS),
    Row("isolate", "leader", ALONE, REPLACED),
    Row("isolate", "follower", ALONE, LOST),
    Row("host-cut", "leader,follower", ALONE, ALONE),
    Row("cut-pair", "follower,leader", ALONE, "peer-hears-no-leader"),
    Row("loss", "follower", WAITS),
    Row("latency", "follower", WAITS, options={"delay_s": 0.15}),
    Row("slow-disk", "leader", LATE, WAITS, options={"delay_s": 0.3}),
    Row("slow-disk", "follower", "disk-slow", options={"delay_s": 1.5}),
    Row("disk-hang", "leader", WAITS, REPLACED),
    Row("cpu-quota", "leader", f"{LATE} {WAITS}", f"{FLAPS} {WAITS}", options={"fraction": 0.01}),
    Row("quota", "", other="quota-reached"),
    Row("corrupt", "", other="members-differ"),
    Row("unstarted", "", other=LOST),
    Row("crash-loop", "follower", "data-directory-empty", LOST),
    Row("restart-loop", "follower", "restarts-without-reason", f"peer-comes-and-goes {LOST}"),
    Row("wal-rot", "follower", "wal-damaged", LOST),
    Row("db-rot", "follower", "database-file-damaged", LOST),
    Row("rollback", "follower", "disk-rolled-back", LOST),
    Row("removed-running", "follower", "member-was-removed", "peer-was-removed"),
    Row("wipe", "follower", "cluster-of-its-own", "cluster-of-its-own"),
    Row("peer-name", "follower", other="name-unresolved"),
    Row("other-authority", "follower", REFUSED, UNTRUSTED),
    Row("forced-alone", "follower", "forced-new-cluster", LOST),
    Row("disk-full", "follower", "volume-full", LOST, options={"ends": True}),
)


async def record(row: Row, version: str, folder: Path) -> None:
    """Break a cluster, and copy two logs into the folder."""
    spec = LabSpec(version=version, load=LOAD, tls=row.fault == "other-authority")
    async with Lab.start(spec) as lab:
        await asyncio.sleep(HEALTHY_S)
        fault = await lab.fault(row.fault, row.member, **row.options)
        await asyncio.sleep(BROKEN_S)
        hit = lab.member(fault.members[0]) if fault.members else lab.members[-1]
        other = next((one for one in lab.members if one.name not in fault.members), hit)
        for side, member in (("hit", hit), ("other", other)):
            if member.log_path.exists():
                shutil.copy(member.log_path, folder / f"{row.name}.{side}.log")


def answers(row: Row, folder: Path) -> Iterator[tuple[str, str, bool]]:
    """Yield which text was given, the answer's name, and whether it is right."""
    for side, right in (("hit", row.hit), ("other", row.other)):
        for tail in TAILS if right else ():
            log = folder / f"{row.name}.{side}.log"
            lines = log.read_text(errors="replace").splitlines(keepends=True)
            name = _named("".join(lines[-tail:]))
            yield f"{log.stem}, {tail or 'all'} lines", name, name in right.split()


def answers_to_both(row: Row, folder: Path) -> Iterator[tuple[str, str, bool]]:
    """Yield the same for the last 200 lines of both logs in one text, in either order."""
    tails = [
        f"==> {log.stem} <==\n" + "\n".join(log.read_text(errors="replace").splitlines()[-200:])
        for side in ("hit", "other")
        if (log := folder / f"{row.name}.{side}.log").exists()
    ]
    for order in (tails, tails[::-1]) if row.other else ():
        name = _named("\n".join(order))
        yield row.name, name, name in f"{row.hit} {row.other}".split()


def _named(text: str) -> str:
    found = answer_text(text)
    return found.name + " (over)" * ("It is over" in found.says) if found else ""


def main() -> None:
    """Print the wrong answers, and count the right ones."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--etcd", default="3.5")
    parser.add_argument("--both", action="store_true", help="give both logs in one text")
    asked = parser.parse_args()
    (folder := asked.folder / asked.etcd).mkdir(parents=True, exist_ok=True)
    results = []
    for row in ROWS:
        if not (folder / f"{row.name}.other.log").exists():
            asyncio.run(record(row, asked.etcd, folder))
        for text, name, right in (answers_to_both if asked.both else answers)(row, folder):
            results.append(right)
            if not right:
                print(f"{text}: {name}", flush=True)
    print(f"{sum(results)} of {len(results)} right")


if __name__ == "__main__":
    main()
