"""The sentences that the person on call understands, and what each of them makes the person do.

An action does what its words say and nothing more. If a repair needs more, the words must change.
"""

import re
from dataclasses import dataclass, field
from enum import Enum, auto

from tests.system.drill.site import Site, cancel
from tests.system.drill.transcript import Failed

from etcdscope_lab import children


class Fact(Enum):
    """What a person knows or can find out, and etcdscope cannot."""

    DISK_LOST = auto()
    MACHINE_LOST = auto()
    MAJORITY_LOST = auto()
    ALL_DATA_LOST = auto()
    NEW_ADDRESSES = auto()
    FILLED_WITH_JUNK = auto()
    DELETED_BY_ACCIDENT = auto()


# The condition with which a step or an alternative begins: the fact that decides it, or the answer.
CONDITIONS = {
    r"its disk is lost": Fact.DISK_LOST,
    r"its machine is lost": Fact.MACHINE_LOST,
    r"cannot be brought back now": Fact.MACHINE_LOST,
    r"a majority is lost for good": Fact.MAJORITY_LOST,
    r"no member has usable data|Only if it is gone": Fact.ALL_DATA_LOST,
    r"that has worked on EVERY member": True,
    r"that was an accident": Fact.DELETED_BY_ACCIDENT,
    r"nobody needs them": Fact.FILLED_WITH_JUNK,
    r"all of the data is needed": False,
    r"that frees too little": False,
    r"this was intended": False,
    r"the other members are healthy and a majority": True,
    r"this member leads": True,
    r"To do the same without": False,
    r"On a virtual machine": False,
}
_CONDITIONAL = re.compile(r"(?:Only if|If|Unless|To|On a) ")
# Words with which a step warns that acknowledged writes may be lost.
WARNS_OF_LOSS = re.compile(r"writes that only \w+ had|discards every later write", re.IGNORECASE)
# Words that say where to look up DATA_DIR. The person remembers that.
EXPLAINS_DATA_DIR = re.compile(r"DATA_DIR is etcd's data directory: see")
# Words that say how to find UNIT: the command that lists the candidates, and the port to look for.
EXPLAINS_UNIT = re.compile(
    r"UNIT is the member's systemd unit: of those in `(.+?)`.* peer port (\d+)"
)
# Words that allow to repeat a command that has failed.
ALLOWS_RETRY = re.compile("try again")
# Words that announce a command for each member that the same step, or the next one, restarts.
BEFORE_EACH_RESTART = re.compile(r"Before each restart, check .* that MEMBER")


def applies(say, facts):
    """Return whether the condition at the start of the text holds. Without one, it applies."""
    if not _CONDITIONAL.match(say):
        return True
    condition = re.split(r"[,:.] ", say, maxsplit=1)[0]
    for words, answer in CONDITIONS.items():
        if re.search(words, condition):
            return answer if isinstance(answer, bool) else answer in facts
    raise Failed(f"The person cannot tell whether this applies: {say}")


@dataclass
class Task:
    """A step as the person sees it: its words, and the hosts that it names.

    ``skipped``: the hosts on which its words say not to run the command.
    ``before_restart``: runs the check that the step asks for, given a host.
    """

    site: Site
    say: str
    hosts: list
    before_restart: object = None
    skipped: list = field(default_factory=list)

    @property
    def host(self):
        if len(self.hosts) != 1:
            raise Failed(f"The step does not say on which member to do this: {self.say}")
        return self.hosts[0]


ACTIONS = {}


def means(pattern):
    def declare(action):
        ACTIONS[re.compile(pattern)] = action
        return action

    return declare


def actions_in(say):
    """Return each action that the text asks for, with its match, in the order of the text."""
    found = ((action, pattern.search(say)) for pattern, action in ACTIONS.items())
    return sorted(((one, match) for one, match in found if match), key=lambda pair: pair[1].start())


def hosts_in(site, text):
    if text == "each member in turn":
        return [*site.hosts.values()]
    return [site.hosts[name] for name in dict.fromkeys(re.findall(r"\bm\d\b", text))]


@means(r"In its configuration, set (--\S+) and (--\S+?)[.,]?(?: |$)|Add (--\S+) to its config")
async def set_flags(task, match):
    task.host.configure(*filter(None, match.groups()))


@means(r"remove that flag")
async def remove_last_flag(task, match):
    task.host.configure(without=task.host.member.flags.extra[-1])


@means(r"As soon as (?:it leads|etcd serves again)")
async def wait_for_leader(task, match):
    await task.site.lab.ready()


@means(r"restart every API server")
async def restart_api_servers(task, match):
    site = task.site
    if kubernetes := site.kubernetes or (site.neighbour and site.neighbour.kubernetes):
        await kubernetes.restart_apiserver()


@means(r"stop the clients, API servers first")
async def stop_api_servers(task, match):
    await children.end(task.site.kubernetes.apiserver, grace_s=10.0)


@means(r"When all members are healthy, start the clients")
async def start_api_servers(task, match):
    await task.site.lab.ready()
    await task.site.kubernetes.restart_apiserver()


@means(r"Set up a host for each new address: (.*?)\. Its configuration of etcd and its cert")
async def set_up_new_hosts(task, match):
    for host in task.site.hosts.values():
        if f"{host.name} at {host.spare_peer_url}" in match[1]:
            await host.move()


@means(r"Make sure that etcd stays stopped at")
async def keep_stopped(task, match):
    assert not any(member.running for member in task.site.lab.members)


@means(r"new endpoints (\S+): the API servers in --etcd-servers, .* etcdscope's agent")
async def redirect_clients(task, match):
    task.site.kubernetes.use_etcd(match[1])
    await task.site.restart_agent()


@means(r"Stop or throttle ([^,]*)")
async def stop_client(task, match):
    """The person finds a client only if the words say which one."""
    clients = task.site.clients
    named = [name for name in clients if name in match[1]]
    if not named:
        raise Failed(f"The person cannot tell which client to stop: {task.say}")
    for name in named:
        await cancel(clients[name])


@means(r"restart one member at a time with (--\S+) and (--\S+)\.")
async def restart_with_flags(task, match):
    for host in task.site.hosts.values():
        host.configure(*match.groups())
        host.reload()
        await task.before_restart(host)
        await task.site.lab.restart_member(host.name)


@means(r"Renew the certificate, and those that were issued with it")
async def renew_certificates(task, match):
    for name in task.site.hosts:
        task.site.lab.renew_certificate(name)


@means(r"[Ss]et up a new one with the same name, address, configuration and certificates")
async def replace_lost_machines(task, match):
    for host in task.site.hosts.values():
        await host.replace()


@means(r"repair the disk, or move etcd's data to a faster one")
async def repair_disk(task, match):
    for host in task.site.hosts.values():
        await host.repair_disk()


@means(r"each voter whose disk can still be read")
async def skip_lost_disks(task, match):
    task.skipped += [host for host in task.hosts if host.has_lost_disk]


@means(r"Skip the command on a host that is lost")
async def skip_lost_hosts(task, match):
    task.skipped += [host for host in task.hosts if host.cut]
