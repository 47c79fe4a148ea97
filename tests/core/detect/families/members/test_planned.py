"""Work that is done on purpose."""

import pytest
from tests.core.detect.logs import heard, said
from tests.core.detect.windows import (
    NOW,
    Seen,
    Signals,
    after_absence,
    ago,
    found,
    look,
    refused,
    window,
)

from etcdscope.core.detect.facts.shutdown import graceful_shutdown_age, process_restarts
from etcdscope.core.detect.families.members.planned import (
    leader_transferred,
    member_stopped,
    membership_changing,
)
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.signal import (
    DISCONNECT,
    FLAGS,
    LEAD_TRANSFEREE,
    MEMBER_LIST,
    PLACE,
    PORT_STATE,
    PROCESS_START,
    RAFT_LEAD,
)
from etcdscope.model.status import MemberAbsence
from etcdscope.model.values.logs import SERVER_STARTING, SERVER_STOPPING, LogEvent


def listed(names: str) -> MemberList:
    return MemberList(tuple(Member(n, n) for n in names.split()))


@pytest.mark.parametrize(
    ("farewell", "seconds"),
    [
        pytest.param(ago((5, 1.0)), 5.0, id="it took its leave"),
        pytest.param(ago((60, 1.0)), 60.0, id="a minute is still expected"),
        pytest.param(ago((61, 1.0)), None, id="past that it is not"),
        pytest.param(ago((5, 0.0)), None, id="it went without a word"),
        pytest.param(ago((50, 1.0), (5, 0.0)), None, id="only the last departure counts"),
    ],
)
def test_goaway_is_a_graceful_shutdown(farewell: Seen, seconds: float | None) -> None:
    assert graceful_shutdown_age(window({"m1": {DISCONNECT: farewell}}), "m1") == seconds


@pytest.mark.parametrize(
    ("place", "gone", "back", "expected"),
    [
        pytest.param("kubeadm", 70, False, True, id="the kubelet waits for its API server"),
        pytest.param("kubeadm", 121, False, False, id="but not for ever"),
        pytest.param("kubeadm", 70, True, False, id="once it is back, nothing more is excused"),
        pytest.param("k3s", 70, False, False, id="no kubelet starts it"),
    ],
)
def test_the_static_pod_of_a_single_member_takes_longer(
    place: str, gone: float, back: bool, expected: bool
) -> None:
    seen = window(
        {"m1": {DISCONNECT: ago((gone, 1.0))}, "": {PLACE: place}},
        members="m1",
        away={} if back else {"m1": refused(gone)},
    )

    assert (graceful_shutdown_age(seen, "m1") is not None) is expected


@pytest.mark.parametrize(
    ("told", "seconds"),
    [
        pytest.param([said(6, SERVER_STOPPING, "info")], 5.0, id="its log names a signal"),
        pytest.param([said(50, SERVER_STOPPING, "info")], None, id="long before: it ran again"),
        pytest.param(
            [said(14, SERVER_STOPPING, "info"), said(9, SERVER_STARTING, "info")],
            None,
            id="that was the process before",
        ),
        pytest.param([], None, id="its log names none"),
    ],
)
def test_log_shows_a_graceful_shutdown_that_was_seen_too_late(
    told: list[LogEvent], seconds: float | None
) -> None:
    seen = heard(window({"m1": {DISCONNECT: ago((5, 0.0))}}), {"m1": told})

    assert graceful_shutdown_age(seen, "m1") == seconds


@pytest.mark.parametrize(
    ("seconds", "peer", "election", "stopped"),
    [
        pytest.param(6, "refused", "1000", True, id="both ports are closed"),
        pytest.param(6, "open", "1000", True, id="it still drains open watches"),
        pytest.param(14, "open", "1000", False, id="only the client port stays closed: a firewall"),
        pytest.param(14, "open", "5000", True, id="a long election timeout drains for longer"),
        pytest.param(14, "open", "", True, id="so may one that no flag shows"),
        pytest.param(22, "open", "", False, id="but not for ever"),
    ],
)
def test_member_that_still_serves_its_peers_drains_for_as_long_as_requests_may_take(
    seconds: float, peer: str, election: str, stopped: bool
) -> None:
    ports = {
        port: ago(*((at, state) for at in (seconds - 0.1, 3, 0.4)))
        for port, state in (("client", "refused"), ("peer", peer))
    }
    told: Signals = {DISCONNECT: ago((seconds, 1.0)), PORT_STATE: ports}
    told = {**told, FLAGS: ago((0.4, (("election-timeout", election),)))}

    seen = window({"m2": told}, away={"m2": refused(seconds)})

    assert (graceful_shutdown_age(seen, "m2") is not None) is stopped


