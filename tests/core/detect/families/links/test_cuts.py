"""Links between members that are cut: which, and which way."""

from collections import defaultdict

import pytest
from tests.core.detect.traffic import scrapes
from tests.core.detect.windows import NOW, ago, found, window

from etcdscope.core.detect.families.links.cuts import link_one_way
from etcdscope.core.detect.families.links.network import link_lossy
from etcdscope.core.detect.families.members.isolation import member_isolated
from etcdscope.core.detect.status.links import network
from etcdscope.core.diagnose.verdict import verdict
from etcdscope.model.links import LinkState, LinkStatuses
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    PROCESS_START,
    PROGRESS_MATCH,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATE,
    VERSION,
)

SECONDS = 30


def cluster(lost="", *, seconds=10.0, members="abc", leaderless="", leader="a", more=None, **kw):
    """Return a window in which some directions, as in ``traffic.py``, have just fallen silent."""
    times = [float(second) for second in range(SECONDS + 1)]
    counters = scrapes(members, times, lost=lost, lost_at=SECONDS - seconds, **kw)
    seen = {}
    for member, own in counters.items():
        received, sent = defaultdict(list), defaultdict(list)
        for one in own:
            age = SECONDS - one.at + 0.1
            for peer, octets in {**one.received, "0": one.keepalives}.items():
                received[peer].append((age, float(octets)))
            for peer, octets in one.sent.items():
                sent[peer].append((age, float(octets)))
        lacking = round(2 * (seconds - 1.5)) if member in leaderless else 0
        role = "pre-candidate" if lacking else "leader" if member == leader else "follower"
        seen[member] = {
            PEER_RECEIVED_BYTES: {peer: ago(*points) for peer, points in received.items()},
            PEER_SENT_BYTES: {peer: ago(*points) for peer, points in sent.items()},
            RAFT_LEAD: [leader] * (2 * SECONDS - lacking) + [""] * lacking,
            RAFT_STATE: role,
            VERSION: kw.get("versions", {}).get(member, "3.5.30"),
        } | (more or {}).get(member, {})
    return window(seen, members=" ".join(members))


def asks_for_votes(receiver, *, seconds=10.0, **faults):
    """Return a cluster in which the leaderless member c sends that peer a request each second."""
    seen = cluster(seconds=seconds, leaderless="c", **faults)
    ages = reversed(range(SECONDS + 1))
    votes = ago(*((age + 0.1, 49.0 * max(seconds - 1 - age, 0)) for age in ages))
    key = receiver, PEER_RECEIVED_BYTES
    series = window({receiver: {PEER_RECEIVED_BYTES: {"c": votes}}}).series[key]
    return replace(seen, series={**seen.series, key: {**seen.series[key], **series}})


@pytest.mark.parametrize(
    ("seen", "link", "member"),
    [
        pytest.param(cluster(), [], [], id="it follows"),
        pytest.param(asks_for_votes("b", lost="ac ca"), ["c>a"], [], id="b hears it, a does not"),
        pytest.param(asks_for_votes("b", lost="ac ca", seconds=2), [], [], id="for a moment"),
        pytest.param(cluster("ac ca bc cb", leaderless="c"), [], ["c"], id="nobody hears it"),
        pytest.param(cluster("ac ca"), ["c>a"], [], id="its election timeout is long"),
        pytest.param(cluster("ac ca bc cb"), [], ["c"], id="the same, and nobody hears it"),
    ],
)
def test_a_link_to_the_leader_is_cut_if_a_third_member_still_reaches_both(seen, link, member):
    assert found(link_one_way, seen) == [(one, "warning") for one in link]
    assert found(member_isolated, seen) == [(one, "warning") for one in member]
    assert found(link_lossy, seen) == []


@pytest.mark.parametrize(
    ("lost", "subject", "summary"),
    [
        ("ca", "a>c", "Leader a cannot reach the peer port of c: replies from c are lost"),
        ("ac", "c>a", "c cannot reach the peer port of leader a: messages from a are lost"),
    ],
)
def test_finding_names_the_direction_that_is_cut(lost, subject, summary):
    seen = cluster(lost)

    assert found(link_one_way, seen) == [(subject, "warning")]
    assert link_one_way(seen)[0].summary == summary
    assert found(link_one_way, cluster(lost, seconds=2.5)) == []


