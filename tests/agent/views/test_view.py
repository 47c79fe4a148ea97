"""What is shown of a cluster: from a state that the real step made, as plain values."""

from typing import Any

import msgspec
import pytest
from tests.core.detect.families.links.test_cuts import cluster as exchanging
from tests.core.detect.families.links.test_cuts import settled
from tests.core.detect.windows import NOW, ago, window
from tests.output.states import (
    AT,
    LEADER_DOWN,
    SLOW_DISK,
    event,
    healthy,
    incident,
    leader_killed,
    with_condition,
)
from tests.output.watching import BEGAN, LEADS, NAMES, readings, status, watched

from etcdscope.agent.store.series import Run
from etcdscope.agent.views import chart_data, charts, roles, story, timeline
from etcdscope.agent.views.members import links, members
from etcdscope.agent.views.shapes import LimitObject, TrafficObject
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.step import State, step
from etcdscope.core.diagnose.verdict import verdict as verdict_of
from etcdscope.model.finding import CLUSTER, Limits, Severity, Subject
from etcdscope.model.incident import EventKind, Incident, Level, Verdict
from etcdscope.model.reading import Observation
from etcdscope.model.records import replace
from etcdscope.model.signal import GRPC_ERRORS, GRPC_STARTED, RAFT_LEAD, TABLE, WATCHERS
from etcdscope.model.source import SourceName
from etcdscope.model.values.bench import BenchRecord
from etcdscope.output.terminal.members import rows as check_rows
from etcdscope.ui.top import member_table as table
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.presenter import SLOTS, ClusterPresenter

WELL, _ = watched(30)


def presenter(state: State = WELL, **more: Any) -> ClusterPresenter:
    return ClusterPresenter(ClusterHandle("prod", lambda: state, **more))


def troubled(*incidents: Incident) -> State:
    followed = tuple(OpenIncident(one, frozenset()) for one in incidents)
    return replace(WELL, tracking=Tracking(open=followed))


# --- a cluster -------------------------------------------------------------------------------


def test_summary_of_a_cluster() -> None:
    row = presenter(name="prod", labels={"site": "north"}).summary()

    assert (row.level, row.margin, row.voters, row.quorum) == ("ok", 1, 3, 2)
    assert row.headline.startswith("Healthy: 3 of 3 members up, leader m2.")
    assert (row.leader, row.term, row.versions) == (LEADS, 14, ("3.5.30",))
    assert [(m.name, m.mark, m.role) for m in row.members] == [
        ("m1", 0, "follower"), ("m2", 1, "leader"), ("m3", 2, "follower"),
    ]  # fmt: skip
    assert (row.db_size, row.quota) == (10_000_000, 2_000_000_000)
    assert row.labels == {"site": "north"}
    assert row.judged_at == BEGAN + 30


def test_all_surfaces_list_members_by_name_with_their_own_marks() -> None:
    verdict = healthy()
    named = enumerate(zip(verdict.members, ("m1", "m3", "m2"), strict=True))
    members = tuple(replace(m, name=name, mark=mark) for mark, (m, name) in named)
    verdict = replace(verdict, members=members)
    api = presenter(replace(WELL, verdict=verdict))

    for shown in (api.summary(), api.live(), api.whole()):
        assert [(m.name, m.mark) for m in shown.members] == [("m1", 0), ("m2", 2), ("m3", 1)]
    in_top = [row.plain.split()[:2] for _, row in table.rows(verdict, 80)]
    in_check = [row.head.plain.split()[:2] for row in check_rows(verdict, (), 80)]
    assert in_top == in_check == [["●", "m1"], ["▲", "m2"], ["■", "m3"]]


def test_latency_is_that_of_the_slowest_member() -> None:
    row = presenter().summary()

    assert len(row.latency) == SLOTS
    assert row.latency[-1] == 0.003
    assert row.latency[:30] == (None,) * 30  # nothing was watched then


