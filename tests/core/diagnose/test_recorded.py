"""Recordings of real problems that are easy to miss, misdiagnose or page twice for.

The benchmarks and the drill recorded them on etcd 3.4.23, 3.5.30, 3.6.14 and 3.7.5, on a machine
with little idle CPU. They are cut to the moments and sources that matter.
"""

from pathlib import Path
from urllib.parse import urlsplit

import pytest

from etcdscope.agent.store.recording import open_recording
from etcdscope.model.finding import Evidence, Severity
from etcdscope.model.incident import EventKind
from etcdscope.tools.replay.recorded import Replayer

RECORDED = Path(__file__).parents[2] / "recorded" / "incidents"
# For each incident that pages, its causes in turn.
PAGES = {
    "a-kill-then-a-hung-disk": ["member-down quorum-lost", "disk-hung"],
    "a-kill-then-a-partition": ["member-down quorum-lost", "link-one-way"],
    "a-removed-member-crashes": [],
    "all-databases-slow-on-busy-hosts": ["backend-commit-slow"],
    "all-disks-hang": ["storage-stalled-together"],
    "all-disks-hang-under-k3s": ["disk-hung storage-stalled-together"],
    "all-hosts-fall-silent": ["cluster-unreachable"],
    "all-members-are-throttled": ["member-slow"],
    "all-members-crash-in-a-loop": ["quorum-lost", "member-restarting"],
    "backlog-after-a-restart": [],
    "backlog-stops-raft-for-a-moment": ["quorum-lost"],
    # Here and in removal-stalls-the-leader, the removal that ends the split stops all requests.
    "busy-members-look-distant": ["split-brain", "clients-not-served"],
    "busy-members-look-lossy": ["link-one-way"],
    "busy-members-read-slowly": [],
    "certificates-end-together": ["certificate-expiring"],
    "checks-log-in-slowly": ["quota-near quota-exhausted", "member-down quorum-lost"],
    "crash-loop-far-away": ["member-down member-restarting"],
    "disk-hangs-between-two-writes": ["disk-hung"],
    "disk-hangs-during-an-election": ["disk-hung", "link-one-way", "disk-hung"],
    "disk-stalls-on-a-busy-host": ["disk-hung"],
    "errors-after-an-alarm": ["alarm-corrupt"],
    "firewall-blocks-peer-ports": ["link-one-way", "link-one-way"],
    # The same process answers in between, so that is no crash loop. Another member stops meanwhile.
    "firewall-rejects-twice": ["member-unreachable", "member-down", "member-unreachable"],
    "follower-still-names-the-dead-leader": ["member-down"],
    "followers-are-cut-beside-other-faults": ["link-one-way", "member-down", "link-one-way"],
    "forced-member-serves-alone": ["quorum-lost forced-single-voter"],
    # The two incidents are merged a second after the later one has opened.
    "forced-member-lacks-writes": ["quorum-lost forced-single-voter"],
    "frozen-after-a-restart": ["member-frozen"],
    "frozen-leader-beside-a-learner": ["member-down quorum-lost", "member-frozen"],
    "gateway-watches-delay-a-shutdown": [],
    "heavy-loss-stops-a-follower": ["member-isolated link-lossy"],
    "host-is-lost-with-the-leader": ["member-frozen", "member-down"],
    "hung-requests-end-after-a-restart": [],
    "isolated-after-a-restart": ["member-isolated"],
    "large-packets-vanish": ["link-lossy"],
    "late-agent-and-a-dead-member": ["member-down"],
    "late-agent-and-a-shutdown": [],
    "late-agent-and-a-silent-host": ["member-down"],
    # Its lag hides the delay of several reads in a row, which is no recovery.
    "late-agent-and-a-slow-link": ["link-slow"],
    "late-agent-and-a-throttled-member": ["member-isolated", "cpu-starved"],
    "late-agent-misses-an-election": ["member-down"],
    "leader-leaves-its-slow-disk": ["wal-fsync-slow"],
    "learner-has-a-wrong-peer-port": ["advertised-url-unreachable"],
    "learner-joins-and-dies": ["member-down"],
    "learner-starts-late": [],
    "link-is-cut-while-a-disk-fills": ["link-one-way", "disk-full"],
    "lists-end-before-they-page": [],
    "loss-looks-like-a-cut": ["link-lossy"],
    "loss-forces-elections": ["link-lossy"],
    "loss-looks-one-way": ["link-lossy"],
    "loss-silences-replies": ["link-lossy"],
    "loss-towards-a-follower": ["link-lossy"],
    "lossy-link-looks-slow": ["link-lossy"],
    "lost-packet-slows-our-polls": [],
    "new-leader-before-the-others-know": [],
    "one-slow-disk-shows-first": ["storage-stalled-together"],
    "partition-heals-one-by-one": ["member-isolated"],
    "peer-port-is-rejected": ["link-one-way advertised-url-unreachable"],
    "peer-port-refused-before-the-return": ["member-down"],
    "pod-is-removed": [],
    "pod-is-shut-down": [],
    # It begins with a node that has been unready for 50 s, for no reason that was recorded.
    "pods-of-a-frozen-leader": ["node-not-ready", "quorum-margin-zero member-frozen"],
    "pods-of-a-node-without-power": ["member-down"],
    "pods-show-a-member-without-leader": ["member-isolated"],
    "pods-without-a-quorum": ["quorum-lost"],
    "quota-fills-then-a-kill": ["quota-near quota-exhausted", "member-down"],
    "removal-stalls-the-leader": ["split-brain", "clients-not-served"],
    "removed-member-confirmed-a-list": [],
    "repaired-partition-looks-cut": ["member-isolated"],
    "replaced-at-the-same-url": [],
    "shutdown-under-k3s": [],
    "short-partition-heals": ["member-isolated"],
    "slow-disk-made-it-fall-behind": ["cpu-starved", "wal-fsync-slow"],
    "slow-disks-on-busy-hosts": ["storage-stalled-together"],
    # Responses took 100 ms, and this early recording does not show how much of that was lag.
    "slow-disks-where-etcdscope-is-late": ["member-slow"],
    "slow-link-outlasts-our-reads": ["link-slow"],
    "started-with-another-token": ["cluster-id-mixed"],
    # The agent did not see the host.
    "starved-leader-on-a-busy-host": ["member-frozen member-slow"],
    "stranger-left-lines-in-a-peers-log": ["member-unreachable"],
    "survivors-are-cut-from-each-other": ["member-frozen quorum-lost", "link-one-way"],
    "thin-link-pauses-at-first": ["link-saturated"],
    "thin-link-slows-reads": ["link-saturated"],
    "two-elections-in-a-row": ["member-isolated"],
    "two-freeze-far-away": ["quorum-lost"],
    "two-hosts-fall-silent": ["quorum-lost"],
    "two-nodes-take-all-apiservers-along": ["apiserver-unready"],
    "two-start-a-moment-apart": ["quorum-lost"],
    "two-thaw-behind-queued-clients": ["quorum-lost"],
    "unready-node-loses-its-power": ["member-down"],
    "unseen-member-wins-an-election": ["member-down", "member-unreachable"],
    "writes-fail-after-heavy-loss": ["link-lossy"],
    "wrong-leader-is-stopped": ["split-brain"],
}


