"""Runs the real agents "a" and "b" against one simulated world, with one chat.

Each has the events ``started``, ``stopped``, ``killed``, ``wiped`` (its data directory), ``hidden``
and ``visible`` (to its partner). ``python -m tests.simulation.pair 0-9`` runs seeds.
"""

import asyncio
import random
import shutil
import sys
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from tests.agent.sinks.pair.network import OTHER, Network, SimPartner
from tests.simulation.chat import Chat, chat_line
from tests.simulation.machine import virtual_machine
from tests.simulation.message_rules import (
    Observable,
    lasting_faults_are_sent_in_time,
    no_end_comes_during_the_fault,
)
from tests.simulation.pages import threads_of
from tests.simulation.rules import NODE_PAGE_SECONDS
from tests.simulation.run import Run
from tests.simulation.scenario import parse
from tests.simulation.wiring import connected_to
from tests.simulation.world import World
from tests.virtual_time import VirtualLoop

from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.live import serve
from etcdscope.clients.etcd.settings import Access

THREE = "cluster m1 m2 m3 leader=m1"
BOTH = ("0s a started", "1s b started")
# Detection, the wait for a partner that has just vanished, and the pace of a chat.
LATE_SECONDS = 25.0


class PairedAgent(Chat):
    """An agent, and its connection to the chat."""

    def __init__(self, name, world, network, directory, received, *, paired):
        self.received = received
        self._name, self._network, self._process = name, network, None
        self._settings = Settings(
            access=Access(tuple(member.url for member in world.cluster.members.values())),
            data_dir=directory / name,
            listen=name,
            partner=OTHER[name] if paired else "",
            receivers=(self,),
            registry=False,
        )

    async def deliver(self, messages):
        if self._name in self._network.outboxes:  # a killed agent sends nothing more
            await super().deliver(messages)

    async def started(self):
        self._process = asyncio.create_task(serve(self._settings, lambda _: lambda *_: None))
        await self.visible()

    async def stopped(self):
        if self._process:
            self._process.cancel()
            with suppress(asyncio.CancelledError):
                await self._process
        self._network.outboxes.pop(self._name, None)

    async def killed(self):
        """Its machine loses power."""
        data = self._settings.data_dir
        kept = shutil.copytree(data, data.with_suffix(".kept"))
        del self._network.outboxes[self._name]
        await self.hidden()
        await self.stopped()
        await self.wiped()
        kept.rename(data)

    async def wiped(self):
        shutil.rmtree(self._settings.data_dir)

    async def hidden(self):
        self._network.hidden.add(self._name)

    async def visible(self):
        self._network.hidden.discard(self._name)


def run_pair(lines, agent_events, *, paired=True):
    """Run the lines of a scenario, with events such as "5s a,b killed"."""
    scenario, network, chat = parse("\n".join(lines)), Network(), []

    def serve_http(settings, _shared, _show, _ready, outbox, _reloader):
        network.outboxes[settings.listen] = outbox
        return nullcontext()

    with (
        TemporaryDirectory() as directory,
        asyncio.Runner(loop_factory=VirtualLoop) as runner,
        virtual_machine(runner.get_loop()),
        connected_to(world := World(scenario)),
        patch("etcdscope.app.live.serve_http", serve_http),
        patch("etcdscope.app.partner.HttpPartner", partial(SimPartner, network)),
    ):
        agents = {
            name: PairedAgent(name, world, network, Path(directory), chat, paired=paired)
            for name in OTHER
        }
        runner.run(_follow(world, agents, agent_events))
    return Run(scenario, world.truth, (), (), (), (), world.polls, chat=chat)


async def _follow(world, agents, events):
    running = asyncio.create_task(world.run())
    for at, names, verb in map(str.split, events):
        await asyncio.sleep(float(at.removesuffix("s")) - asyncio.get_running_loop().time())
        for name in names.split(","):
            await getattr(agents[name], verb)()
    await running
    for agent in agents.values():
        await agent.stopped()


def draw(seed):
    """Return a fault, and what disturbs the pair near its messages. One agent sees its start."""
    dice = random.Random(seed)
    members, due = dice.choice([("m1", 70), ("m2", 70), ("m1,m2", 20)])
    fault, repair = dice.choice(
        [("killed", "started"), ("frozen", "continued"), ("host-lost", "host-back")]
    )
    repaired = due + 40
    lines = [THREE, f"10s {members} {fault}", f"{repaired}s {members} {repair}"]
    events = [*BOTH]
    for message_at in (due, repaired + 17):
        at, agent = message_at + dice.uniform(-6, 6), dice.choice("aab")
        who, begin, end = dice.choice(
            [
                (agent, "killed", "started"),
                (agent, "stopped", "started"),
                (agent, "hidden", "visible"),
                ("a,b", "hidden", "visible"),
            ]
        )
        events += [f"{at:.1f}s {who} {begin}", f"{at + dice.uniform(3, 35):.1f}s {who} {end}"]
    return [*lines, f"{repaired + 110}s end"], events


def _due(fault, wait):
    return fault.start + wait + NODE_PAGE_SECONDS.get(fault.kind, LATE_SECONDS)


def lost_messages(run):
    """Compare the chat with the injected faults, which are all repaired before the end."""
    faults = Observable(run.truth.faults, _due)
    return [
        *lasting_faults_are_sent_in_time(run, faults),
        *no_end_comes_during_the_fault(run, faults),
        *(
            ("no-end", thread.updates[0][1].summary)
            for thread in threads_of(run.chat)
            if thread.closed_at > run.scenario.end
        ),
    ]


def main(seeds):
    first, _, last = seeds.partition("-")
    failed = False
    for seed in range(int(first), int(last or first) + 1):
        lines, events = draw(seed)
        run = run_pair(lines, events)
        lost = lost_messages(run)
        failed |= bool(lost)
        chat = (chat_line(*one) for one in run.chat)
        print(f"seed {seed}: {', '.join(lines[1:] + events)}", *chat, *lost, sep="\n  ")  # noqa: T201
    return failed


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