def test_leader_since_can_be_older_than_the_window() -> None:
    now = WELL
    shown = ClusterPresenter(ClusterHandle("prod", lambda: now))
    first = shown.summary().leader_since
    now = replace(WELL, window=replace(WELL.window, now=BEGAN + 5_000, series={}))

    assert first == pytest.approx(BEGAN, abs=1)
    assert shown.summary().leader_since == first
    assert not shown.summary().election_observed


def test_only_an_observed_election_gives_the_true_age_of_a_leader() -> None:
    def leads_after(*reported):
        seen = window({LEADS: {RAFT_LEAD: ago(*reported, (9.0, LEADS), (1.0, LEADS))}})
        row = presenter(replace(WELL, window=seen)).summary()
        return NOW - row.leader_since, row.election_observed

    assert leads_after((10.0, "")) == (9.0, True)
    assert leads_after((300.0, "a1")) == (9.0, False)
    assert leads_after() == (9.0, False)


def test_a_failure_of_the_agent_leaves_a_healthy_cluster_healthy() -> None:
    own = replace(SLOW_DISK, id="own", cause="sink-failing", subject=Subject("self", "chat"))
    state = replace(troubled(own), verdict=verdict_of(WELL.window, [own]))

    shown = presenter(state).whole()

    assert (shown.level, shown.headline) == ("ok", WELL.verdict.sentence)
    assert shown.headline_incident is None
    assert [one.id for one in shown.agent_failures] == ["own"]
    assert [one.of_agent for one in shown.incidents] == [True]


def test_views_before_the_first_evaluation() -> None:
    nothing = presenter(State(DETECTORS))

    assert nothing.summary().level == "unknown"
    assert nothing.summary().headline == "No data yet."
    assert nothing.whole().quorum_say == "The number of members is unknown."
    assert nothing.whole().bench is None


def test_headline_of_a_cluster_that_cannot_be_monitored() -> None:
    row = presenter(
        trouble=lambda: "etcdscope cannot monitor this cluster: no such name."
    ).summary()

    assert row.level == "unknown"
    assert row.headline == "etcdscope cannot monitor this cluster: no such name."


def test_planned_work_is_separate_from_incidents() -> None:
    at_work = incident("member-stopped", Subject.member("a1"), Severity.INFO, "m1 was stopped")
    whole = presenter(troubled(at_work, SLOW_DISK)).whole()

    assert [one.cause for one in whole.planned] == ["member-stopped"]
    assert [one.cause for one in whole.incidents] == ["wal-fsync-slow"]
    assert (whole.counts.warning, whole.counts.info) == (1, 1)


def test_all_objects_are_valid_json() -> None:
    shown = presenter(troubled(LEADER_DOWN))
    for shape in (shown.summary(), shown.live(), shown.whole()):
        text = msgspec.json.encode(shape)

        assert b"NaN" not in text
        assert b"Infinity" not in text
        assert msgspec.json.decode(text, type=type(shape)) == shape


# --- members and links -----------------------------------------------------------------------


def test_member_has_numbers_with_their_sources() -> None:
    by_name = {one.name: one for one in members(WELL)}
    leader = by_name["m2"]

    assert (leader.state, leader.role, leader.index, leader.lag) == ("ok", "leader", 400, 0)
    assert leader.writes_per_s == pytest.approx(10.0)
    assert leader.wal_fsync_p99 == pytest.approx(0.00199)
    assert leader.sources["wal_fsync_p99"].source == "etcd_disk_wal_fsync_duration_seconds"
    assert leader.sources["index"].age == 0
    assert not members(WELL, sources=False)[0].sources


@pytest.mark.parametrize(
    ("condition", "state"),
    [
        ("down", "down"),
        ("starting", "down"),
        ("frozen", "frozen"),
        ("isolated", "isolated"),
        ("stopped", "stopped"),
        ("catching up", "ok"),
    ],
)
def test_member_state_follows_from_its_status(condition: str, state: str) -> None:
    changed = replace(WELL, verdict=with_condition(WELL.verdict, "a1", condition))
    by_name = {one.name: one.state for one in members(changed)}

    assert by_name == {"m1": state, "m2": "ok", "m3": "ok"}


