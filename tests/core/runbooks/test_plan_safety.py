"""No plan loses a quorum or erases the only copy of a member's files, whatever the cluster."""

import re
from collections import Counter
from random import Random

import pytest
from tests.core.runbooks.simulation import Simulation, cluster_of, generated_cluster, member

from etcdscope.core.reference import places
from etcdscope.core.runbooks.catalog import plan_of
from etcdscope.model.plan import Disarm, HostEffect, Manual
from etcdscope.model.records import replace
from etcdscope.model.remedy import Procedure

CLUSTERS = 200  # for each platform
PLATFORMS = ("", *places())
# These parts rely on the steps around them; tests/tools/explain/paste/test_advice.py checks their
# order.
PARTS = {
    Procedure.KEEP_DATA,
    Procedure.JOIN_MEMBER,
    Procedure.RESTORE_FILE,
    Procedure.REJOIN_MEMBER,
    Procedure.DELETE_NODE,
    Procedure.ADD_NODE,
}
WHOLE = [procedure for procedure in Procedure if procedure not in PARTS]


def announced_harm(procedure, cluster, plan):
    """Return the harm that cannot be avoided, if the plan says so."""
    if procedure is Procedure.RESTORE and any(action.destroys_data for action in plan.actions):
        return {"loses the quorum"}  # it replaces the cluster
    is_small = len(cluster.voters) <= 2
    if (is_small or procedure is Procedure.RECLAIM_WITH_DOWNTIME) and any(
        "wait" in warning for warning in plan.warnings
    ):
        return {"blocks the quorum"}
    return set()


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("platform", PLATFORMS)
def test_no_plan_harms_a_generated_cluster(platform):
    followed = Counter()
    for number in range(CLUSTERS):
        random = Random(f"{platform}/{number}")
        cluster = generated_cluster(random)
        chosen = random.choice(cluster.members)
        target = replace(chosen, hash_differs=True)
        members = (target if one is chosen else one for one in cluster.members)
        cluster = replace(cluster, members=tuple(members))
        for procedure in WHOLE:
            plan = plan_of(procedure, cluster, target, platform)
            # A refused plan is not run, but its manual advice is followed.
            actions = [one for one in plan.actions if isinstance(one, Manual) or not plan.refusal]
            harm = Simulation(cluster).follow(actions)

            assert harm <= announced_harm(procedure, cluster, plan), (number, procedure)
            assert not (cluster.has_alarm("CORRUPT") and Disarm in map(type, actions))
            followed[procedure] += bool(plan.actions and not plan.refusal)

    assert [procedure for procedure in WHOLE if not followed[procedure]] == []


@pytest.mark.parametrize("platform", PLATFORMS)
def test_a_removed_member_rejoins_without_harm(platform):
    cluster = cluster_of(member(1), member(2, up=False), member(3))
    simulation = Simulation(cluster)
    simulation.hosts[cluster.members[1].peer_url].listed = False

    plan = plan_of(Procedure.REJOIN_MEMBER, cluster, cluster.members[1], platform)

    assert simulation.follow(plan.actions) == set()
    assert all(host.listed and host.votes and host.runs for host in simulation.hosts.values())


def test_the_simulation_notices_a_harmful_plan():
    cluster = cluster_of(member(1), member(2), member(3, up=False))
    wipe = Manual("Wipe it.", member=member(2), effects=(HostEffect.STOPS, HostEffect.EMPTIES))

    assert Simulation(cluster).follow([wipe]) == {"loses the quorum", "erases the only copy"}


HOST_STEPS = [
    step for one in places().values() for part in one.procedures.values() for step in part
]


@pytest.mark.parametrize(
    ("command", "effect"),
    [
        (r"\brm |delete pvc|-to-wipe|\brke up|\bmv \S*(?:/member|/db|state)\b", "empties"),
        (r"--replicas 0|-to-wipe|delete pod|^systemctl (?:stop|disable)[^&]*$", "stops"),
        (r"member remove|delete node|etcd leave", "removes"),
        (r"--cluster-reset|--recover-from|--force-new-cluster|restore-backup", "new-cluster"),
    ],
)
def test_a_host_step_declares_what_its_command_does(command, effect):
    """The simulation sees only the declared effects."""
    steps = [step for step in HOST_STEPS if re.search(command, step.run)]

    assert steps
    assert [step.run for step in steps if effect not in step.effects] == []


def test_a_host_step_that_forces_a_new_cluster_declares_that():
    sets_flag = re.compile(r"(?:Add|with|Put) (?:--|`)force-new-cluster|1--force-new-cluster")
    steps = [step for step in HOST_STEPS if sets_flag.search(f"{step.say} {step.run}")]

    assert len(steps) >= 5
    assert [step.say for step in steps if "forces" not in step.effects] == []


def test_a_host_step_that_destroys_data_says_so():
    says = re.compile(r"discards|drops|erase|destroys|lost")

    assert [
        step.say for step in HOST_STEPS if step.destroys_data and not says.search(step.say)
    ] == []
