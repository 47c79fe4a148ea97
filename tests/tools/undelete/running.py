"""Runs undelete as a process, or in this one with a hook at a chosen moment."""

import shlex
from contextlib import nullcontext

import jsonschema
from tests.deadline import HANG_S
from tests.system.e2e.commands import run

from etcdscope.agent.wiring.settings import Settings
from etcdscope.cli.commands.undelete_dialog import KeyListDialog
from etcdscope.clients.etcd.mvcc import prefix_end
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.changes.selection import KeySelection
from etcdscope.tools.undelete import command as undeleting
from etcdscope.tools.undelete.results import UndeleteRequest
from etcdscope.tools.undelete.text import schema
from etcdscope_lab.access import caller_of, flags_of, security_of

SECRET = "hunter2-do-not-print"
# Only a hang fails a check of the cluster's health; a busy machine does not.
PATIENT = {"ETCDCTL_COMMAND_TIMEOUT": f"{HANG_S:.0f}s"}


async def undelete(*words, code=0):
    ran = await run("undelete", *words, "--json", "--log-level=debug", **PATIENT)
    assert ran.code == code, ran.told
    assert SECRET not in ran.told
    jsonschema.validate(ran.json, schema())
    listed = [one["key"] for one in (*ran.json["keys"], *ran.json.get("outside_selection", ()))]
    assert len(listed) == len(set(listed)), "a key is in two lists"
    return ran.json


def step(result, word):
    """Return the arguments of the one next step that has this word."""
    (command,) = (one["run"] for one in result["next_steps"] if word in one["run"])
    return shlex.split(command)[1:]


def outside(result):
    return [one["key"] for one in result.get("outside_selection", ())]


def reasons(result, state):
    return {one["key"]: one.get("reason", "") for one in result["keys"] if one["state"] == state}


async def undelete_with_hooks(
    lab, prefix, revision, *, asked=None, advanced=lambda *_: None, since=None
):
    class Dialog(KeyListDialog):
        async def approves(self):
            if asked:
                await asked()
            return True

        def progress(self, what, unit):
            return nullcontext(lambda done, _: advanced(what, done))

    timeout = {"command_timeout": HANG_S, "command_timeout_given": True}
    settings = Settings(access=Access(tuple(lab.endpoints), security=security_of(lab), **timeout))
    request = UndeleteRequest(
        selection=KeySelection(prefixes=(prefix,)), revision=revision, since=since
    )
    return await undeleting.undelete(settings, request, Dialog("never", json=True))


async def kv(lab, method, **fields):
    async with caller_of(lab) as caller:
        return await caller.once("KV", method, **fields)


async def revision_of(lab):
    return (await kv(lab, "Range", key=b"/")).header.revision


async def compact(lab):
    await kv(lab, "Compact", revision=await revision_of(lab), physical=True)


async def delete_prefix(lab, prefix):
    """Return the last revision that had the keys."""
    answer = await kv(lab, "DeleteRange", key=prefix, range_end=prefix_end(prefix))
    return answer.header.revision - 1


async def save(lab, folder, *flags):
    ran = await run("backup", "save", folder, *flags_of(lab), *flags, "--json", **PATIENT)
    assert ran.code == 0, ran.told
    return ran.json["path"]
