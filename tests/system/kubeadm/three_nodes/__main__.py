"""Runs situations on three nodes, in the sandbox. After a failure, a new cluster takes over.

usage: python -m tests.system.kubeadm.three_nodes FOLDER IMAGE LOGS DISKS [SITUATION...]
"""

import asyncio
import sys
import time
import traceback
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from tests.system.kubeadm.three_nodes import disks
from tests.system.kubeadm.three_nodes.on_call import OnCall
from tests.system.kubeadm.three_nodes.situations import LAST_ON_THEIR_CLUSTER, SITUATIONS


async def main(folder: Path, image: Path, logs: Path, saved: Path, *, names: list[str]) -> int:
    if not saved.exists():  # noqa: ASYNC240
        print("setting up three nodes", flush=True)
        await disks.set_up(folder / "cluster", saved, logs / "set-up")
    waiting = deque(name for name in SITUATIONS if name in (names or SITUATIONS))
    failed = set[str]()
    while waiting:
        first = waiting[0]
        async with _on_new_cluster(folder / "cluster", image, saved, logs / first) as person:
            if first != "install":
                waiting.appendleft("install")
            completed = True
            while waiting and completed:
                name = waiting.popleft()
                completed = await _run(person, name)
                if person.complaints:
                    failed.add(name)
                if name in LAST_ON_THEIR_CLUSTER:
                    break
        if name == "install":
            break  # no situation can run without the agents
    if failed:
        print(f'to repeat the failed ones: SITUATIONS="{" ".join(sorted(failed))}"')
    return 1 if failed else 0


@asynccontextmanager
async def _on_new_cluster(
    folder: Path, image: Path, saved: Path, logs: Path
) -> AsyncIterator[OnCall]:
    print("starting the nodes", flush=True)
    async with disks.started(folder, saved, logs) as cluster:
        (folder / "agent.tar").symlink_to(image)  # for new machines
        await asyncio.gather(*(node.import_images(image) for node in cluster.nodes))
        with (logs.parent / "commands.log").open("a") as transcript:
            person = OnCall(cluster, transcript)
            await person.until_ready()
            async with person.listening():
                yield person


async def _run(person: OnCall, name: str) -> bool:
    """Print the result of a situation. Return whether it has left a working cluster."""
    began, completed = time.monotonic(), False
    person.complaints.clear()
    person.log(f"situation: {name}")
    try:
        await SITUATIONS[name](person)
        await person.until_ready()
        await person.expect_check(says="^ok: .*3 of 3 members")
        completed = True
    except Exception:  # noqa: BLE001  # the other situations still run
        person.expect(completed, traceback.format_exc())
    person.expect_no_other_message()
    result = "FAILED" if person.complaints else "passed"
    print(
        f"{result} {time.monotonic() - began:4.0f} s  {name}",
        *person.complaints,
        sep="\n    ",
        flush=True,
    )
    return completed


if __name__ == "__main__":
    sys.exit(asyncio.run(main(*map(Path, sys.argv[1:5]), names=sys.argv[5:])))
