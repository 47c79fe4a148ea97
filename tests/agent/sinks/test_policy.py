"""What people receive. Findings pass through the real lifecycle and router, second by second."""

import pytest
from tests.agent.sinks.fakes import AT, FakeClock, FakeSink, changed
from tests.agent.sinks.test_routing import silence

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.matchers import parse_matchers
from etcdscope.agent.sinks.notification import closing_event
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.agent.sinks.wording import brief_details
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.accepting import mark_accepted
from etcdscope.core.diagnose.description import Context
from etcdscope.core.diagnose.lifecycle.follow import follow
from etcdscope.core.diagnose.lifecycle.state import Tracking
from etcdscope.core.diagnose.policy.kinds import MEASURED, MEMBER_LOST, URGENT
from etcdscope.model.acceptance import Acceptance, AcceptedCauses
from etcdscope.model.episode import DEFAULT_WAITS, NO_WAITS, Waits
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Severity, Subject
from etcdscope.model.incident import warnings_and_critical
from etcdscope.model.records import replace
from etcdscope.tools.report.short_episodes import ShortFaults, short_faults

CATALOG = {detector.id: detector for detector in DETECTORS}
CONTEXT = Context("c1", {name: name for name in ("m1", "m2", "m3")})


def found(cause, member="", severity=Severity.WARNING):
    subject = Subject.member(member) if member else CLUSTER
    return Finding(subject, severity, f"{cause} {member}".strip(), detector=cause)


DOWN, FROZEN = found("member-down", "m1"), found("member-frozen", "m2")
NO_QUORUM = found("quorum-lost", severity=Severity.CRITICAL)
HUNG = found("disk-hung", "m2", Severity.CRITICAL)
NOSPACE = found("quota-exhausted", "m1", Severity.CRITICAL)
SLOW = found("wal-fsync-slow", "m3")


class Monitor:
    """One cluster and one receiver, by default a chat."""

    def __init__(self, *acceptances, **options):
        self.accepted = AcceptedCauses(acceptances)
        options = {"pages": True, "summarizes": True, "notify_after": DEFAULT_WAITS} | options
        self.receiver = ReceiverQueue(FakeSink("chat"), **options)
        self.clock, self.tracking, self.events = FakeClock(), Tracking(), []
        self.outbox = Outbox([self.receiver], self.clock)
        self.outbox.describe(ClusterLabels("prod", alone=True))

    def sees(self, seconds, *findings):
        for _ in range(seconds):
            now = self.clock.now()
            self.tracking, events = follow(self.tracking, findings, now, CATALOG, CONTEXT)
            self.tracking, events = mark_accepted(self.tracking, events, self.accepted, None)
            self.events += events
            self.outbox.put(events)
            self.outbox.refresh(warnings_and_critical(one.shown for one in self.tracking.open))
            self.outbox.router.catch_up()
            self.clock.advance(1)
        return self

    def sees_episodes(self, count, seconds, pause, *findings):
        for _ in range(count):
            self.sees(seconds, *findings).sees(pause)
        return self

    @property
    def messages(self):
        return [self.receiver.decode(entry.body) for entry in self.outbox.queue["chat"].entries]

    @property
    def told(self):
        return [f"{one.kind} {one.about.summary}" for one in self.messages]

    @property
    def times(self):
        return [round(one.at - AT) for one in self.messages]

    @property
    def withheld(self):
        return self.outbox.receipts.withheld("prod", self.events[-1].incident.id)


def test_the_policy_names_only_causes_that_exist():
    assert CATALOG.keys() >= URGENT | MEASURED | MEMBER_LOST


@pytest.mark.parametrize(
    ("finding", "wait"),
    [(FROZEN, 60), (NO_QUORUM, 10), (NOSPACE, 0), (found("namespace-deleted"), 0)],
)
def test_a_fault_is_sent_when_it_has_lasted_however_long_its_incident_stays_open(finding, wait):
    assert Monitor().sees(wait, finding).sees(100).told == []

    lasting = Monitor().sees(wait + 1, finding).sees(100)

    assert lasting.told == [f"opened {finding.summary}", f"closed {finding.summary}"]
    assert lasting.times[0] == wait
    assert lasting.outbox.router.is_idle


@pytest.mark.parametrize(("waits", "at"), [(NO_WAITS, 0), (Waits(300, 30), 300)])
def test_a_webhook_has_the_waits_that_it_is_given(waits, at):
    webhook = Monitor(pages=False, summarizes=False, notify_after=waits)

    assert webhook.sees(400, FROZEN).times == [at]


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("pause", [12, 100, 1200])
def test_the_third_episode_is_sent_once_with_the_count(pause):
    chat = Monitor().sees_episodes(7, 3, pause, FROZEN)

    assert chat.times == [2 * (3 + pause)]
    assert "seen 3 times in" in chat.told[0]
    assert [one.kind for one in chat.sees(2000).messages] == ["opened", "closed"]


