"""Which incidents an `[accept]` table covers. tests/system/e2e/test_accepted.py has an agent."""

import pytest
from tests.agent.sinks.fakes import AT, incident

from etcdscope.cli.configuration.acceptances import skipped, too_severe
from etcdscope.cli.configuration.file import read
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.configuration.warnings import file_warnings
from etcdscope.cli.flags.access import Cluster
from etcdscope.core.diagnose.accepting import mark_accepted, unapplied_acceptances
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.verdict import is_unobserved
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind, Level, Verdict
from etcdscope.model.public import contract, received
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window
from etcdscope.ui.top.headline import incident_row

START = """[clusters.lab]
endpoints = "127.0.0.1:2379"
labels = {team = "db"}
[accept.wal-fsync-slow]
"""
CRITICAL = {"severity": Severity.CRITICAL}
EVERYTHING = 'cause = "*"\nseverity = "critical"'


@pytest.fixture
def config(tmp_path):
    def written(lines, reason="old disks"):
        path = tmp_path / "config.toml"
        path.write_text(f'{START}{lines}\nreason = "{reason}"')
        return path

    return written


def accepted_by(path):
    return settings_of(Cluster(config=path))[0].accepted


def tracking_of(**changes):
    return Tracking(open=(OpenIncident(incident(**changes), frozenset()),), at=AT)


@pytest.mark.parametrize(
    ("lines", "changes", "accepted"),
    [
        ("", {}, True),
        ("", {"cause": "disk-hung"}, False),
        ("", CRITICAL, False),
        ("", {"effects": ("member-down",)}, False),
        ('severity = "critical"', CRITICAL, True),
        ('severity = "info"', {}, False),
        ('matchers = "cluster=lab, team=db, member=m1"', {}, True),
        ('matchers = "team=web"', {}, False),
        ('matchers = "member=m1"', {"failed_together": ("a2",)}, False),
        ("until = 2030-01-01", {}, True),
        ('until = "2020-01-01"', {}, False),
        (EVERYTHING, CRITICAL, True),
        (EVERYTHING, {"cause": "wal-corrupt"}, False),
        (EVERYTHING, {"cause": "sink-failing"}, False),
        (EVERYTHING, {"effects": ("quorum-lost",)}, False),
        ('cause = ["*", "wal-corrupt"]', {"cause": "wal-corrupt"}, True),
    ],
)
def test_a_table_covers_only_what_it_says(config, lines, changes, accepted):
    tracking, _ = mark_accepted(tracking_of(**changes), [], accepted_by(config(lines)), None)

    assert tracking.open[0].incident.accepted == ("old disks" if accepted else "")


def test_no_wildcard_accepts_a_critical_incident_without_a_quorum(config):
    before, verdict = tracking_of(**CRITICAL), Verdict(Level.CRITICAL, "", margin=-1)

    assert mark_accepted(before, [], accepted_by(config(EVERYTHING)), verdict) == (before, [])


@pytest.mark.parametrize("cause", ["keys-deleted", "revision-rewound", "certificate-expiring"])
def test_an_unrelated_loss_of_the_quorum_does_not_end_an_acceptance(config, cause):
    before = tracking_of(cause=cause, effects=(), **CRITICAL)
    verdict = Verdict(Level.CRITICAL, "", margin=-1)

    tracking, _ = mark_accepted(before, [], accepted_by(config(EVERYTHING)), verdict)

    assert tracking.open[0].incident.accepted


@pytest.mark.parametrize(
    ("lines", "changes", "reason"),
    [
        ("", {}, ""),
        ('matchers = "team=web"', CRITICAL, ""),
        ("", CRITICAL, 'set severity = "critical"'),
        ("", {"effects": ("member-down",)}, "it has led to member-down"),
        ('until = "2020-01-01"', {}, "it ended at 2020-01-01"),
        ('matchers = "member=m1"', {"failed_together": ("a2",)}, "the matchers leave out"),
    ],
)
def test_a_table_that_matches_and_does_not_apply_is_explained(config, lines, changes, reason):
    accepted = accepted_by(config(lines))
    tracking, _ = mark_accepted(tracking_of(**changes), [], accepted, None)

    notices = [*unapplied_acceptances(tracking, accepted, None)]

    assert len(notices) == bool(reason)
    assert all(one.startswith("accept.wal-fsync-slow ") and reason in one for one in notices)


def test_the_start_and_the_end_of_an_acceptance_are_one_event_each(config):
    accepted, tracking = accepted_by(config("until = 2026-11-22T06:50:00Z")), tracking_of()
    seen = []
    for seconds in (0, 30, 60, 90):
        tracking, events = mark_accepted(replace(tracking, at=AT + seconds), [], accepted, None)
        seen += [(seconds, event.kind, event.incident.accepted) for event in events]

    assert seen == [(0, EventKind.CHANGED, "old disks"), (60, EventKind.CHANGED, "")]


def test_top_shows_what_another_agent_has_accepted():
    one = incident(accepted="old disks", accepted_until=AT)
    sent = contract.check_object(Verdict(Level.OK, ""), [one], [], AT)

    (shown,) = received.incidents(contract.parse_check(sent))

    assert (shown.accepted, shown.accepted_until) == ("old disks", AT)
    assert " accepted " in incident_row(shown, AT, 100).plain


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ('cause = "pre-vote-of"', "pre-vote-off may be meant"),
        ('cause = "quorum-l*"', "no wildcard accepts quorum-lost"),
        ('until = "7d"', "not a fixed time"),
        ('until = "tomorrow"', "not a fixed time"),
        ('severity = "high"', "info, warning and critical"),
        ('matchers = "lab"', "is not a matcher"),
        ('untill = "2030-01-01"', "until may be meant"),
    ],
)
def test_a_mistake_is_refused_with_its_line(config, line, error):
    with pytest.raises(SettingsError, match=f"line 5: .*{error}"):
        read(config(line))


def test_a_reason_is_required(config):
    with pytest.raises(SettingsError, match="say why"):
        read(config("", reason=" "))


@pytest.mark.parametrize(
    ("line", "warning"),
    [
        ('cause = "keys-deleted"', 'severity = "critical"'),
        ("until = 2020-01-01", "remove or extend"),
        ('matchers = "cluster=lap"', "lab may be meant"),
    ],
)
def test_a_table_without_effect_gets_a_warning(config, line, warning):
    (given,) = file_warnings(read(config(line)))

    assert warning in given


def test_skip_says_how_to_accept_a_critical_incident():
    (notice,) = too_severe(skipped(["disk-full,wal-*"]), [incident(**CRITICAL)])

    assert notice.endswith("--skip wal-fsync-slow=critical.")
    assert skipped(["wal-fsync-slow=critical"])[0].severity is Severity.CRITICAL


@pytest.mark.parametrize("reason", ["", "old disks"])
def test_an_accepted_incident_is_no_page_for_a_cluster_that_is_out_of_sight(reason):
    assert is_unobserved(Window(), [incident(accepted=reason, **CRITICAL)]) is bool(reason)
