"""Runs one drill and prints its outcome: `python -m tests.system.drill.run NAME DIRECTORY`."""

import asyncio
import sys
import time
from contextlib import suppress
from pathlib import Path

import msgspec
from tests.directories import keep_temporary_files_in_memory
from tests.system.drill import judge
from tests.system.drill.faults import DRILLS
from tests.system.drill.on_call import OnCall
from tests.system.drill.outcome import Outcome
from tests.system.drill.site import Site
from tests.system.drill.transcript import Failed, Transcript

from etcdscope_lab.children import run, which
from etcdscope_lab.cluster import LabError

# A warning is sent after a minute, and a busy machine delays its detection.
FIRST_MESSAGE_S = 180.0
# The end of a value above a threshold is sent after five minutes.
END_S = 420.0
# A warning about the last step would have been sent by then.
AFTERMATH_S = 75.0


async def run_drill(drill, directory):
    outcome = Outcome(drill.name)
    with (directory / f"{drill.name}.txt").open("w") as file:
        transcript = Transcript(file)
        transcript.add("drill", f"{drill.title} ({drill.setup})")
        try:
            async with Site.start(drill.setup, directory / drill.name) as site:
                site.background(_copy_messages(site.chat, transcript))
                await _play(drill, site, transcript, outcome)
        except (Failed, LabError) as error:
            outcome.complaints.append(str(error))
        transcript.add("judge", "\n".join(outcome.all_complaints) or "passed")
    return outcome


async def _play(drill, site, transcript, outcome):
    damage = await drill.breaks(site)
    broken_at = time.monotonic()
    if damage.keeps_quorum:
        site.background(judge.watch_majority(site, outcome.complaints))
    transcript.add("drill", f"broken: {' '.join(h.name for h in damage.hosts) or 'the cluster'}")
    cause = drill.causes[0]
    if not await _until(
        lambda: cause in (one.cause for one in site.chat.messages), FIRST_MESSAGE_S
    ):
        raise Failed(f"The chat got no message about {cause} within {FIRST_MESSAGE_S:.0f} s.")
    told_at = time.monotonic()
    outcome.message_s = told_at - broken_at

    person = OnCall(site, drill.facts, transcript)
    try:
        await person.respond(site.chat.messages[-1])
    finally:
        outcome.commands = len(person.commands)
    repaired_at = time.monotonic()
    outcome.repair_s = repaired_at - told_at

    await _until(lambda: any(message.is_end for message in site.chat.messages), END_S)
    await asyncio.sleep(person.last_step_at + AFTERMATH_S - time.monotonic())
    await _judge(drill, site, damage, person, outcome)


async def _judge(drill, site, damage, person, outcome):
    complaints, messages = outcome.complaints, site.chat.messages
    healthy = [
        name for name, host in site.hosts.items() if damage.hosts and host not in damage.hosts
    ]
    outcome.messages = len(messages)
    outcome.chat_complaints += judge.faults_of_chat(messages, drill.causes, healthy, drill.threads)
    shown = (*person.read, *(message.text for message in messages))
    if site.lab.password and any(site.lab.password in text for text in shown):
        complaints.append("The password was printed.")
    complaints += [one async for one in judge.faults_of_cluster(site)]
    if site.neighbour:
        complaints += [one async for one in judge.faults_of_neighbour(site)]
    if site.kubernetes:
        complaints += [one async for one in judge.faults_of_kubernetes(site, damage.objects)]
    if damage.watched_from:
        complaints += [one async for one in judge.faults_of_restore(site, damage.watched_from)]
    outcome.written, outcome.lost = (
        len(site.writer.acknowledged),
        len(await judge.lost_writes(site)),
    )
    if outcome.lost and not person.was_warned_of_loss:
        complaints.append(f"{outcome.lost} acknowledged writes are lost, and no step had said so.")


async def _copy_messages(chat, transcript):
    copied = 0
    while True:
        for message in chat.messages[copied:]:
            transcript.add("chat", f"{message.text}\n[thread {message.thread}]")
            copied += 1
        await asyncio.sleep(0.2)


async def _until(holds, seconds):
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while not holds():  # noqa: ASYNC110
                await asyncio.sleep(0.2)
    return holds()


async def main(name, directory):
    await run((which("ip"), "link", "set", "lo", "up"))
    print(msgspec.json.encode(await run_drill(DRILLS[name], Path(directory))).decode())


if __name__ == "__main__":
    keep_temporary_files_in_memory()
    asyncio.run(main(*sys.argv[1:]))