def test_episodes_on_other_members_or_over_an_hour_ago_do_not_count():
    chat = Monitor().sees_episodes(3, 3, 1900, FROZEN)

    assert chat.sees_episodes(2, 3, 200, found("member-frozen", "m3")).told == []


def test_a_returning_fault_that_begins_to_last_is_sent_again():
    chat = Monitor().sees_episodes(3, 3, 200, FROZEN).sees(70, FROZEN)

    assert chat.told[1:] == ["changed member-frozen m2 (this time it lasts)"]


def test_a_hovering_value_is_one_thread_under_one_id():
    chat = Monitor().sees_episodes(5, 90, 200, SLOW).sees(1500)

    assert sum(event.kind == "opened" for event in chat.events) > 1
    assert chat.told == ["opened wal-fsync-slow m3", "closed wal-fsync-slow m3"]
    assert len({(one.thread.key, one.about.id) for one in chat.messages}) == 1


def test_an_outage_is_one_message_with_its_cause_and_one_end():
    chat = Monitor().sees(5, DOWN).sees(2, DOWN, HUNG).sees(60, DOWN, HUNG, NO_QUORUM)
    chat.sees(20, DOWN)

    assert chat.told == ["opened disk-hung m2. Also: quorum-lost"]
    assert chat.withheld["chat"].reported_in == chat.messages[0].about.id
    assert [one.kind for one in chat.sees(60).messages] == ["opened", "closed"]


def test_an_outage_that_gets_worse_and_better_never_repeats_a_text():
    chat = Monitor().sees(70, DOWN)
    for _ in range(2):
        chat.sees(20, DOWN, NO_QUORUM).sees(200, DOWN)

    severities = [str(one.about.severity) for one in chat.messages]
    assert severities == ["warning", "critical", "warning", "critical", "warning"]
    assert len({one.about.summary for one in chat.messages}) == 5
    assert len({one.thread.key for one in chat.sees(600).messages}) == 1
    assert chat.messages[-1].resolved


@pytest.mark.parametrize("summarizes", [True, False])
def test_a_critical_moment_neither_escalates_nor_ends_a_warning(summarizes):
    receiver = Monitor(summarizes=summarizes).sees(70, DOWN).sees(4, DOWN, NO_QUORUM)

    assert receiver.sees(100, DOWN).told == ["opened member-down m1"]


def test_a_critical_moment_reaches_no_pager_through_a_matcher_or_a_reminder():
    pager = Monitor(summarizes=False, matchers=parse_matchers(["severity=critical"]))
    reminded = Monitor(summarizes=False, repeat_seconds=5)
    for one in (pager, reminded):
        one.sees(61, FROZEN).outbox.queue["chat"].entries.clear()
        one.sees(8, replace(FROZEN, severity=Severity.CRITICAL)).sees(60, FROZEN)

    assert pager.told == []
    assert [one.about.severity for one in reminded.messages] == [Severity.WARNING]


def test_an_update_says_that_the_quorum_is_back():
    chat = Monitor().sees(70, DOWN).sees(20, DOWN, NO_QUORUM).sees(200, DOWN).sees(100)

    assert chat.told[2:] == ["changed member-down m1 (the quorum is back)", "closed member-down m1"]


@pytest.mark.parametrize("waits", [NO_WAITS, DEFAULT_WAITS])
def test_an_outage_that_leaves_an_accepted_fault_is_not_called_accepted(waits):
    in_repair = Acceptance(causes=frozenset({"member-down"}), reason="in repair")
    chat = Monitor(in_repair, notify_after=waits)

    chat.sees(70, DOWN).sees(20, DOWN, NO_QUORUM).sees(200, DOWN)

    assert chat.told == ["opened quorum-lost", "closed member-down m1 (the quorum is back)"]
    assert chat.messages[-1].about.note == "Accepted: in repair"


@pytest.mark.parametrize("waits", [NO_WAITS, DEFAULT_WAITS])
@pytest.mark.parametrize("summarizes", [True, False])
def test_a_silence_does_not_hide_the_end_of_an_outage_that_has_passed_it(waits, summarizes):
    receiver = Monitor(notify_after=waits, summarizes=summarizes)
    silence(receiver.outbox, ends_at=AT + 1000)

    receiver.sees(70, DOWN).sees(20, DOWN, NO_QUORUM).sees(200, DOWN)

    assert [(one.about.cause, one.about.severity) for one in receiver.messages] == [
        ("quorum-lost", Severity.CRITICAL),
        ("member-down", Severity.WARNING),
    ]


