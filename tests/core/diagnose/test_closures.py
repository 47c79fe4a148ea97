"""What a closure covers.

The scenarios *-and-closed and tests/system/e2e/test_closing.py have agents.
"""

import pytest
from tests.agent.sinks.fakes import incident
from tests.core.detect.windows import NOW, window
from tests.simulation.run import run_scenario
from tests.simulation.scenario import named

from etcdscope.agent.sinks import wording
from etcdscope.cli.commands.silence_close import choose
from etcdscope.core.diagnose.closures import NotClosable, new_closure, without_closed
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.tracks import Track
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.closure import Closure
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Severity, Subject
from etcdscope.model.persisted import IdentityChange, PersistedState
from etcdscope.model.records import replace
from etcdscope.model.values.deletion import KEYS_LOST, LAST_REVISION
from etcdscope.ui.web.fleet_incidents import _row

CLOSURE = Closure(
    cluster="c",
    cause="keys-deleted",
    subject=CLUSTER,
    severity=Severity.CRITICAL,
    at=NOW - 10,
    revision=950,
    keys=1000,
)


def deletion(revision=900, keys=1000):
    evidence = (Evidence(LAST_REVISION, str(revision)), Evidence(KEYS_LOST, keys))
    return Finding(CLUSTER, Severity.CRITICAL, "gone", evidence, detector="keys-deleted")


@pytest.mark.parametrize(
    ("finding", "closure", "changes", "is_reported"),
    [
        pytest.param(deletion(), CLOSURE, (), False, id="the same"),
        pytest.param(deletion(870, 1030), CLOSURE, (), False, id="as the partner sees it"),
        pytest.param(deletion(950, 500), CLOSURE, (), True, id="the next one"),
        pytest.param(deletion(900, 1500), CLOSURE, (), True, id="it went on"),
        pytest.param(deletion(), replace(CLOSURE, severity=Severity.INFO), (), True, id="a note"),
        pytest.param(
            deletion(), replace(CLOSURE, subject=Subject("namespace", "a")), (), True, id="another"
        ),
        pytest.param(
            deletion(),
            CLOSURE,
            (IdentityChange("revision", NOW - 5, "", 990, 200),),
            True,
            id="revisions repeat after a restore",
        ),
    ],
)
def test_a_closure_covers_only_its_own_event(finding, closure, changes, is_reported):
    seen = replace(window(), persisted=PersistedState(changes=changes, closures=(closure,)))

    assert bool(without_closed(seen, [finding])) is is_reported


def test_a_present_fault_cannot_be_closed():
    tracked = OpenIncident(incident(cause="member-down"), frozenset())

    with pytest.raises(NotClosable, match=r"present fault.*silence add.*\[accept\]"):
        new_closure(window(), Tracking(), tracked)


def test_a_restore_cannot_be_closed_while_it_has_effects():
    effect = Finding(CLUSTER, Severity.WARNING, "stale", detector="apiserver-unready")
    tracked = OpenIncident(incident(cause="revision-rewound"), frozenset({effect.key}))
    tracking = Tracking({effect.key: Track(effect, NOW, NOW, 1.0)}, at=NOW)

    with pytest.raises(NotClosable, match="still causes apiserver-unready"):
        new_closure(window(), tracking, tracked)


def test_the_command_takes_a_cause_only_if_it_means_one_incident():
    note, first, second = (
        _row("prod", incident(id=name, cause="namespace-deleted", severity=severity))
        for name, severity in zip("nab", (Severity.INFO, *[Severity.CRITICAL] * 2), strict=True)
    )

    assert choose([note, first], "namespace-deleted") == first
    assert choose([note, first, second], "b") == second
    with pytest.raises(SettingsError, match="a in prod, b in prod"):
        choose([note, first, second], "namespace-deleted")
    with pytest.raises(SettingsError, match="No open incident"):
        choose([first], "keys-deleted")


@pytest.mark.replay
def test_receivers_and_a_replay_get_the_end_and_the_next_deletion():
    run = run_scenario(named("keys-deleted-and-closed"), review=True)

    for received in (run.notifications, run.chat):
        first, end, second = (message for _, message in received)
        assert [*map(wording.state, (first, end, second))] == [
            *("critical", "Closed as intended", "critical")
        ]
        assert end.about.note == "Closed as intended by ana: planned. Nothing was undone."
        assert "silence close keys-deleted" in first.about.runbook[-1].say
    ((process, replayed),) = run.replayed
    assert replayed == process.events
