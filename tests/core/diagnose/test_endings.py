"""The end of an incident about lost data does not claim that the data is back."""

import pytest
from tests.agent.sinks.fakes import incident
from tests.core.detect.windows import NOW, window

from etcdscope.core.diagnose.endings import with_endings
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.model.finding import CLUSTER, Severity, Subject
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.persisted import IdentityChange, PersistedState
from etcdscope.model.records import replace
from etcdscope.model.signal import KEY_DELETION
from etcdscope.model.values.deletion import DELETIONS_ENDPOINT, KeyDeletion

KEYS_RECOVERED = window({DELETIONS_ENDPOINT: {KEY_DELETION: KeyDeletion()}})
RESTORED = replace(
    window(), persisted=PersistedState(changes=(IdentityChange("jump", NOW, "", 9.0, 1e9),))
)


def end_of(cause, subject, seen, severity=Severity.CRITICAL):
    start = replace(incident(cause=cause, severity=severity), subject=subject, since=0.0)
    before = Tracking(open=(OpenIncident.restored(start, NOW),))
    closed = Event(EventKind.CLOSED, NOW, "c", replace(start, closed_at=NOW))
    _, (event,) = with_endings(before, Tracking(), [closed], seen, {}, {})
    return event.incident


@pytest.mark.parametrize(
    ("cause", "seen", "words"),
    [
        ("keys-deleted", window(), "The keys may still be missing."),
        ("keys-deleted", KEYS_RECOVERED, "recovered, but the deleted ones may still be missing."),
        ("namespace-deleted", window(), "Its objects may still be missing."),
        ("data-dir-empty", window(), "The data may still be missing."),
        ("revision-rewound", window(), "The writes may still be missing."),
    ],
)
def test_a_loss_is_closed_and_not_resolved(cause, seen, words):
    end = end_of(cause, CLUSTER, seen)

    assert end.ended_by == "timeout"
    assert end.note.endswith(words)


@pytest.mark.parametrize("severity", [Severity.INFO, Severity.WARNING])
@pytest.mark.parametrize("cause", ["namespace-deleted", "crd-deleted"])
def test_a_deleted_scope_is_not_resolved_even_as_a_note(cause, severity):
    assert end_of(cause, CLUSTER, window(), severity).ended_by == "timeout"


@pytest.mark.parametrize(
    ("subject", "seen"), [(CLUSTER, RESTORED), (Subject.member("m1"), window())]
)
def test_a_restore_or_the_other_members_repair_a_wipe(subject, seen):
    assert end_of("data-dir-empty", subject, seen).ended_by == ""
