"""`check` fits a fault into 80×24, and what it shows of the steps is safe to follow."""

import re
from datetime import UTC
from functools import cache
from math import ceil

import pytest
from rich.cells import cell_len
from tests.agent.sinks.test_every_cause import incidents_of
from tests.output import states
from tests.output.terminal.test_text import CASES
from tests.scenarios.test_check import FAULTS, last_page
from tests.simulation.checking import check_at
from tests.simulation.scenario import named

from etcdscope.agent.wiring import connection
from etcdscope.cli.commands.checking import print_verdict
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.runbooks.connection import ClientIdentity
from etcdscope.model.incident import Step, needing_attention
from etcdscope.model.records import replace
from etcdscope.model.runbook import outline
from etcdscope.output.terminal import text
from etcdscope.tools.check import text as brief
from etcdscope.tools.check.command import Checked

PKI = "/etc/kubernetes/pki/etcd"
TLS = ClientIdentity(
    cacert=f"{PKI}/ca.crt",
    cert=f"{PKI}/healthcheck-client.crt",
    key=f"{PKI}/healthcheck-client.key",
)
WARNING = "These steps can delete data."
# CI runs these, and `make test-live` a scenario of every other cause.
SAMPLE = ("quorum-lost-by-kill", "wal-corrupt", "double-frozen-follower-and-slow-leader")
SCENARIOS = [
    *SAMPLE,
    *(
        pytest.param(name, marks=[pytest.mark.replay, pytest.mark.nightly])
        for name in {cause: name for name, cause in FAULTS.items()}.values()
        if name not in SAMPLE
    ),
]


def printed(verdict, incidents, blind_spots=(), notices=(), width=80):
    lines = brief.check(
        verdict, incidents, blind_spots, notices=notices, at=states.AT, width=width, zone=UTC
    )
    return [line.plain for line in lines]


def last_screen(lines):
    """Return the lines that are whole on a terminal of 80×24, above the prompt."""
    rows, visible = 23, []
    for line in reversed(lines):
        rows -= max(ceil(cell_len(line) / 80), 1)
        if rows < 0:
            break
        visible.insert(0, line)
    return visible


def words(lines):
    return " ".join(" ".join(lines).split())


def as_printed(steps):
    return words(f"{number}. {step.say} {step.run}" for number, step in enumerate(steps, 1))


def count_shown(lines, steps):
    """Return how many steps stand there from the first one on, each whole and with its command."""
    count = max(n for n in range(len(steps) + 1) if as_printed(steps[:n]) in words(lines))
    assert {step.run for step in steps[:count] if step.run} <= {line.strip() for line in lines}
    return count


def through_first_command(steps):
    return next((number for number, step in enumerate(steps, 1) if step.run), min(len(steps), 1))


def assert_one_screen(lines, verdict, fault):
    steps, said = outline(fault.runbook).steps, words(lines)
    count = count_shown(lines, steps)

    assert last_screen(lines) == lines, "\n".join(lines)
    assert words([verdict.sentence]) in said
    assert fault.cause in said
    assert count >= through_first_command(steps)
    assert sum(bool(re.match(r"    \d+\. ", line)) for line in lines) == count
    assert (f"--verbose has {len(steps) - count} more step" in said) is (count < len(steps))
    if 0 < count < len(steps) and steps[count - 1].destructive and steps[count].destructive:
        assert count == through_first_command(steps)
        assert said.index(WARNING) < said.index(as_printed(steps[:1]))


def assert_ends_with_the_first_step(lines, verdict, faults):
    runbooks = [steps for fault in faults if (steps := outline(fault.runbook).steps)]
    places = [words(lines).index(as_printed(steps)) for steps in runbooks]
    visible = last_screen(lines)

    assert places == sorted(places)
    assert words([verdict.sentence]) in words(visible)
    assert count_shown(visible, runbooks[0]) >= through_first_command(runbooks[0])


@pytest.mark.parametrize("identity", [ClientIdentity(), TLS], ids=["plain", "tls"])
@pytest.mark.parametrize("name", SCENARIOS)
def test_a_simulated_check_ends_with_the_verdict_and_a_step(name, identity, monkeypatch):
    monkeypatch.setattr(connection, "credentials_of", lambda *_: identity)
    at, _ = last_page(scenario := named(name))

    checked = check_at(scenario, at)

    faults = needing_attention(checked.incidents)
    if name in SAMPLE:
        commands = " ".join(step.run for fault in faults for step in fault.runbook)
        assert (TLS.key in commands) is (identity is TLS)
    elif not faults:  # a check that starts during this fault does not report it
        whole = text.check(checked.verdict, checked.incidents, checked.blind_spots, at=at, width=80)
        assert checked.verdict.sentence in words(last_screen([line.plain for line in whole]))
        return
    lines = printed(checked.verdict, checked.incidents, checked.blind_spots, checked.notices)
    if len(faults) == 1:
        assert_one_screen(lines, checked.verdict, faults[0])
    else:
        assert_ends_with_the_first_step(lines, checked.verdict, faults)