@pytest.mark.parametrize("members", ["abc", "abcde"])
@pytest.mark.parametrize("seed", range(8))
def test_one_stalled_stream_is_loss_and_two_are_a_cut(members, seed):
    stalled = cluster(stalled="ac", members=members, seed=seed, seconds=19)
    cut = cluster("ac", members=members, seed=seed, seconds=19)

    assert (found(link_lossy, stalled), found(link_one_way, stalled)) == ([("a>c", "warning")], [])
    assert found(link_lossy, cut) == []


def test_streams_that_reconnect_one_by_one_after_a_cut_are_no_loss():
    seen = replace(cluster(stalled="ac"), network=replace(network(cluster("ac ca")), inputs=()))

    assert found(link_lossy, seen) == []


@pytest.mark.parametrize(
    ("observed", "lossy_for", "is_candidate"),
    [(8, 0, True), (60, 55, True), (60, 5, False), (130, 125, False)],
)
def test_a_stream_that_stalls_from_the_first_polls_on_may_follow_a_repaired_cut(
    observed, lossy_for, is_candidate
):
    before = LinkStatuses(lossy_during={("a", "c"): (NOW - lossy_for, NOW - 1)})

    (finding,) = link_lossy(replace(cluster(stalled="ac"), began=NOW - observed, network=before))

    assert ("or still recovers from a cut" in finding.summary) is is_candidate


def test_a_follower_whose_disk_hangs_sends_no_replies_and_has_no_cut_link():
    healthy = cluster()
    idle = healthy.series["c", PEER_SENT_BYTES]["b"]  # only keepalives
    stopped = cluster("ca").series["a", PEER_RECEIVED_BYTES]["c"]
    changed = {
        ("c", PEER_SENT_BYTES): {"a": idle, "b": idle},
        ("a", PEER_RECEIVED_BYTES): {**healthy.series["a", PEER_RECEIVED_BYTES], "c": stopped},
    }

    assert found(link_one_way, replace(healthy, series={**healthy.series, **changed})) == []


@pytest.mark.parametrize(
    ("commit", "told"),
    [
        pytest.param(1507, "cut (at least from c to a)", id="it has what the leader does not know"),
        pytest.param(1500, "a is cut, or loses most packets: c", id="nothing tells which way"),
    ],
)
def test_finding_says_what_the_indexes_show_of_the_direction(commit, told):
    more = {"a": {PROGRESS_MATCH: {"c": 1500.0}}, "c": {RAFT_COMMIT: float(commit)}}

    (finding,) = link_one_way(asks_for_votes("b", lost="ac ca", more=more))

    assert told in finding.summary
    assert bool(finding.next_test) is (commit == 1500)


def settled(seen):
    """Return the window as if each direction had been in its state for half a minute."""
    links = network(seen)
    directions = {d: replace(one, since=one.since - SECONDS) for d, one in links.directions.items()}
    return replace(seen, network=replace(links, directions=directions, inputs=()))


@pytest.mark.parametrize(
    ("seen", "cut"),
    [
        pytest.param(cluster("bc cb"), ["b>c"], id="two followers"),
        pytest.param(cluster("bc cb", seconds=SECONDS), ["b>c"], id="since before we looked"),
        pytest.param(cluster("bc cb", seconds=2.5), [], id="a keepalive more or less"),
        pytest.param(cluster("bc"), [], id="one end alone"),
        pytest.param(cluster(period=10.0), [], id="a raised read timeout"),
        *(
            pytest.param(cluster(lost, versions=versions), cut, id=f"{name}, {lost or 'healthy'}")
            for name, versions in {
                "3.6": dict.fromkeys("abc", "3.6.18"),
                "3.7": dict.fromkeys("abc", "3.7.5"),
                "followers of 3.6": dict.fromkeys("bc", "3.6.18"),
                "followers of 3.7": {"a": "3.6.18", "b": "3.7.5", "c": "3.7.5"},
                "one follower of 3.7": {"a": "3.6.18", "b": "3.6.18", "c": "3.7.5"},
            }.items()
            for lost, cut in (("", []), ("bc cb", ["b>c"]))
        ),
        pytest.param(cluster(versions=dict.fromkeys("abc", "3.99.0")), [], id="a later series"),
    ],
)
def test_followers_that_miss_one_peers_keepalives_have_lost_each_other(seen, cut):
    assert found(link_one_way, settled(seen)) == [(link, "warning") for link in cut]
    assert verdict(settled(seen), ()).margin == (0 if cut else 1)


