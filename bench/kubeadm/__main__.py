"""Faults of etcd on a cluster of kubeadm, as three kinds of observers report them.

    python -m bench.kubeadm                      # all rows, as root
    python -m bench.kubeadm leader-frozen two-frozen
    python -m bench.kubeadm --observers kubeconfig   # where three of them overload the machine

Exits with 1 if a fault does not page exactly once and by name.
"""

import argparse
import asyncio
import signal
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from bench.kubeadm.rows import ROWS, Row
from bench.kubeadm.trial import OBSERVERS, observers, trial
from etcdscope_lab.kubeadm.cluster import kubeadm_cluster
from etcdscope_lab.spec import LabError


async def measure(rows: Sequence[Row], names: Sequence[str], folder: Path, out: Path) -> bool:
    """Print a line of a table for each row; return whether all were right."""
    task = asyncio.current_task()
    assert task is not None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    print("setting up three nodes, which takes five minutes", file=sys.stderr)
    right = True
    async with kubeadm_cluster(folder) as cluster, observers(cluster, names, out) as watching:
        print(f"| | {' | '.join(watching)} |\n|---|{'---|' * len(watching)}", flush=True)
        for row in rows:
            outcomes = (await trial(cluster, row, watching)).values()
            cells = (str(one) if one.right(row) else f"**{one}**" for one in outcomes)
            print(f"| {row.id} | {' | '.join(cells)} |", flush=True)
            right &= all(one.right(row) for one in outcomes)
    return right


def main() -> int:
    known = {row.id: row for row in ROWS}
    parser = argparse.ArgumentParser(prog="python -m bench.kubeadm", description=__doc__)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("rows", nargs="*", help=f"of {', '.join(known)}")
    parser.add_argument("--out", type=Path, default="build/kubeadm", help="for the recordings")
    parser.add_argument("--observers", nargs="+", choices=OBSERVERS, default=OBSERVERS)
    given = parser.parse_args()
    if unknown := set(given.rows) - set(known):
        parser.error(f"no such row: {', '.join(sorted(unknown))}")
    given.out.mkdir(parents=True, exist_ok=True)
    rows = [known[name] for name in given.rows or known]
    # In memory: three nodes on one disk would slow each other down.
    with tempfile.TemporaryDirectory(prefix="etcdscope-kubeadm-", dir="/dev/shm") as folder:
        try:
            right = asyncio.run(measure(rows, given.observers, Path(folder), given.out.resolve()))
        except LabError as error:
            parser.exit(2, f"{error}\n")
        except (KeyboardInterrupt, asyncio.CancelledError):
            return 130
    return 0 if right else 1


if __name__ == "__main__":
    sys.exit(main())