def test_links_have_both_directions_and_the_leaders_progress() -> None:
    by_ends = {(one.from_, one.to): one for one in links(WELL)}
    down, up = by_ends[LEADS, "c3"], by_ends["c3", LEADS]

    assert len(by_ends) == 6
    assert (down.state, down.match, down.behind, down.progress) == ("ok", 400, 0, "replicate")
    assert down.rtt == pytest.approx(0.0004)
    assert down.sent_per_s == pytest.approx(1_000)
    assert (up.match, up.behind, up.progress) == (None, None, None)


@pytest.mark.parametrize(
    ("cause", "there", "back"),
    [
        ("link-lossy", "lossy", "lossy"),
        ("link-slow", "slow", "slow"),
        ("link-one-way", "one-way", "ok"),
        ("member-down", "ok", "ok"),
    ],
)
def test_link_state_follows_from_its_incident(cause: str, there: str, back: str) -> None:
    about = incident(cause, Subject.link("a1", LEADS), Severity.WARNING, "so it is")
    by_ends = {(one.from_, one.to): one.state for one in links(troubled(about))}

    assert (by_ends["a1", LEADS], by_ends[LEADS, "a1"]) == (there, back)
    assert by_ends["a1", "c3"] == "ok"


@pytest.mark.parametrize(
    ("faults", "shown"),
    [
        ({}, {}),
        ({"lost": "bc cb"}, {"bc": "cut", "cb": "cut"}),
        ({"lost": "ca"}, {"ca": "one-way"}),
        ({"stalled": "ac"}, {"ac": "lossy", "ca": "lossy", "bc": "unknown"}),
    ],
)
def test_link_state_follows_from_its_status(faults, shown):
    state = replace(WELL, window=settled(exchanging(seconds=19, **faults)))

    assert {one.from_ + one.to: one.state for one in links(state) if one.state != "ok"} == shown


def test_links_of_an_unreachable_member_are_unknown() -> None:
    later = replace(WELL, window=replace(WELL.window, now=BEGAN + 60))

    assert {one.state for one in links(later)} == {"unknown"}


# --- the whole cluster ---------------------------------------------------------------------------


def test_a_load_test_is_shown_only_for_its_cluster_id_and_from_its_time_on():
    shown = presenter(WELL)
    record = BenchRecord(BEGAN, WELL.verdict.cluster, "pass", "Sustains 500 writes a second.")
    shown.watched.bench_records.keep(shown.watched.key, record)

    assert shown.whole().bench == shown.whole(as_of=BEGAN).bench == record
    assert shown.whole(as_of=BEGAN - 1).bench is None
    assert shown.whole(replace(WELL, verdict=replace(WELL.verdict, cluster="f0"))).bench is None


FROZEN = incident("member-frozen", Subject.member("a1"), Severity.WARNING, "m1 is frozen")
NOSPACE = incident("quota-exhausted", CLUSTER, Severity.CRITICAL, "The cluster refuses writes")


def test_a_cluster_that_cannot_be_monitored_has_no_current_figures():
    whole = presenter(trouble=lambda: "no such name").whole()

    assert {sign.state for sign in whole.vital_signs} == {"unknown"}
    assert (whole.margin, whole.traffic) == (None, TrafficObject())


def test_a_summary_names_the_incident_of_its_headline():
    assert presenter(troubled(FROZEN, NOSPACE)).summary().headline_incident.cause == NOSPACE.cause
    assert presenter().summary().headline_incident is None


