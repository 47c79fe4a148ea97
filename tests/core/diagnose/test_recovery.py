"""One problem is one incident: its symptoms, its recovery, and its other shapes."""

import pytest
from tests.core.diagnose.detectors import CATALOG, CONTEXT, Following, T, detector, finding, lines

from etcdscope.core.diagnose.lifecycle.flapping import FLAP_SECONDS, is_recurrence
from etcdscope.core.diagnose.lifecycle.follow import follow
from etcdscope.core.diagnose.lifecycle.joining import RULES, seconds_since_cause
from etcdscope.core.diagnose.lifecycle.rules import (
    RECONNECT_SECONDS,
    RECOVERY_SECONDS,
    Case,
    RuleInputs,
    decide,
)
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.lifecycle.wording import as_worsened
from etcdscope.core.diagnose.tracks import Group, Track
from etcdscope.model.decision import Action
from etcdscope.model.finding import CLUSTER, Finding, Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace

WARNING, CRITICAL, INFO = Severity.WARNING, Severity.CRITICAL, Severity.INFO


def incident(cause: str, subject: Subject, severity: Severity = WARNING) -> Incident:
    return Incident("i", "c1", cause, subject, severity, "", 0.9, T, T)


def found(detector: str, subject: Subject, severity: Severity = WARNING) -> Finding:
    return Finding(subject, severity, "", detector=detector)


M1, M2, M3 = map(Subject.member, ("a1", "a2", "a3"))
TO_M3, OTHERS = Subject.link("a1", "a3"), Subject.link("a1", "a2")
CUT, FROZEN, LOSSY = (
    incident("member-isolated", M3),
    incident("member-frozen", M1),
    incident("link-lossy", TO_M3),
)
LOST = incident("quorum-lost", CLUSTER, CRITICAL)
ALL_THAW = {("member-frozen", member): "…" for member in (M1, M2, M3)}
SEPARATE, JOIN, CHANGE = Action.SEPARATE, Action.JOIN, Action.CHANGE


def case(one: Incident, new: Finding, after: float, *others: Track) -> Case:
    """Return a finding that is seen so many seconds after the cause of an incident."""
    cause, root = seen(found(one.cause, one.subject), 0), seen(new, after)
    tracks = {track.finding.key: track for track in (cause, root, *others)}
    inputs = RuleInputs(T + after, tracks, CATALOG, CONTEXT, {}, ())
    return Case(Group(root, {new.key: root}), OpenIncident(one, frozenset()), inputs)


@pytest.mark.parametrize(
    ("one", "new", "over_for", "what"),
    [
        pytest.param(CUT, found("link-one-way", TO_M3), 3, JOIN, id="TCP still waits"),
        pytest.param(CUT, found("link-saturated", TO_M3), 9, JOIN, id="its log catches up"),
        pytest.param(CUT, found("link-lossy", TO_M3), 40, CHANGE, id="it does not recover"),
        pytest.param(CUT, found("link-lossy", OTHERS), 9, SEPARATE, id="a link between others"),
        pytest.param(CUT, found("member-isolated", M2), 0, JOIN, id="a partition cuts off two"),
        pytest.param(CUT, found("disk-full", M3), 9, SEPARATE, id="a fault of another kind"),
        pytest.param(CUT, found("leader-missing", CLUSTER, CRITICAL), 9, CHANGE, id="worse"),
        pytest.param(FROZEN, found("member-frozen", M2), 8, CHANGE, id="the next leader freezes"),
        pytest.param(FROZEN, found("member-frozen", M2), 0, SEPARATE, id="two at once"),
        pytest.param(FROZEN, found("wal-fsync-slow", M1), 5, JOIN, id="an fsync that waited"),
        pytest.param(FROZEN, found("wal-fsync-slow", M1), 0, SEPARATE, id="a disk beside it"),
        pytest.param(
            LOSSY, found("link-one-way", Subject.link("a2", "a3")), 0, JOIN, id="a new leader"
        ),
        pytest.param(LOST, found("member-down", M2), 7, JOIN, id="voters return one by one"),
        pytest.param(LOST, found("member-down", M2), 40, CHANGE, id="one does not return"),
        pytest.param(
            incident("list-storm", M1, INFO),
            found("list-storm", M3),
            0,
            CHANGE,
            id="the same clients slow another member down",
        ),
        pytest.param(LOSSY, found("read-index-slow", M3), 0, JOIN, id="reads wait"),
        pytest.param(LOSSY, found("read-index-slow", M3), 300, JOIN, id="reads still wait"),
        pytest.param(LOSSY, found("cpu-starved", M3), 0, SEPARATE, id="a second fault"),
        pytest.param(
            incident("pre-vote-off", CLUSTER, INFO),
            found("member-isolated", M3),
            0,
            SEPARATE,
            id="a note hides no problem",
        ),
        pytest.param(
            incident("pre-vote-off", CLUSTER, INFO),
            found("errors-rising", CLUSTER, INFO),
            0,
            SEPARATE,
            id="nor another note",
        ),
        pytest.param(
            incident("certificate-expiring", CLUSTER),
            found("link-lossy", TO_M3),
            5,
            SEPARATE,
            id="a cause that disturbs nothing",
        ),
    ],
)
def test_a_finding_belongs_to_an_open_incident_if_it_follows_from_it(
    one: Incident, new: Finding, over_for: float, what: Action
) -> None:
    assert decide(RULES, case(one, new, over_for)).action is what