def _fits_its_unit(evidence: Evidence) -> bool:
    """A value that is derived from a signal once kept its unit: "3.6 entries" for seconds."""
    if isinstance(evidence.value, str) or evidence.unit not in ("entries", "unix s"):
        return True
    return evidence.value > 1e9 if evidence.unit == "unix s" else evidence.value % 1 == 0


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("name", PAGES)
def test_one_trouble_pages_once_with_its_cause(name: str) -> None:
    replayer = Replayer({})
    causes: dict[str, list[str]] = {}
    for evaluation in open_recording(RECORDED / f"{name}.recording"):
        events = replayer.evaluate(evaluation)
        for event in events:
            if event.incident and event.incident.severity > Severity.INFO:
                causes.setdefault(event.incident.id, []).append(event.incident.cause)
                assert [e for e in event.incident.evidence if not _fits_its_unit(e)] == []

    assert replayer.state.window.members
    assert [" ".join(dict.fromkeys(one)) for one in causes.values()] == PAGES[name]


@pytest.mark.replay
def test_a_slow_disk_is_named_on_a_machine_that_lacks_cpu_for_the_agent_too():
    """At a load of 55, the fsyncs of host-2 are delayed by 300 ms. Then two members die."""
    replayer, named = Replayer({}), set()
    for evaluation in open_recording(RECORDED / "slow-disk-on-a-crowded-machine.recording"):
        incidents = (event.incident for event in replayer.evaluate(evaluation) if event.incident)
        named |= {(one.cause, one.names.get(one.subject.name)) for one in incidents}

    of_resources = ("cpu-starved", "link-lossy", "link-slow", "wal-fsync-slow")
    assert {one for one in named if one[0] in of_resources} == {("wal-fsync-slow", "host-2")}


