"""`check` and the agent see the same five states in every set-up.

Select set-ups with -k, such as `-m live -k 'k3s and elsewhere'`. A busy machine causes incidents of
its own, so only the live run fails for a cause that no state has.
"""

import asyncio

import pytest
from tests.deadline import HANG_S
from tests.system.setups.matrix import SETUPS, Setup, expectations
from tests.system.setups.observers import agent_on, check
from tests.system.setups.states import KILLED, make_leader, spec_of, states

from etcdscope_lab.cluster import Lab
from etcdscope_lab.hosts import prepare_host

pytestmark = pytest.mark.etcd

SAMPLE = Setup("talos", "3.5", "read-only", "elsewhere")
EXIT_CODES = {"ok": 0, "warning": 1, "critical": 2, "unknown": 3}
# How long the agent may take on a quiet machine.
ANSWER_S = 30.0
# Causes that are true as well, beside the expected one.
ALSO_TRUE = {"quota-exhausted": {"quota-near"}, "quorum-lost": {"member-down"}}


def serious(answer):
    return [one for one in answer.get("incidents", ()) if one["severity"] != "info"]


def signs(answer, state):
    return {sign["name"] for sign in answer.get("vital_signs", ()) if sign["state"] == state}


def mistakes_without_fault(answer, setup):
    if (unknown := signs(answer, "unknown")) != setup.unknown_signs:
        yield f"unknown are {sorted(unknown)}, not {sorted(setup.unknown_signs)}"
    if bad := signs(answer, "bad"):
        yield f"bad are {sorted(bad)}"
    start = "No fault found" if setup.unknown_signs else "Healthy"
    if not serious(answer) and not answer["summary"].startswith(start):
        yield f"it does not start with {start!r}"


def mistakes(answer, setup, expected, *, exact):
    """Yield what is wrong with an answer."""
    causes = {one["cause"]: one for one in serious(answer)}
    if expected.cause:
        if expected.cause not in causes:
            yield f"{expected.cause} is missing"
        elif expected.cause == "member-down" and KILLED not in causes["member-down"]["summary"]:
            yield f"{KILLED} is not named"
        if expected.bad_sign not in signs(answer, "bad"):
            yield f"the sign {expected.bad_sign} is not bad"
        if expected.verdict == "warning" and (bad := signs(answer, "bad") - {expected.bad_sign}):
            yield f"also bad are {sorted(bad)}"
    else:
        yield from mistakes_without_fault(answer, setup)
    others = causes.keys() - {expected.cause, *ALSO_TRUE.get(expected.cause, ())}
    if others and exact:
        yield f"it reports {sorted(others)}"
    if not others and answer["verdict"] != expected.verdict:
        yield f"the verdict is {answer['verdict']}"


async def wrong_answers(host, agent, setup, expected, *, exact):
    """Run `check` once. The agent must get to the right answer, and keep it meanwhile."""

    def wrong(answer):
        found = "; ".join(mistakes(answer, setup, expected, exact=exact))
        return found and f"{found}: {answer['summary']}"

    waiting = agent.wait_for(lambda answer: not wrong(answer), ANSWER_S if exact else HANG_S)
    (checked, code), first = await asyncio.gather(check(host), waiting)
    assert code == EXIT_CODES[checked["verdict"]]
    kept = agent.answers[first:] if exact else [agent.answers[first]]
    found = {"check": wrong(checked), "agent": next(filter(None, map(wrong, kept)), "")}
    return [f"{who}: {text}" for who, text in found.items() if text]


def false_alarms(agent, setup):
    """Return the incidents that fit no state, including those between two states."""
    true = {expected.cause for expected in expectations(setup).values()}
    seen = {one["cause"]: one["summary"] for answer in agent.answers for one in serious(answer)}
    return [f"at some time, agent: {cause}: {seen[cause]}" for cause in seen.keys() - true]


async def assert_right_answers(setup, *, exact):
    wrong = []
    async with Lab.start(spec_of(setup)) as lab:
        # etcdscope starts from m1, which shows more of the others if it leads.
        await make_leader(lab, "m1" if setup.version == "3.5.16" else "m2")
        host = await prepare_host(lab, "m1" if setup.host == "member" else setup.host)
        async with agent_on(host) as agent:
            async for state in states(lab):
                expected = expectations(setup)[state]
                found = await wrong_answers(host, agent, setup, expected, exact=exact)
                wrong += [f"{state}, {text}" for text in found]
    if (platform := agent.last_platform()) != setup.detected_platform:
        wrong.append(f"at the end, agent: the platform is {platform!r}")
    if exact:
        wrong += false_alarms(agent, setup)
    if wrong:
        pytest.fail("\n".join(wrong), pytrace=False)


@pytest.mark.live
@pytest.mark.parametrize("setup", SETUPS, ids=str)
async def test_every_answer_is_right(setup):
    await assert_right_answers(setup, exact=True)


async def test_a_reader_finds_every_fault_behind_a_separate_http_port():
    await assert_right_answers(SAMPLE, exact=False)