def test_planned_work_takes_up_its_recovery_only() -> None:
    """After a restart a log catches up; a link that goes on losing packets is a page."""
    stopped, lossy = incident("member-stopped", M3, INFO), found("link-lossy", TO_M3)

    assert decide(RULES, case(stopped, lossy, 5)).action is JOIN
    assert decide(RULES, case(stopped, lossy, RECOVERY_SECONDS + 1)).action is SEPARATE


def test_incident_is_recovering_until_its_member_is_well() -> None:
    following = Following()
    following.see(finding("member-down", "a2"), seconds=5)
    late = {("member-down", M2): "m2 has no leader yet"}

    for second in range(5, 20):
        following.tracking, events = follow(
            following.tracking, (), T + second, CATALOG, CONTEXT, (), late
        )
        assert events == []
    assert following.tracking.open[0].shown.summary == "Recovering: m2 has no leader yet"

    _, events = follow(following.tracking, (), T + 20, CATALOG, CONTEXT)
    assert lines(events) == ["closed member-down m2 warning"]


def test_leader_that_freezes_again_and_again_is_one_incident() -> None:
    """SIGSTOP for 2.5 s every ten: each time another member leads. At last one stays frozen."""
    following = Following()
    catalog = {**CATALOG, "leader-flapping": detector("leader-flapping")}
    told = []
    for second in range(85):
        member = ("a1", "a2", "a3")[min(second, 70) // 10 % 3]
        frozen = second % 10 in (1, 2) or second > 70
        seen = (finding("member-frozen", member),) if frozen else ()
        late = {} if frozen else ALL_THAW
        following.tracking, events = follow(
            following.tracking, seen, T + second, catalog, CONTEXT, (), late
        )
        told += lines(events)

    assert told == [
        "opened member-frozen m1 warning",
        *(f"changed member-frozen {name} warning" for name in ("m2", "m3", "m2")),
    ]


def test_problem_that_went_round_stays_open_when_it_skips_a_turn() -> None:
    following = Following()
    frozen = {1: "a1", 11: "a2", 21: "a3", 40: "a1"}
    told = []
    for second in range(70):
        seen = (finding("member-frozen", frozen[second]),) if second in frozen else ()
        well = all(not 0 <= second - at < 11 for at in frozen)
        late = {} if well else ALL_THAW
        following.tracking, events = follow(
            following.tracking, seen, T + second, CATALOG, CONTEXT, (), late
        )
        told += [line.split()[0] for line in lines(events)]

    assert told == ["opened", "changed", "changed", "closed"]


def test_two_findings_that_are_over_do_not_take_turns_as_the_cause() -> None:
    catalog = {"link-slow": detector("link-slow", closes_after=10.0)}
    tracking, told = Tracking(), []
    for second in range(15):
        seen = (found("link-slow", TO_M3), found("link-slow", OTHERS)) if second < 2 else ()
        tracking, events = follow(tracking, seen, T + second, catalog, CONTEXT)
        told += lines(events)

    assert [line.split()[0] for line in told] == ["opened", "closed"]


def test_a_deeper_cause_continues_an_incident_that_recovers() -> None:
    following = Following()
    following.recovering = {("member-down", M2): "m2 has no leader yet"}
    following.see(finding("member-down", "a2"))
    following.see(seconds=3)

    assert following.see(finding("member-restarting", "a2")) == [
        "changed member-restarting m2 warning"
    ]


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        pytest.param(19, [], id="at about the same time"),
        pytest.param(21, ["changed memory-exhausted m1 warning"], id="later"),
    ],
)
def test_a_member_that_joins_a_shared_incident_late_is_reported_once(
    after: float, expected: list[str]
) -> None:
    first, second = finding("memory-exhausted", "a1"), finding("memory-exhausted", "a2")
    following = Following()
    assert following.see(first, seconds=after) == ["opened memory-exhausted m1 warning"]

    assert following.see(first, second, seconds=30) == expected