def test_a_forecast_ends_when_the_quota_is_reached():
    state = State(DETECTORS)
    for second in range(41):
        at = BEGAN + second
        others = [one for one in readings(at, second) if one.source is not SourceName.STATUS]
        sizes = [status(m, at, index=100 + 10 * second, size=1e9 + 1e7 * second) for m in NAMES]
        state, _ = step(state, [*others, *sizes], at)
    shown = ClusterPresenter(ClusterHandle("prod", lambda: state))

    assert shown.whole().forecast.likely == pytest.approx(BEGAN + 100, abs=1)
    state = replace(state, tracking=troubled(NOSPACE).tracking)
    assert (shown.whole().forecast, shown.summary().quota_full) == (None, None)


# --- traffic ---------------------------------------------------------------------------------


def with_clients(failing=(("a1", 2.0),)):
    """Each member gets 20 Range and 10 Put a second and has 7 watchers. On m1, 2 Puts fail."""
    state = State(DETECTORS)
    for second in range(31):
        at, seen = BEGAN + second, []
        for one in readings(BEGAN + second, second):
            counted = [
                Observation(GRPC_STARTED, 20.0 * second + 1, "etcdserverpb.KV/Range"),
                Observation(GRPC_STARTED, 10.0 * second + 1, "etcdserverpb.KV/Put"),
                Observation(WATCHERS, 7.0),
            ]
            if rate := dict(failing).get(one.member):
                key = "etcdserverpb.KV/Put/NotFound"
                counted.append(Observation(GRPC_ERRORS, rate * second + 1, key))
            scraped = one.source is SourceName.METRICS
            seen.append(
                replace(one, observations=(*one.observations, *counted)) if scraped else one
            )
        state, _ = step(state, seen, at)
    return state


def test_traffic_is_the_total_of_the_members_that_respond():
    state = with_clients()
    whole = presenter(state).traffic()
    frozen = with_condition(state.verdict, "a1", "frozen")
    partial = presenter(replace(state, verdict=frozen)).traffic()

    assert (whole.requests_per_s, whole.errors_per_s, whole.watchers) == (90, 2, 21)
    assert (whole.writes_per_s, whole.read_seconds, whole.members) == (10, 0.003, 3)
    assert (partial.requests_per_s, partial.errors_per_s, partial.members) == (60, 0, 2)


@pytest.mark.parametrize(("refused", "writes"), [(10.0, 0), (9.0, 3)])
def test_refused_writes_are_no_writes_although_raft_commits_them(refused, writes):
    found = presenter(with_clients(dict.fromkeys(NAMES, refused))).traffic()

    assert (found.writes_per_s, found.errors_per_s) == (writes, 3 * refused)


def test_requests_that_began_earlier_and_fail_now_count_as_requests():
    found = presenter(with_clients(dict.fromkeys(NAMES, 50.0))).traffic()

    assert (found.requests_per_s, found.errors_per_s) == (210, 150)


def test_traffic_without_its_metrics_is_unknown_and_not_zero():
    found = presenter().traffic()

    assert (found.requests_per_s, found.errors_per_s, found.watchers) == (None, None, None)


@pytest.mark.parametrize(
    ("name", "expected"),
    [("requests", {"Range": 60, "Put": 30}), ("errors", {"m1": 2, "m2": 0, "m3": 0})],
)
async def test_requests_are_drawn_by_method_and_no_errors_as_zero(name, expected):
    state, span = with_clients(), chart_data.TimeSpan(BEGAN, BEGAN + 30, 5.0)
    (found,) = await chart_data.draw([charts.BY_ID[name]], span, state, None, ())

    assert {one.name: one.values[-1] for one in chart_data.shown(found, state).lines} == expected


# --- charts ----------------------------------------------------------------------------------


def test_charts_are_consistent() -> None:
    ids = [chart.id for chart in charts.CHARTS]
    limits = {d.id: d.limits.values for d in DETECTORS}

    assert len(ids) == len(set(ids))
    for chart in charts.CHARTS:
        assert all(TABLE[signal.name] is signal for signal in chart.signals)
        assert not chart.limit or chart.limit[1] in limits[chart.limit[0]], chart.id
        assert not (chart.each and (chart.less or chart.of)), chart.id