def test_two_cut_links_of_one_follower_are_both_named():
    seen = settled(cluster("bc cb cd dc", members="abcde"))

    assert found(link_one_way, seen) == [("b>c", "warning"), ("c>d", "warning")]


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize(
    ("members", "faults"),
    [
        pytest.param("abc", {"lost": "ca cb"}, id="a follower, at first"),
        pytest.param("abc", {"lost": "cb", "posts": "ca"}, id="once it sends POST requests"),
        pytest.param("abcd", {"lost": "cb cd", "posts": "ca"}, id="of four"),
        pytest.param("abcde", {"lost": "cb cd ce", "posts": "ca"}, id="of five"),
    ],
)
def test_a_blocked_peer_port_is_its_members_fault_and_that_of_no_link(members, faults, seed):
    seen = cluster(members=members, seed=seed, seconds=25, **faults)
    links = network(replace(seen, memo={}))
    suspected = replace(links, inputs=(), port_suspected=("c", seen.now - 5))
    lasting = replace(seen, network=suspected, memo={})

    assert links.port_suspected[0] == "c"
    assert not links.blame.candidates
    assert found(link_one_way, lasting) == [("c", "warning")]
    assert link_one_way(lasting)[0].summary.endswith(" cannot reach the peer port of c")


@pytest.mark.parametrize(("members", "lost"), [("abc", "bc cb"), ("abcde", "bc cb de ed")])
def test_cuts_between_all_followers_are_no_blocked_port_of_the_leader(members, lost):
    assert network(cluster(lost, members=members, seconds=25)).port_suspected[0] == ""


def test_a_tie_lists_the_candidates_and_blames_none():
    seen = cluster("bc cb de ed", members="abcde")
    lasting = replace(seen, network=replace(network(seen), in_doubt_since=seen.now - 20))

    assert found(link_one_way, seen) == []
    assert found(link_one_way, lasting) == [("cluster", "warning")]
    assert verdict(lasting, ()).margin is None
    assert "cannot tell on which of the links b–c, b–d," in link_one_way(lasting)[0].summary


@pytest.mark.parametrize(("lost", "short"), [("", set()), ("bc cb", {"b", "c"})])
def test_one_missing_keepalive_is_a_reason_to_look_again(lost, short):
    assert network(cluster(lost, seconds=2)).short_of_peers == short


@pytest.mark.parametrize("seed", range(8))
@pytest.mark.parametrize("seconds", [5, 6, 7, 8])
def test_a_missing_peer_stays_a_reason_whatever_the_phase_of_the_keepalives(seed, seconds):
    seen = cluster("bc cb", members="abcde", seed=seed, seconds=seconds)
    links = network(seen)

    assert links.short_of_peers or links.blame.links or links.direction("b", "c").is_silent
    assert not network(cluster(members="abcde", seed=seed)).short_of_peers


def inactive(seconds):
    return ago((seconds + 3.0, 1.0), (seconds, 0.0), (0.1, 0.0))


@pytest.mark.parametrize(
    ("here", "there", "said"),
    [
        pytest.param(inactive(8), 1.0, [("b>c", "warning")], id="inactive here alone"),
        pytest.param(inactive(4), 1.0, [], id="for too short a time"),
        pytest.param(inactive(600), 1.0, [("b>c", "info")], id="what was before is forgotten"),
        pytest.param(inactive(8), 0.0, [], id="inactive on both sides"),
        pytest.param(1.0, 1.0, [], id="active"),
    ],
)
def test_peer_that_only_one_side_calls_inactive_uses_the_fallback_path(here, there, said):
    more = {"b": {ACTIVE_PEERS: {"c": here}}, "c": {ACTIVE_PEERS: {"b": there}}}

    assert found(link_one_way, settled(cluster(more=more))) == said