def test_member_did_not_restart_when_a_firewall_lets_its_clients_in_again() -> None:
    client = ago((23, "refused"), (4, "refused"), (3, "refused"), (0.4, "open"))
    ports = {"client": client, "peer": ago(*((at, "open") for at in (23, 4, 3, 0.4)))}

    seen = window({"m2": {DISCONNECT: ago((24, 1.0)), PORT_STATE: ports}})

    assert graceful_shutdown_age(seen, "m2") is None


def test_graceful_shutdown_is_info() -> None:
    seen = window({"m2": {DISCONNECT: ago((5, 1.0))}}, away={"m2": refused(5.5)})

    assert found(member_stopped, seen) == [("m2", "info")]


@pytest.mark.parametrize(
    ("back_for", "said"),
    [
        pytest.param(9, [("m2", "info")], id="it may still catch up"),
        pytest.param(11, [], id="it is settled"),
    ],
)
def test_member_counts_as_restarting_for_a_while_after_its_return(
    back_for: float, said: list[tuple[str, str]]
) -> None:
    responses = ago((30.5, "m1"), *((back_for - i / 2, "m1") for i in range(2 * back_for)))
    seen = window(
        {"m2": {DISCONNECT: ago((30, 1.0)), RAFT_LEAD: responses}},
        targets=[look("status", "m2", since=back_for)],
    )
    seen = after_absence(seen, "m2", MemberAbsence(returned_at=NOW - back_for))

    assert found(member_stopped, seen) == said


@pytest.mark.parametrize(
    ("lists", "said"),
    [
        pytest.param(ago((30, listed("m1 m2 m3"))), [], id="nobody left"),
        pytest.param(
            ago((30, listed("m1 m2 m3 m9")), (25, listed("m1 m2 m3"))),
            [("cluster", "info")],
            id="m9 was removed",
        ),
        pytest.param(
            ago((300, listed("m1 m2 m9")), (290, listed("m1 m2")), (100, listed("m1 m2 m3"))),
            [("cluster", "info")],
            id="m3 has just taken its place",
        ),
        pytest.param(
            ago((300, listed("m1 m2 m9")), (290, listed("m1 m2")), (200, listed("m1 m2 m3"))),
            [],
            id="that is over, and excuses nothing more",
        ),
        pytest.param(ago((1, listed("m1 m2 m3 m9"))), [], id="m9 was added a moment ago"),
        pytest.param(ago((30, listed("m1 m2"))), [], id="m3 was added"),
        pytest.param(
            ago((700, listed("m1 m9")), (5, listed("m1"))), [], id="m9 was removed long ago"
        ),
    ],
)
def test_removed_member_is_probably_replaced(lists: Seen, said: list[tuple[str, str]]) -> None:
    assert found(membership_changing, window({"m1": {MEMBER_LIST: lists}}, began=900)) == said


@pytest.mark.parametrize(
    ("transferee", "said"),
    [
        pytest.param(ago((5, ""), (1, "")), [], id="to nobody"),
        pytest.param(ago((5, "m2"), (1, "")), [("cluster", "info")], id="to m2"),
        pytest.param(ago((30, "m2"), (1, "")), [], id="long ago"),
    ],
)
def test_leadership_transfer_is_info(transferee: Seen, said: list[tuple[str, str]]) -> None:
    assert found(leader_transferred, window({"m1": {LEAD_TRANSFEREE: transferee}})) == said


@pytest.mark.parametrize(
    ("starts", "times"),
    [
        pytest.param([10.0, 10.0], 0, id="one start"),
        pytest.param([10.0, 20.0, 20.0, 30.0], 2, id="two more"),
    ],
)
def test_restarts_are_counted_by_process_start_time(starts: Seen, times: int) -> None:
    assert process_restarts(window({"m1": {PROCESS_START: starts}}), "m1", 60.0) == times


def test_no_restart_without_process_start_time() -> None:
    assert process_restarts(window(), "m1", 60.0) == 0


@pytest.mark.parametrize("first", range(2, 6))
def test_the_named_removal_does_not_depend_on_the_hash_seed(first: int) -> None:
    members = tuple(Member(f"m{n}", f"m{n}", (), ()) for n in (1, *range(9, first - 1, -1)))
    lists = ago((20, MemberList(members, True)), (1, MemberList(members[:1], True)))

    (finding,) = membership_changing(window({"m1": {MEMBER_LIST: lists}}, members="m1"))

    assert finding.summary.startswith(f"m{first} was removed")


@pytest.mark.parametrize("last_listed", [2, 16, 300])
def test_the_last_list_with_a_member_does_not_date_its_removal(last_listed: float) -> None:
    lists = ago((last_listed, listed("m1 m2 m3 m9")), (1, listed("m1 m2 m3")))

    (finding,) = membership_changing(window({"m1": {MEMBER_LIST: lists}}))

    assert finding.summary == "m9 was removed from the cluster, probably to be replaced"
