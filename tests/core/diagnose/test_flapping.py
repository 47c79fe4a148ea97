"""A fault that comes and goes stays one incident."""

import pytest
from tests.core.diagnose.detectors import T

from etcdscope.core.diagnose.lifecycle.flapping import (
    FLAP_SECONDS,
    MAX_HOLD_SECONDS,
    initial_hold_seconds,
    recent,
)
from etcdscope.core.diagnose.lifecycle.wording import as_flapping
from etcdscope.model.episode import FaultEpisode, SeenSpan
from etcdscope.model.finding import Finding, Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace

M1, M2 = Subject.member("a1"), Subject.member("a2")
WARNING, CRITICAL, INFO = Severity.WARNING, Severity.CRITICAL, Severity.INFO
FROZEN = "member-frozen"


def closed(
    ago: float, cause: str = FROZEN, subject: Subject = M1, severity: Severity = WARNING
) -> Incident:
    """Return an incident that opened so many seconds ago, and lasted five."""
    one = Incident("i", "c1", cause, subject, severity, "", 0.9, T - ago, T - ago)
    return replace(one, closed_at=T - ago + 5, names={"a1": "m1"})


@pytest.mark.parametrize(
    ("cause", "before", "hold"),
    [
        pytest.param(FROZEN, [closed(200)], 0, id="a second time, minutes later"),
        pytest.param(FROZEN, [closed(60)], 150, id="a second time, soon"),
        pytest.param(FROZEN, [closed(15)], 60, id="a second time, at once"),
        pytest.param(FROZEN, [closed(15, severity=INFO)], FLAP_SECONDS, id="at once after a note"),
        pytest.param(FROZEN, [closed(120), closed(60)], 120, id="a third time: two periods"),
        pytest.param(FROZEN, [closed(800), closed(400)], MAX_HOLD_SECONDS, id="not for ever"),
        pytest.param(FROZEN, [closed(2000), closed(1000)], 0, id="long ago"),
        pytest.param(FROZEN, [closed(400, subject=M2), closed(200)], 0, id="another member"),
        pytest.param(FROZEN, [closed(400), closed(300, "link-slow"), closed(200)], 0,
                     id="another page in between"),
        pytest.param(FROZEN, [closed(120), closed(90, "leader-changed", severity=INFO), closed(60)],
                     120, id="a note in between"),
        pytest.param(FROZEN, [closed(400, severity=CRITICAL), closed(200, severity=CRITICAL)], 0,
                     id="what was critical pages each time, if minutes apart"),
        pytest.param("member-down", [closed(400, "member-down"), closed(200, "member-down")], 0,
                     id="so does each exit"),
        pytest.param("member-restarting", [closed(60, "member-down")], 150, id="a crash loop"),
    ],
)  # fmt: skip
def test_a_warning_that_keeps_coming_back_is_held_open(
    cause: str, before: list[Incident], hold: float
) -> None:
    found = Finding(M1, WARNING, "", detector=cause)

    assert initial_hold_seconds(found, recent(before, T), T) == hold


@pytest.mark.parametrize(
    ("second_began", "hold"),
    [
        pytest.param(300, 400, id="one after the other"),
        pytest.param(395, 0, id="at the same time"),
    ],
)
def test_incidents_whose_episodes_overlap_count_once(second_began: float, hold: float) -> None:
    before = [
        replace(
            closed(ago, "wal-fsync-slow", subject),
            episode=FaultEpisode(SeenSpan(T - ago, T - ago + 5)),
        )
        for ago, subject in ((400, M1), (second_began, M2))
    ]
    found = Finding(M1, WARNING, "", detector="wal-fsync-slow")

    assert initial_hold_seconds(found, before, T) == hold


def test_an_incident_that_is_held_open_says_why() -> None:
    assert as_flapping(replace(closed(60), hold_seconds=120)).summary == (
        "Recovering: member-frozen on m1 is intermittent; this resolves after 2 min without it"
    )