@pytest.mark.parametrize(("posts", "severity"), [("", "info"), ("ca", "warning")])
def test_peer_that_was_inactive_from_the_start_is_a_fault_only_without_keepalives(posts, severity):
    always = ago((8.0, 0.0), (0.1, 0.0))
    more = {"a": {ACTIVE_PEERS: {"c": always}}, "c": {ACTIVE_PEERS: {"a": 1.0}}}
    seen = settled(cluster(posts=posts, more=more))

    assert found(link_one_way, seen) == [("a>c", severity)]
    assert link_one_way(seen)[0].latent == (severity == "info")


@pytest.mark.parametrize(
    ("age", "age_of_others", "observed", "severity"),
    [
        pytest.param(35, 900, 30, "info", id="the agent started with the node"),
        pytest.param(130, 900, 30, "warning", id="TCP has retried"),
        pytest.param(35, 40, 30, "warning", id="the cluster is new"),
        pytest.param(35, 900, 600, "warning", id="the agent saw a short restart"),
    ],
)
def test_old_connections_to_a_node_that_lost_power_are_no_blocked_port(
    age, age_of_others, observed, severity
):
    starts = {m: {PROCESS_START: NOW - (age if m == "c" else age_of_others)} for m in "abc"}
    seen = replace(cluster("ca cb", seconds=25, more=starts), began=NOW - observed)
    lasting = replace(network(seen), inputs=(), port_suspected=("c", NOW - 5))

    assert found(link_one_way, replace(seen, network=lasting)) == [("c", severity)]


@pytest.mark.parametrize("lost", ["ac ca", "ca"])
@pytest.mark.parametrize(
    ("age", "observed", "is_candidate"),
    [
        pytest.param(35, 30, True, id="the agent started with the node"),
        pytest.param(130, 30, False, id="TCP has retried"),
        pytest.param(35, 600, False, id="the agent saw a short restart"),
    ],
)
def test_a_silent_link_to_a_node_that_has_just_booted_is_not_only_called_cut(
    lost, age, observed, is_candidate
):
    starts = {m: {PROCESS_START: NOW - (age if m == "c" else 900)} for m in "abc"}

    (finding,) = link_one_way(replace(cluster(lost, more=starts), began=NOW - observed))

    said = "is cut, loses most packets, or has not reconnected since c started 35 s ago"
    assert finding.summary.endswith(said) is is_candidate
    assert (finding.variant == "or-rebooted") is is_candidate


def repaired(seen, *, retry_in):
    """Return the window as after a fault of c, for which TCP retries in so many seconds."""
    seen = settled(seen)
    directions = {
        d: replace(one, retry_by=seen.now + retry_in, awaits_retry=True) if "c" in d else one
        for d, one in seen.network.directions.items()
    }
    return replace(seen, network=replace(seen.network, directions=directions))


@pytest.mark.parametrize(("retry_in", "severity"), [(-100, "warning"), (-5, "info")])
def test_peer_that_became_inactive_during_a_repair_is_no_cut(retry_in, severity):
    """Seen on etcd 3.5.30: the streams were back, and the peer was inactive for ever."""
    seen = cluster(more={"b": {ACTIVE_PEERS: {"c": inactive(8)}}, "c": {ACTIVE_PEERS: {"b": 1.0}}})

    assert found(link_one_way, repaired(seen, retry_in=retry_in)) == [("b>c", severity)]


@pytest.mark.parametrize(("retry_in", "state"), [(60, LinkState.RECONNECTING), (-1, LinkState.CUT)])
def test_followers_may_reconnect_as_late_as_the_partition_was_long(retry_in, state):
    seen = repaired(cluster("bc cb"), retry_in=retry_in)

    assert network(seen).direction("b", "c").state is state
    assert bool(found(link_one_way, seen)) == (state is LinkState.CUT)