@pytest.mark.parametrize(
    ("ended", "new", "expected"),
    [
        pytest.param(("member-down", M1), found("member-down", M1), True, id="the same"),
        pytest.param(("member-down", M1), found("member-down", M2), False, id="another member"),
        pytest.param(("disk-hung", M1), found("wal-fsync-slow", M2), True, id="shared storage"),
        pytest.param(("storage-stalled-together", CLUSTER), found("disk-hung", M3), True,
                     id="first all disks, then one"),
        pytest.param(("member-down", M1), found("disk-hung", M1), False, id="no disk before"),
        pytest.param(("disk-hung", M1), found("member-down", M1), False, id="no disk now"),
    ],
)  # fmt: skip
def test_a_problem_returns_as_itself_or_on_any_disk(
    ended: tuple[str, Subject], new: Finding, expected: bool
) -> None:
    assert is_recurrence(new, incident(*ended)) is expected


def test_storage_that_stalls_for_one_member_after_another_is_held_open() -> None:
    following = Following()
    following.see(finding("wal-fsync-slow", "a1"))
    assert following.see(seconds=6) == []
    assert following.see(finding("wal-fsync-slow", "a2")) == ["changed wal-fsync-slow m2 warning"]

    assert following.see(seconds=FLAP_SECONDS - 1) == []
    assert following.see(seconds=10) == ["closed wal-fsync-slow m2 warning"]


def seen(one: Finding, last: float) -> Track:
    return Track(one, T, T + last, hold_seconds=5.0)


@pytest.mark.parametrize(
    ("shape", "new", "last"),
    [
        pytest.param(TO_M3, "read-index-slow", 50, id="the same link in another shape"),
        pytest.param(Subject.link("a2", "a4"), "read-index-slow", 0, id="another link"),
        pytest.param(TO_M3, "link-one-way", 0, id="a shape that lasts renames the incident"),
    ],
)
def test_symptoms_belong_to_a_bad_link_in_any_shape(shape: Subject, new: str, last: int) -> None:
    cut = seen(found("link-one-way", shape), 50)

    assert seconds_since_cause(case(LOSSY, found(new, M3), 60, cut)) == 60 - last


@pytest.mark.parametrize(("last", "said"), [(10, "No leader. Before: cut off"), (20, "cut off")])
def test_escalation_after_the_cause_says_what_is_wrong_now(last: int, said: str) -> None:
    cause = seen(found("member-isolated", M3), last)
    effect = seen(replace(found("leader-missing", CLUSTER, CRITICAL), summary="No leader"), 20)
    group = Group(cause, {one.finding.key: one for one in (cause, effect)})

    assert as_worsened(replace(CUT, severity=CRITICAL, summary="cut off"), group).summary == said


def test_lack_of_cpu_that_returns_on_another_member_is_the_same_problem() -> None:
    assert is_recurrence(found("cpu-starved", M2), incident("cpu-starved", M1))
    assert not is_recurrence(found("member-down", M2), incident("member-down", M1))