@pytest.mark.replay
def test_a_read_from_before_two_members_died_does_not_end_the_outage():
    """The late agent gets the response to that read more than a second after their deaths."""
    replayer, events = Replayer({}), []
    for evaluation in open_recording(RECORDED / "slow-disk-on-a-crowded-machine.recording"):
        events += (e for e in replayer.evaluate(evaluation) if e.incident)

    opened, closed = (e for e in events if e.incident.cause == "quorum-lost")
    assert (opened.kind, closed.kind) == (EventKind.OPENED, EventKind.CLOSED)
    assert closed.at - opened.at > 49  # for so long, the two were dead


@pytest.mark.replay
def test_an_incident_of_leaders_that_freeze_in_turn_reports_the_elections():
    replayer, pages = Replayer({}), []
    for evaluation in open_recording(RECORDED / "leaders-freeze-in-turn.recording"):
        events = replayer.evaluate(evaluation)
        pages += [e.incident for e in events if e.incident and e.incident.severity > Severity.INFO]

    assert {(page.id, page.cause) for page in pages} == {(pages[0].id, "member-frozen")}
    assert pages[-1].summary.startswith("Leadership keeps changing")
    assert replayer.state.incidents[0].summary.startswith(
        "Leadership keeps changing (4 elections)."
    )


@pytest.mark.replay
def test_a_frozen_voter_does_not_count_for_the_bytes_that_were_on_their_way():
    replayer, margins = Replayer({}), set()
    for evaluation in open_recording(RECORDED / "frozen-leader-beside-a-learner.recording"):
        replayer.evaluate(evaluation)
        window = replayer.state.window
        if 35 < window.now - window.began < 60:  # of five voters, one is down and one is frozen
            margins.add(replayer.state.verdict.margin)

    assert margins == {0}


@pytest.mark.replay
def test_a_blocked_peer_port_is_named_and_the_steps_test_that_port():
    replayer, tested = Replayer({}), {}
    for evaluation in open_recording(RECORDED / "firewall-blocks-peer-ports.recording"):
        for event in replayer.evaluate(evaluation):
            if (one := event.incident) and one.severity > Severity.INFO:
                tested[one.names.get(one.subject.name)] = one.runbook[0].run

    hosts = {m.name: urlsplit(m.peer_urls[0]).hostname for m in replayer.state.window.members}
    assert tested == {name: f"nc -vz -w 5 {hosts[name]} 2380" for name in ("host-1", "host-5")}


@pytest.mark.replay
def test_the_last_reported_verdict_does_not_say_quorum_lost_once_it_is_back():
    replayer, said = Replayer({}), set()
    for evaluation in open_recording(RECORDED / "quorum-returns-without-one-member.recording"):
        replayer.evaluate(evaluation)
        if (state := replayer.state).reported:
            present = (
                one.sentence.partition("Before:")[0] for one in (state.verdict, state.reported)
            )
            said.add(tuple("Quorum lost" in sentence for sentence in present))

    assert (True, True) in said
    assert (False, True) not in said


@pytest.mark.replay
def test_the_quorum_stays_lost_while_the_survivors_are_cut_off_from_each_other():
    replayer = Replayer({})
    for evaluation in open_recording(RECORDED / "survivors-are-cut-from-each-other.recording"):
        replayer.evaluate(evaluation)

    assert [one.cause for one in replayer.state.incidents][:1] == ["quorum-lost"]


@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("no-login-finishes", ("New clients cannot log in", "No answer from 198.18.151.2:2379.")),
        ("silent-host-beside-a-starved-leader", ("No member completes", "No answer from m2.")),
    ],
)
def test_check_names_a_silent_member_although_nothing_shows_why(name, said):
    replayer = Replayer({})
    for evaluation in open_recording(RECORDED / f"{name}.recording"):
        replayer.evaluate(evaluation)
    verdict = replayer.state.verdict

    assert verdict.exit_code() == 2
    assert [words for words in said if words not in verdict.sentence] == []