def test_chart_limit_is_the_configured_threshold() -> None:
    chart = charts.BY_ID["wal-fsync-p99"]
    own = replace(WELL, limits={"wal-fsync-slow": Limits({"warning": 0.05})})

    say = "threshold of wal-fsync-slow"
    assert charts.limit(chart, WELL) == LimitObject(value=0.1, say=say)
    assert charts.limit(chart, own) == LimitObject(value=0.05, say=say)
    assert charts.limit(charts.BY_ID["commits"], WELL) is None


def test_the_limit_of_the_database_is_its_quota() -> None:
    found = charts.limit(charts.BY_ID["db-size"], WELL)

    assert found
    assert found.value == 2e9


async def drawn(name: str, step: float = 5.0) -> chart_data.Drawn:
    span = chart_data.TimeSpan(BEGAN, BEGAN + 30, step)
    (found,) = await chart_data.draw([charts.BY_ID[name]], span, WELL, None, ())
    return found


async def test_charts_without_a_history_use_the_window() -> None:
    shown = chart_data.shown(await drawn("db-size"), WELL)

    assert shown.source == "memory"
    assert [(line.name, line.mark) for line in shown.lines] == [("m1", 0), ("m2", 1), ("m3", 2)]
    assert {value for line in shown.lines for value in line.values if value} == {10e6}
    assert len(shown.at) == len(shown.lines[0].values)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        pytest.param("wal-fsync-p99", 0.00199, id="a quantile of a histogram"),
        pytest.param("wal-fsyncs", 20.0, id="a rate of a histogram"),
        pytest.param("apply-lag", 0.0, id="a difference"),
        pytest.param("quota-used", 0.005, id="a share"),
    ],
)
async def test_chart_of_a_histogram(name: str, value: float) -> None:
    shown = chart_data.shown(await drawn(name), WELL)

    assert [line.name for line in shown.lines] == ["m1", "m2", "m3"]
    assert shown.lines[0].values[-2] == pytest.approx(value)


async def test_peers_have_a_line_each_and_their_names() -> None:
    shown = chart_data.shown(await drawn("peer-rtt"), WELL)

    ends = {(line.name, line.key) for line in shown.lines}
    assert ends == {(a, b) for a in NAMES.values() for b in NAMES.values() if a != b}


# --- stories ---------------------------------------------------------------------------------


def test_timeline_of_an_incident() -> None:
    suspected = replace(LEADER_DOWN, cause="member-unreachable", confidence=0.5, effects=())
    over = replace(LEADER_DOWN, closed_at=AT + 40, note="Over after 42 s.")
    reported = [
        event(EventKind.OPENED, AT, incident=suspected),
        event(EventKind.CHANGED, AT + 2, incident=LEADER_DOWN),
        event(EventKind.CLOSED, AT + 40, incident=over),
    ]

    moments = timeline.moments(over, reported, [])

    assert [(one.event, round(one.at - AT, 1)) for one in moments] == [
        ("first-sign", -2.0), ("opened", 0.0), ("changed", 2.0), ("effect", 2.0), ("effect", 2.0),
        ("closed", 40.0),
    ]  # fmt: skip
    assert [one.event for one in moments if not one.restates] == ["opened", "changed", "closed"]
    assert moments[2].say.startswith(LEADER_DOWN.summary.partition(". ")[0])
    assert moments[2].evidence[0].signal == "port_state"
    assert moments[-1].say == "Over after 42 s."


def test_a_timeline_shows_each_change_once():
    reported = [
        event(EventKind.OPENED, AT, incident=replace(LEADER_DOWN, effects=("leader-missing",))),
        event(EventKind.CHANGED, AT + 2, incident=replace(LEADER_DOWN, effects=())),
        event(
            EventKind.CHANGED, AT + 4, incident=replace(LEADER_DOWN, effects=("leader-missing",))
        ),
    ]
    restated = Verdict(Level.WARNING, f"{LEADER_DOWN.summary}.")
    verdicts = [
        event(EventKind.VERDICT, AT, verdict=restated),
        event(EventKind.VERDICT, AT + 1, verdict=restated),
        event(EventKind.VERDICT, AT + 9, verdict=Verdict(Level.OK, "Healthy.")),
    ]

    moments = timeline.moments(LEADER_DOWN, reported, verdicts)

    assert [one.event for one in moments] == ["first-sign", "opened", "effect", *["verdict"] * 2]
    assert [one.event for one in moments if not one.restates] == ["opened"]