def after_an_outage(cause: str = "quorum-lost") -> Following:
    following = Following()
    following.recovering = {(cause, CLUSTER): "m1 has no leader yet"}
    following.see(finding(cause, severity=CRITICAL), seconds=10)
    following.see(seconds=5)
    following.recovering = {}
    return following


@pytest.mark.parametrize("surge", ["cpu-starved", "backend-commit-slow", "list-storm"])
def test_the_surge_after_an_outage_pages_nobody(surge: str) -> None:
    following = after_an_outage()

    for member in ("a1", "a2", "a3"):
        assert following.see(finding(surge, member), seconds=5) + following.see(seconds=10) == []
        assert following.tracking.open[0].shown.summary == f"Recovering: {surge} is so"
    assert following.see(seconds=FLAP_SECONDS) == ["closed quorum-lost cluster critical"]


def test_a_member_that_shows_only_when_the_apiservers_are_back_belongs_to_their_outage() -> None:
    following = after_an_outage("apiserver-unready")
    following.recovering = {("apiserver-unready", CLUSTER): "m1 has no leader yet"}
    following.see(seconds=40)
    following.see(finding("member-down", "a2"), seconds=3)

    assert [one.cause for one in following.incidents] == ["apiserver-unready"]


def test_what_outlasts_the_surge_pages_itself() -> None:
    following = after_an_outage()

    assert following.see(finding("cpu-starved", "a2"), seconds=RECOVERY_SECONDS) == []
    assert "opened cpu-starved m2 warning" in following.see(finding("cpu-starved", "a2"), seconds=1)


def test_another_fault_after_an_outage_pages_at_once() -> None:
    assert "opened disk-full m2 warning" in after_an_outage().see(finding("disk-full", "a2"))


def test_an_outage_of_all_apiservers_is_not_hidden_by_a_warning_that_is_over() -> None:
    following = Following()
    following.see(finding("member-frozen", "a2"), seconds=2)
    following.see(seconds=0.5)

    told = following.see(
        finding("apiserver-unready", severity=CRITICAL), seconds=RECONNECT_SECONDS + 1
    )

    assert told == ["changed member-frozen m2 critical"]


def test_a_closed_incident_has_the_summary_of_its_worst_moment() -> None:
    following = Following()
    for summary in ("2 of 3 are gone", "1 of 3 is gone"):
        following.see(finding("quorum-lost", severity=CRITICAL, summary=summary), seconds=10)

    assert following.see(seconds=30) == ["closed quorum-lost cluster critical"]
    assert following.told[-1].incident.summary == "2 of 3 are gone"


def test_a_closed_incident_has_a_summary_of_its_own_cause() -> None:
    following = Following()
    following.see(finding("member-down", "a2"), seconds=5)
    for summary in ("2 of 3 are gone", "1 of 3 is gone"):
        lost = finding("quorum-lost", severity=CRITICAL, summary=summary)
        following.see(finding("member-down", "a2"), lost, seconds=10)
    following.see(finding("member-down", "a2", summary="m2 is starting"), seconds=70)

    assert following.see(seconds=2) == ["closed member-down m2 warning"]
    assert following.told[-1].incident.summary == "m2 is starting"


def test_only_a_brief_fault_waits_for_its_next_episode() -> None:
    brief, long = Following(), Following()
    brief.see(finding("member-frozen", "a2"), seconds=3)
    long.see(finding("member-frozen", "a2"), seconds=30)

    assert long.see(seconds=2) == ["closed member-frozen m2 warning"]
    assert brief.see(seconds=FLAP_SECONDS) == []
    assert brief.see(seconds=2) == ["closed member-frozen m2 warning"]


def test_a_restore_continues_the_outage_before_it_and_hides_no_later_one() -> None:
    lost, rewound = (finding(c, severity=CRITICAL) for c in ("quorum-lost", "revision-rewound"))
    following = Following()
    following.see(lost, seconds=60)

    assert following.see(rewound, seconds=20) == ["changed revision-rewound cluster critical"]
    assert following.see(rewound, lost) == ["opened quorum-lost cluster critical"]