def test_the_end_of_an_outage_names_a_member_that_is_still_missing():
    chat = Monitor(matchers=parse_matchers(["severity=critical"]))

    chat.sees(70, DOWN).sees(20, DOWN, HUNG).sees(200, DOWN)

    assert brief_details(chat.messages[-1])[-2] == (
        "Still open: etcd can survive fewer failures: member m1 is down."
    )


def test_no_reminder_pages_for_an_outage_that_is_over():
    pager = Monitor(summarizes=False, repeat_seconds=30).sees(70, DOWN).sees(20, DOWN, NO_QUORUM)
    pager.outbox.queue["chat"].entries.clear()

    assert pager.sees(100, DOWN).told == ["changed member-down m1 (the quorum is back)"]


def test_an_alarm_during_an_outage_has_its_own_thread():
    chat = Monitor().sees(70, DOWN).sees(1, DOWN, NOSPACE)

    assert chat.told == ["opened member-down m1", "opened quota-exhausted m1"]


def test_an_alarm_is_sent_at_once_although_the_severity_and_the_step_stay_the_same():
    chat = Monitor().sees(20, found("quota-near", "m1", Severity.CRITICAL))
    alarm = replace(chat.tracking.open[0].shown, cause="quota-exhausted", summary="full")

    chat.outbox.put([changed(alarm, chat.clock.now())])

    assert chat.told == ["opened quota-near m1", "changed full"]


def test_two_open_threads_never_share_an_id():
    chat = Monitor().sees(70, DOWN).sees(20, DOWN, HUNG)

    chat.sees(1, DOWN, HUNG, found("wal-corrupt", "m1", Severity.CRITICAL))

    outage, corruption = (one for one in chat.messages if one.kind == "opened")
    assert corruption.about.cause == "wal-corrupt"
    assert outage.about.id != corruption.about.id


def test_a_symptom_that_long_outlasts_a_short_cause_is_sent():
    symptom, lossy = found("read-index-slow", "m2"), found("link-lossy", "m2")

    assert len(Monitor().sees(5, lossy, symptom).sees(120, symptom).told) == 1


@pytest.mark.parametrize("waits", [NO_WAITS, DEFAULT_WAITS])
def test_a_writer_is_named_once_although_its_evidence_comes_and_goes(waits):
    named = replace(NOSPACE, summary="ci writes", evidence=(Evidence("loudest_writer", "ci"),))
    chat = Monitor(notify_after=waits)
    for _ in range(5):
        chat.sees(3, NOSPACE).sees(3, named)

    assert chat.told == ["opened quota-exhausted m1", "changed ci writes"]


def test_a_silence_does_not_restart_the_wait():
    chat = Monitor()
    silence(chat.outbox, ends_at=AT + 80)

    assert chat.sees(70, FROZEN).withheld[""].rule == "silenced"
    assert chat.sees(20, FROZEN).times == [80]


def test_a_reload_to_no_waits_sends_what_was_held_back():
    chat = Monitor().sees(70, SLOW).sees(60).sees(5, DOWN)

    chat.outbox.reconfigure([replace(chat.receiver, notify_after=NO_WAITS)])

    assert chat.sees(1, DOWN).told[1:] == ["closed wal-fsync-slow m3", "opened member-down m1"]


def test_the_end_of_a_removed_cluster_is_not_held_back():
    chat = Monitor().sees(70, SLOW)

    chat.outbox.put([closing_event(chat.tracking.open[0].shown, chat.clock.now())])

    assert chat.messages[-1].about.note == "The cluster is no longer monitored."


def test_the_agent_says_why_nobody_was_notified():
    chat = Monitor().sees(5, FROZEN)
    other_team = Monitor(matchers=parse_matchers(["team=web"])).sees(5, FROZEN)

    assert chat.withheld["chat"].rule == "too-short-so-far"
    assert "The fault lasted 4" in chat.sees(60).withheld["chat"].reason
    assert [why.rule for why in other_team.withheld.values()] == ["no-receiver"]


def test_a_report_counts_the_short_episodes_of_each_member():
    chat = Monitor().sees_episodes(2, 3, 12, FROZEN).sees(70, FROZEN).sees(900)
    chat.sees(5, DOWN).sees(100).sees(3, NOSPACE).sees(100)

    assert short_faults(event.incident for event in chat.events if event.kind == "closed") == (
        ShortFaults("m2", "member-frozen", 2),
        ShortFaults("m1", "member-down", 1),
    )