def test_timeline_without_stored_events() -> None:
    assert [one.event for one in timeline.moments(LEADER_DOWN, [], [])] == ["first-sign", "opened"]


def test_similar_incidents_have_the_same_cause() -> None:
    before = replace(LEADER_DOWN, id="before", opened_at=AT - 900)
    long_before = replace(LEADER_DOWN, id="long before", opened_at=AT - 9_000)
    later = replace(LEADER_DOWN, id="later", opened_at=AT + 900)

    found = story.similar(LEADER_DOWN, [long_before, before, LEADER_DOWN, later, SLOW_DISK])

    assert [one.id for one in found] == ["before", "long before"]


async def test_incidents_without_a_history_are_kept_in_memory() -> None:
    now = WELL
    count_history = ClusterHandle("prod", lambda: now).new_incident_history()
    over = replace(LEADER_DOWN, closed_at=AT + 40)
    count_history.publish([event(EventKind.OPENED, AT, incident=LEADER_DOWN)])
    count_history.publish([event(EventKind.CLOSED, AT + 40, incident=over)])
    now = troubled(SLOW_DISK)

    assert await count_history.incidents(AT - 100, AT + 100) == [over, SLOW_DISK]
    assert await count_history.incidents(AT + 50, AT + 100) == [SLOW_DISK]
    assert await count_history.incident(LEADER_DOWN.id) == over
    assert await count_history.incident("nowhere") is None
    assert [e.kind for e in await count_history.events_of(over)] == ["opened", "closed"]


# --- lanes -----------------------------------------------------------------------------------


async def test_lanes_have_every_member_and_marks_of_each_kind() -> None:
    happened = [
        incident("leader-changed", CLUSTER, Severity.INFO, "m2 leads"),
        incident("member-stopped", Subject.member("a1"), Severity.INFO, "m1 was stopped"),
        replace(SLOW_DISK, closed_at=AT),
    ]

    verdicts = [
        event(EventKind.VERDICT, AT + i, verdict=said)
        for i, said in enumerate([healthy(), leader_killed(), leader_killed(), healthy()])
    ]

    found = await roles.lanes(WELL, None, (), happened, verdicts, (BEGAN, BEGAN + 30))

    assert [(one.name, [run.role for run in one.runs]) for one in found.lanes] == [
        ("m1", ["follower"]), ("m2", ["leader"]), ("m3", ["follower"]),
    ]  # fmt: skip
    assert [(mark.kind, mark.end) for mark in found.marks] == [
        ("incident", AT), ("planned", None), ("election", AT + 1), ("election", AT + 3),
    ]  # fmt: skip
    assert [mark.say for mark in found.marks[2:]] == [
        "m1 was elected leader in term 15", "m2 was elected leader in term 14",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("until", "shown_until"),
    [
        pytest.param(15, 10, id="killed within the slot of the election"),
        pytest.param(25, 25, id="cut off, and still claims to lead"),
    ],
)
async def test_two_leaders_are_shown_only_if_there_were_two(until, shown_until):
    class Stored:
        async def runs(self, _cluster, member, _signal, **_):
            led = {"a1": (0, until), "b2": (10, 30)}.get(member)
            return [Run(BEGAN + led[0], BEGAN + led[1], "leader")] if led else []

    found = await roles.lanes(WELL, Stored(), ("c",), [], [], (BEGAN, BEGAN + 30))

    assert [run.end - BEGAN for lane in found.lanes for run in lane.runs] == [shown_until, 30]
