"""Draws a cluster and its damage from a seed, and brings a lab into that state."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import combinations
from random import Random
from typing import Final

from etcdscope_lab.cluster import Lab
from etcdscope_lab.injection import Option


@dataclass(frozen=True)
class Damage:
    """A fault of the lab. ``targets``: 0 is the leader, and 1, 2, ... are the voting followers."""

    fault: str
    targets: tuple[int, ...]
    options: Mapping[str, Option] = field(default_factory=dict)

    def __str__(self) -> str:
        roles = ",".join(f"follower{n}" if n else "leader" for n in self.targets)
        return " ".join((self.fault, roles, *(f"{k}={v}" for k, v in self.options.items())))


@dataclass(frozen=True)
class State:
    voters: int
    damages: tuple[Damage, ...] = ()
    learner: bool = False
    tls: bool = False

    def __str__(self) -> str:
        cluster = f"{self.voters} voters{' and a learner' * self.learner}{', TLS' * self.tls}"
        return f"{cluster}: {'; '.join(map(str, self.damages)) or 'healthy'}"


# These faults restart members, which needs a healthy cluster, so they come first.
_RESTARTING: Final = ("diverge", "peer-certificate")
# Each of these takes hold of a process, so a member can have only one.
ON_PROCESS: Final = ("kill", "freeze", "disk-hang", "slow-disk")
# Each so many seeds have five voters with two cut links.
TWO_CUTS_EVERY: Final = 7


def draw(seed: int) -> State:
    random = Random(seed)
    if seed % TWO_CUTS_EVERY == 0:
        links = random.sample([*combinations(range(5), 2)], 2)
        return State(5, tuple(Damage("cut-pair", link) for link in links))
    voters = random.choice((3, 3, 5))
    kinds = (_link, _link, _link, _disk, _process, _certificate, _files)
    count = random.choices((0, 1, 2), (1, 3, 2) if voters == 3 else (1, 1, 4))[0]
    damages: list[Damage] = []
    while len(damages) < count:
        followers = random.sample(range(1, voters), 2)
        damage = random.choice(kinds)(random, *followers)
        if not any(_conflict(damage, other) for other in damages):
            damages.append(damage)
    damages.sort(key=lambda one: (one.fault not in _RESTARTING, one.fault != "diverge"))
    tls = random.random() < 0.3 or any(one.fault == "peer-certificate" for one in damages)
    return State(voters, tuple(damages), learner=random.random() < 0.25, tls=tls)


def _conflict(one: Damage, other: Damage) -> bool:
    if one.fault == other.fault == "peer-certificate":
        return True
    both_on_process = one.fault in ON_PROCESS and other.fault in ON_PROCESS
    return (both_on_process or one.fault == other.fault) and {*one.targets} == {*other.targets}


def _link(random: Random, first: int, second: int) -> Damage:
    what = random.choice(("packets", "dialled", "new"))
    return random.choice(
        (
            Damage("cut-pair", (first, second)),
            Damage("cut-pair", (first, second)),
            Damage("cut-pair", (0, first)),
            Damage("one-way", (first, second), {"what": what}),
            Damage("one-way", (first, second), {"what": what}),
            Damage("peer-reject", (first,)),
            Damage("isolate", (first,)),
        )
    )


def _disk(random: Random, first: int, _: int) -> Damage:
    hung = Damage("disk-hang", (first,), {"files": random.choice(("wal", "db", "all"))})
    return random.choice((hung, hung, Damage("slow-disk", (first,), {"delay_s": 0.1})))


def _process(random: Random, first: int, _: int) -> Damage:
    return Damage(random.choice(("kill", "freeze")), (first,))


def _certificate(random: Random, first: int, second: int) -> Damage:
    if random.random() < 0.3:
        return Damage("peer-certificate", (first, second), {"restart": True})
    flaw = random.choice(("no-client-auth", "no-server-auth", "expired", "wrong-address"))
    return Damage("peer-certificate", random.choice(((first,), (first, second))), {"flaw": flaw})


def _files(random: Random, first: int, _: int) -> Damage:
    deleted = {"files": random.choice(("wal", "db"))}
    return random.choice(
        (
            Damage("diverge", (first,)),
            Damage("files-deleted", (first,), deleted),
            Damage("files-deleted", (0,), deleted),
        )
    )


async def inflict(lab: Lab, state: State) -> None:
    """Restarting a follower leaves the leader in place, so the roles are resolved once."""
    leader = await lab.leader()
    roles = [leader, *(m.name for m in lab.members if m.name != leader and not m.learner)]
    for damage in state.damages:
        await lab.fault(damage.fault, [roles[n] for n in damage.targets], **damage.options)
