"""What must hold after a drill. The judge asks etcd and Kubernetes, and never etcdscope."""

import asyncio
import json
import re
from http import HTTPStatus

from tests.system.drill.faults import CONFIGMAPS, NAMESPACE
from tests.system.drill.neighbours import NODE
from tests.system.drill.writer import keys_on

from etcdscope_lab.cluster import LabError


async def faults_of_cluster(site):
    """Yield what is wrong unless three voters run with a sound disk, and each accepts a write."""
    lab = site.lab
    for host in site.hosts.values():
        if not await site.writer.write(host.member, f"last-{host.name}".encode()):
            yield f"{host.name} accepts no write."
        if host.slow_disk:
            yield f"The disk of {host.name} is still slow."
        if "--force-new-cluster" in host.member.flags.extra:
            yield f"The next restart of {host.name} would force a new cluster."
    asked = next(member.name for member in lab.members if member.running)
    listed = (await lab.call("cluster/member/list", member=asked))["members"]
    voters = sorted(one.get("name", "") for one in listed if not one.get("isLearner"))
    if voters != sorted(site.hosts) or len(listed) != len(voters):
        yield f"The voters are {', '.join(voters)}, of {len(listed)} members."
    if alarms := (await lab.call("maintenance/alarm", member=asked, action="GET")).get("alarms"):
        yield f"An alarm is active: {alarms}"


async def lost_writes(site):
    """Return the acknowledged keys that a member lacks."""
    lost = set()
    for member in site.lab.members:
        try:
            lost |= await site.writer.missing_on(member)
        except LabError:
            continue  # `faults_of_cluster` reports that member
    return lost


async def faults_of_kubernetes(site, objects):
    """Yield what is wrong unless the objects exist, and the API server lists what etcd has."""
    # With this parameter, the list comes from the API server's cache.
    found = await site.kubernetes.get(f"{CONFIGMAPS}?resourceVersion=0")
    listed = {one["metadata"]["name"] for one in found["items"]}
    prefix = f"/registry/configmaps/{NAMESPACE}/".encode()
    keys = await keys_on(site.lab, site.lab.members[0], prefix)
    stored = {key.removeprefix(prefix).decode() for key in keys}
    if missing := objects - stored:
        yield f"{len(missing)} of {len(objects)} ConfigMaps are gone, such as {min(missing)}."
    if listed != stored:
        yield f"The API server and etcd disagree about {sorted(listed ^ stored)}."


async def faults_of_restore(site, watched_from):
    """Yield what is wrong unless a watch from before must list again, and the chat has the loss."""
    watch = f"{CONFIGMAPS}?watch=1&timeoutSeconds=5&resourceVersion={watched_from}"
    async with site.kubernetes.http.get(watch) as answer:
        events = [json.loads(line) async for line in answer.content]
    if [(one["type"], one["object"].get("code")) for one in events] != [("ERROR", HTTPStatus.GONE)]:
        yield f"A watch from before the restore is not told to list again: {events}"
    ends = (message.text for message in site.chat.messages if message.is_end)
    if not any(
        re.search(r"restored from a backup\. All writes .* are lost", text) for text in ends
    ):
        yield "The end of the thread does not say what was lost."


async def faults_of_neighbour(site):
    """Yield what is wrong unless the other cluster was left alone, and no title says otherwise."""
    neighbour = site.neighbour
    if neighbour.failures or not neighbour.sent:
        failed = f"{len(neighbour.failures)} of {neighbour.sent}"
        yield f"{failed} requests to the other cluster failed: {neighbour.failures[:1]}"
    if neighbour.kubernetes and not await neighbour.kubernetes.get(f"/api/v1/nodes/{NODE}"):
        yield "The node of the control plane was deleted."
    for message in site.chat.messages:
        if "Kubernetes" in message.title:
            yield f"Kubernetes works, but the chat got: {message.title}"


async def watch_majority(site, complaints):
    """Complain as soon as fewer than two members run."""
    while sum(member.running for member in site.lab.members) >= 2:  # noqa: ASYNC110
        await asyncio.sleep(0.02)
    complaints.append("The steps have stopped a majority of the members.")


def faults_of_chat(messages, causes, healthy, allowed_threads=1):
    """Yield what is wrong unless one thread speaks of each fault, and of its end.

    ``healthy``: the members that only the repair has touched, so that no title may blame them.
    """
    threads = list(dict.fromkeys(message.thread for message in messages))
    for message in messages:
        blames = not message.is_end and any(re.search(rf"\b{m}\b", message.title) for m in healthy)
        if message.thread not in threads[:allowed_threads]:
            yield f"The chat got a second thread: {message.title}"
        elif message.cause not in causes or blames:
            yield f"The chat got a message that is not about the fault: {message.title}"
    for thread in threads[:allowed_threads]:
        ends = [message.is_end for message in messages if message.thread == thread]
        if not any(ends):
            yield "The chat did not get the end of the thread."
        elif any(ends[:-1]):
            yield "The thread went on after its end."