@cache
def with_flags(step):
    connects = step.run.startswith("etcdscope") or "etcdctl" in step.run
    return replace(step, run=step.run + TLS.flags) if connects else step


@pytest.mark.parametrize("detector", DETECTORS, ids=lambda detector: detector.id)
def test_every_runbook_fits_with_the_longest_summary_of_its_cause(detector):
    longest = {
        fault.runbook: fault
        for fault in sorted(incidents_of(detector), key=lambda fault: len(fault.summary))
    }
    for fault in longest.values():
        verdict = replace(states.slow_disk(), sentence=f"{fault.summary}.")
        for runbook in (fault.runbook, tuple(map(with_flags, fault.runbook))):
            described = replace(fault, runbook=runbook, evidence=states.SLOW_DISK.evidence)
            lines = printed(verdict, [described], [states.METRICS_HIDDEN])

            assert_one_screen(lines, verdict, described)


@pytest.mark.parametrize("case", ["leader-killed", "slow-disk", "quorum-lost", "unsure"])
def test_as_it_stands_on_80_columns(case, shows):
    verdict, incidents, _, _ = CASES[case]
    spots = [states.METRICS_HIDDEN]

    shows(f"brief-{case}", brief.check(verdict, incidents, spots, at=states.AT, width=80, zone=UTC))


def slow_disk_with(*runbook, width=80):
    return printed(states.slow_disk(), [replace(states.SLOW_DISK, runbook=runbook)], width=width)


def numbered(count, **fields):
    return [Step(f"Do part {number}.", f"part {number}", **fields) for number in range(count)]


def test_evidence_gives_way_to_steps():
    few, many = slow_disk_with(*numbered(2)), slow_disk_with(*numbered(8))

    assert count_shown(many, numbered(8)) == 8
    assert "not cpu-starved" in words(few)
    assert "not cpu-starved" not in words(many)
    assert "WAL fsync p90 412 ms" in words(many)


def test_a_destructive_procedure_that_does_not_fit_is_not_begun():
    steps = [Step("Look.", "look"), *numbered(12, destructive=True)]

    assert count_shown(slow_disk_with(*steps), steps) == 1


def test_the_steps_do_not_end_with_a_heading():
    steps = [Step("Look.", "look"), Step("Then:", heading=True), Step("Paste.", "x" * 1500)]

    assert count_shown(slow_disk_with(*steps), steps) == 1


def test_a_command_that_is_longer_than_the_screen_is_whole_and_the_verdict_follows_it():
    lines = slow_disk_with(step := Step("Paste.", "x" * 1800))

    assert count_shown(lines, [step]) == 1
    assert states.slow_disk().sentence in words(last_screen(lines))


def test_a_pipe_gets_the_words_of_80_columns():
    assert words(slow_disk_with(*numbered(20), width=None)) == words(slow_disk_with(*numbered(20)))


def test_the_first_step_is_that_of_the_first_fault_with_steps():
    faults = [states.UNSURE, states.LEADER_DOWN, states.SLOW_DISK]

    lines = printed(states.slow_disk(), faults)

    assert_ends_with_the_first_step(lines, states.slow_disk(), faults)
    assert "what to do first, for member-down on m2" in words(last_screen(lines))


@pytest.mark.parametrize(
    ("prefix", "expected"),
    [
        ("", "m1 follower · m2 leader △ · m3 follower · tolerates 1 more failure"),
        ("control-plane-", "control-plane-m2 leader △ · 2 up · tolerates 1 more failure"),
        ("x" * 60, "1 leader △ · 2 up · tolerates 1 more failure"),
    ],
)
def test_the_members_take_one_row(prefix, expected):
    verdict = states.slow_disk()
    members = tuple(replace(member, name=prefix + member.name) for member in verdict.members)

    assert printed(replace(verdict, members=members), [states.SLOW_DISK])[-3] == f"  {expected}"


@pytest.mark.parametrize(("verbose", "steps_shown"), [(False, range(1, 9)), (True, [20])])
def test_verbose_has_all_steps(verbose, steps_shown, capsys):
    fault = replace(states.SLOW_DISK, runbook=tuple(numbered(20)))
    checked = Checked(states.slow_disk(), (fault,), (), (), states.AT, 0.0)

    assert print_verdict(checked, (), json=False, verbose=verbose) == 1
    assert count_shown(capsys.readouterr().out.splitlines(), fault.runbook) in steps_shown
