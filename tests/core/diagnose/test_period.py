"""The answer to "Was it etcd?", from a record and from samples that are written by hand."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import numpy as np
import pytest
from tests.disruptions import errors, gap, lost, slow, stop

from etcdscope.agent.views.period_lines import NO_LINES
from etcdscope.core.diagnose.period.answer import around, period_answer
from etcdscope.core.diagnose.period.facts import Stored
from etcdscope.core.diagnose.period.lines import LineKey, Measured, SampleLines, increases
from etcdscope.core.diagnose.period.times import Times
from etcdscope.model.disruption import Harm, ServiceRecord, Witness
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace

PERIOD, END = (300, 480), 900
MEMBERS = ("m1", "m2", "m3")
M2, CP2 = Subject.member("a2"), Subject("apiserver", "cp-2")
PUT = "etcdserverpb.KV/Put"
NAN = float("nan")
FULL_SINCE_EARLIER = {"cause": "quota-exhausted", "severity": Severity.CRITICAL, "since": 100.0}


def from_(at, value, before=0.0):
    return lambda t: value if t >= at else before


def only(at, value, usual):
    return lambda t: value if t == at else usual


POLLED = {
    ("linearizable_ok", "", "min"): lambda _: 1.0,
    ("linearizable_seconds", "", "max"): lambda _: 0.004,
    ("raft_term", "", "last"): lambda _: 2.0,
}
SCRAPED = {
    ("has_leader", "", "min"): lambda _: 1.0,
    ("leader_changes", "", "last"): lambda _: 1.0,
    ("leases_expired", "", "last"): lambda _: 0.0,
    ("process_start", "", "last"): lambda _: -5000.0,
    ("grpc_started", PUT, "last"): lambda t: 10.0 * t,
    ("wal_fsync", "", "max"): lambda _: 0.002,
}


def lines(changes=(), *, polled=True, step=5.0, end=END, silent=lambda member, at: False):
    """Return the samples of a healthy cluster. ``changes``: by (members, signal, key, how)."""
    at, values = np.arange(step, end + step, step), {}
    usual = {(" ".join(MEMBERS), *k): v for k, v in (SCRAPED | (POLLED if polled else {})).items()}
    for (members, *key), value in (*usual.items(), *dict(changes).items()):
        for member in members.split():
            every = 5 if tuple(key) in POLLED else 15
            line = [NAN if t % every or silent(member, t) else value(t) for t in at]
            values[LineKey(member, *key)] = np.array(line)
    return SampleLines(at, step, values, leaders=(Measured(400, END, 1, "m2"),))


def ask(*disruptions, samples=None, spans=((0, END),), period=PERIOD, incidents=(), **more):
    stored = Stored(ServiceRecord(spans, disruptions), samples or lines(), incidents)
    return period_answer("prod", period, stored, **{"now": 10.0**6, "zone": UTC} | more)


def failing(at, code="Unavailable", member="m2"):
    """etcd has no such series until the first request fails."""
    return lines({(member, "grpc_errors", f"{PUT}/{code}", "last"): from_(at, 3.0, NAN)})


def election(**more):
    changes = {("m1 m2 m3", "leader_changes", "", "last"): from_(405, 2.0, 1.0)}
    if more.get("polled", True):
        changes["m1 m2 m3", "raft_term", "", "last"] = from_(405, 3.0, 2.0)
    return lines(changes, **more)


def test_it_was_not_etcd_comes_with_its_evidence():
    assert ask().text == (
        "It was not etcd: it did not disturb its clients.\n"
        "Cluster prod, 1970-01-01 00:05:00 to 00:08:00 UTC, measured by etcdscope.\n"
        "- Longest stall: none\n"
        "- Failed requests: none of the 5 850 that etcd counted\n"
        "- Elections: none\n"
        "- Expired leases: none\n"
        "- Slowest read: 4 ms, of etcdscope's own that succeeded\n"
        "- Slowest WAL fsync: at most 2 ms\n"
        "- Observed: m1, m2 and m3, for all 3 min\n"
        "A stall of less than 3 s may be missing. Requests that never reached etcd are not counted."
    )


def test_the_slowest_fsync_names_a_member_only_if_no_other_was_as_slow():
    def answer(members):
        return ask(samples=lines({(members, "wal_fsync", "", "max"): lambda _: 0.016})).text

    assert "- Slowest WAL fsync: at most 16 ms, on m3\n" in answer("m3")
    assert "- Slowest WAL fsync: at most 16 ms\n" in answer("m2 m3")


@pytest.mark.parametrize(
    ("disruption", "level", "says"),
    [
        pytest.param(stop(310, 324), "critical", "14 s of all of etcd", id="an outage"),
        pytest.param(stop(100, 302), "critical", "00:01:40 to 00:05:02", id="it began earlier"),
        pytest.param(stop(310, 320, M2, name="m2"), "warning", "the clients of m2.", id="a member"),
        pytest.param(
            stop(310, 312, M2, name="m2", harm=Harm.STALLED),
            "warning",
            "Requests to m2 hung for 2 s.",
            id="too brief for a message",
        ),
        pytest.param(slow(310, 400, latency=0.4), "warning", "took 400 ms", id="slow writes"),
        pytest.param(errors(310, 400, 0.3), "warning", "30 % of the writes", id="errors"),
        pytest.param(
            slow(200, 295, latency=0.4, ongoing=True),
            "warning",
            "took 400 ms",
            id="it goes on, but its evidence is older",
        ),
    ],
)
def test_a_recorded_disruption_is_a_disturbance(disruption, level, says):
    answer = ask(disruption)

    assert (answer.answer, answer.level) == ("disturbed", level)
    assert says in answer.text


@pytest.mark.parametrize(
    ("samples", "says"),
    [
        pytest.param(failing(405), "Between 00:06:25 and 00:06:45: 3 requests to m2", id="errors"),
        pytest.param(failing(495), "in this period, or just outside it", id="errors at the edge"),
        pytest.param(
            lines({("m2", "linearizable_seconds", "", "max"): only(400, 0.9, 0.004)}),
            "A read through m2 took 900 ms.",
            id="one read",
        ),
        pytest.param(
            lines({("m2", "wal_fsync", "", "max"): only(405, 2.048, 0.002)}),
            "An fsync of m2 took more than 1.0 s.",
            id="one fsync",
        ),
        pytest.param(
            lines({("m2", "process_start", "", "last"): from_(405, 398.0, -5000.0)}, polled=False),
            "m2 started again",
            id="a restart between two scrapes",
        ),
    ],
)
def test_the_samples_show_what_was_too_brief_for_the_record(samples, says):
    answer = ask(samples=samples)

    assert answer.answer == "disturbed"
    assert says in answer.text


@pytest.mark.parametrize(
    ("samples", "says"),
    [
        pytest.param(failing(405, "PermissionDenied"), "3 others rejected", id="a client's error"),
        pytest.param(failing(150), "none of the 5 850", id="earlier errors"),
        pytest.param(
            lines({("m1", "leases_expired", "", "last"): from_(405, 4.0)}),
            "Expired leases: 4, between",
            id="some leases expire",
        ),
        pytest.param(election(), "1, between 00:06:35 and 00:06:45, won by m2", id="a handover"),
        pytest.param(
            lines({("m3", "leader_changes", "", "last"): from_(405, 2.0, 1.0)}),
            "Elections: none",
            id="one member finds its leader again",
        ),
        pytest.param(
            lines({("m1 m2 m3", "linearizable_seconds", "", "max"): lambda _: 0.6}),
            "Slowest read: 600 ms",
            id="a distant agent",
        ),
        pytest.param(lines(polled=False), "a Prometheus every 15 s", id="through a Prometheus"),
    ],
)
def test_what_is_no_disturbance_is_reported_as_such(samples, says):
    answer = ask(samples=samples)

    assert (answer.answer, answer.level) == ("undisturbed", "ok")
    assert says in answer.text


INCIDENT = Incident("i", "c", "member-frozen", M2, Severity.WARNING, "", 0.9, 400.0, 401.0)


@pytest.mark.parametrize(
    ("answer", "says"),
    [
        pytest.param(lambda: ask(gap(200, 500)), "not observed at this time", id="a gap"),
        pytest.param(lambda: ask(gap(400, 403)), "only 2 min 57 s of 3 min", id="a short gap"),
        pytest.param(
            lambda: ask(spans=((420, END),), samples=lines(silent=lambda _, at: at <= 420)),
            "only 60 s of 3 min",
            id="before the first start",
        ),
        pytest.param(
            lambda: ask(stop(400, 430, M2, name="m2", harm=Harm.UNOBSERVED)),
            "did not observe m2 for 30 s",
            id="one member",
        ),
        pytest.param(lambda: ask(samples=NO_LINES), "no measurements", id="no history"),
        pytest.param(
            lambda: ask(samples=lines({("m3", "grpc_started", PUT, "last"): lambda _: NAN})),
            "requests to m3 were not all counted",
            id="no metrics",
        ),
        pytest.param(
            lambda: ask(samples=election(polled=False)),
            "held an election, whose effect was not measured",
            id="an election between two scrapes",
        ),
        pytest.param(lambda: ask(now=200.0), "not been observed yet", id="the future"),
        pytest.param(
            lambda: ask(spans=((0, 352),), now=365.0, period=around(360), about=360),
            "not been observed yet",
            id="the last seconds",
        ),
        pytest.param(
            lambda: ask(spans=((0, 363),), now=363.0, period=around(360), about=360),
            "not been observed yet",
            id="an outage that began then would not be recorded yet",
        ),
        pytest.param(
            lambda: ask(spans=(), incidents=[replace(INCIDENT, **FULL_SINCE_EARLIER)]),
            "quota-exhausted began at 00:01:40",
            id="no record, but an earlier incident that stops writes",
        ),
        pytest.param(
            lambda: ask(spans=(), samples=lines(silent=lambda m, at: (m, at) == ("m2", 400))),
            "did not observe m2 for 5 s",
            id="no record, and a sample is missing",
        ),
        pytest.param(
            lambda: ask(spans=(), incidents=[INCIDENT]),
            "member-frozen began at 00:06:40",
            id="no record, but an incident",
        ),
    ],
)
def test_what_was_not_observed_is_never_called_fine(answer, says):
    found = answer()

    assert (found.answer, found.level) == ("not observed", "unknown")
    assert says in found.text


def test_the_answer_of_a_running_agent_ends_at_its_latest_observation():
    answer = ask(spans=((0, 400),), now=410.0, period=around(360), about=360)

    assert (answer.answer, answer.until) == ("undisturbed", "1970-01-01T00:06:40.000Z")
    assert "The time after 00:06:40 has not been observed yet." in answer.limits


def test_a_disturbance_does_not_hide_a_gap():
    assert "60 s of this period were not observed." in ask(stop(310, 324), gap(400, 460)).remarks


def test_without_a_record_the_samples_answer_and_no_stall_is_timed():
    failed_read = lines({("m2", "linearizable_ok", "", "min"): only(400, 0.0, 1.0)})
    quiet, disturbed = ask(spans=()), ask(spans=(), samples=failed_read)

    assert (quiet.answer, quiet.longest_stall_seconds) == ("undisturbed", None)
    assert "no service record" in quiet.text
    assert disturbed.answer == "disturbed"


def test_errors_at_the_edge_belong_to_the_disruption_beyond_it():
    answer = ask(stop(484, 492), samples=failing(495))

    assert (answer.answer, answer.failed_requests) == ("undisturbed", 0)
    assert "After this period, etcd disturbed clients from 00:08:04 to 00:08:12." in answer.remarks


def test_a_slow_api_server_is_named_where_etcd_was_not_slow():
    own_time = lines({("cp-2", "apiserver_seconds", "POST", "mean"): only(405, 3.0, 0.01)})
    waits = slow(310, 400, CP2, latency=1.5, witness=Witness.COUNTERS)

    for answer in (ask(waits), ask(samples=own_time)):
        assert answer.answer == "undisturbed"
        assert answer.headline == "etcd did not disturb its clients, but API server cp-2 was slow."


def test_a_controller_that_an_earlier_outage_ended_is_still_put_down_to_etcd():
    answer = ask(stop(240, 260), lost(238, 330))

    assert (answer.answer, answer.restarted_controllers) == ("disturbed", ("kube-scheduler",))
    assert "shortly before" in answer.headline


def test_a_controller_without_a_successor_is_not_called_fine():
    answer = ask(stop(400, 420), lost(398, END, harm=Harm.STALLED, ongoing=True))

    assert "The scheduler has not renewed its Lease since 00:06:38" in answer.text
    assert "Controllers: not known yet" in answer.text


@pytest.mark.parametrize(
    ("failed_by", "period", "word"),
    [
        pytest.param(10_800, (7300, 7480), "not observed", id="at some time of that hour"),
        pytest.param(10_800, (7200, 10_800), "disturbed", id="in the whole hour"),
        pytest.param(14_400, (7300, 7480), "undisturbed", id="in the next hour"),
    ],
)
def test_an_hourly_summary_does_not_say_in_which_minute_requests_failed(failed_by, period, word):
    changes = {("m2", "grpc_errors", f"{PUT}/Unavailable", "last"): from_(failed_by, 3.0)}
    samples = lines(changes, step=3600.0, end=18_000)

    answer = ask(samples=samples, spans=((0, 18_000),), period=period)

    assert answer.answer == word
    assert "hourly summaries, and cover 02:00:00 to 03:00:00" in answer.text


def test_a_counter_that_was_reset_keeps_what_it_had_counted():
    last, highest = np.array([5.0, NAN, 7.0, 2.0, 3.0]), np.array([5.0, NAN, 7.0, 7.0, 9.0])

    assert increases(last)[2:].tolist() == [2.0, 2.0, 1.0]
    assert increases(last, highest)[2:].tolist() == [2.0, 2.0, 10.0]


def test_times_stay_unambiguous_when_summer_time_ends():
    change = datetime(2026, 10, 25, 1, tzinfo=UTC).timestamp()
    times = Times((change - 1800, change + 1800), ZoneInfo("Europe/Berlin"))

    assert times.period() == "2026-10-25 02:30:00 CEST (UTC+02:00) to 02:30:00 CET (UTC+01:00)"
    assert times.span((change - 5, change + 5)) == "02:59:55 UTC+02:00 to 02:00:05 UTC+01:00"
    assert Times((change, change + 60), ZoneInfo("Asia/Kathmandu")).period().endswith("UTC+05:45")
    assert Times((change, change + 60), UTC).at(change - 7200) == "2026-10-24 23:00:00"


def in_an_outage(period, dead=("m2", "m3")):
    """Members are dead from 301 to 398 s, and then m2 is elected."""
    changes = {
        ("m1 m2 m3", "raft_term", "", "last"): from_(405, 3.0, 2.0),
        ("m1 m2 m3", "linearizable_ok", "", "min"): lambda t: float(not 305 < t <= 400),
        ("m1 m2 m3", "linearizable_seconds", "", "max"): lambda t: NAN if 305 < t <= 400 else 0.004,
    }
    samples = lines(changes, silent=lambda member, at: member in dead and 305 < at <= 400)
    of_members = (stop(301, 398, Subject.member(name), name=name) for name in MEMBERS)
    answer = ask(stop(301, 398), *of_members, samples=samples, period=period)
    return answer.text


def test_the_election_that_ends_an_outage_is_not_counted_in_its_middle():
    assert "Elections: none" in in_an_outage((330, 340))
    assert "Elections: 1, between 00:06:33 and 00:06:45, won by m2" in in_an_outage((330, 420))


def test_the_samples_from_just_before_an_outage_are_not_told_as_its_own():
    text = in_an_outage((303, 373))

    assert "Slowest read" not in text
    assert (
        "Observed: etcd, for all 70 s; m2 did not answer from 00:05:05 to 00:06:13;"
        " m3 did not answer from 00:05:05 to 00:06:13\n"
    ) in text
    assert "Observed: etcd, for all 70 s\n" in in_an_outage((303, 373), dead=MEMBERS)


def test_writes_that_a_client_gave_up_count_alike_under_either_code():
    before_3_7, since_3_7 = (ask(samples=failing(405, code)) for code in ("Unknown", "Canceled"))

    assert since_3_7.answer == before_3_7.answer
    assert since_3_7.text == before_3_7.text.replace("Unknown", "Canceled")
