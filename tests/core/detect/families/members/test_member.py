"""One member is down or frozen; look-alikes told apart."""

import pytest
from tests.core.detect.silent import (
    CLIENTS_REFUSED,
    CLOSED,
    CLOSED_LONG,
    DARK,
    FOLLOWS,
    HEARS_M2,
    LEADS,
    LOST_M2,
    OPEN,
    ORDERLY,
    without_m2,
)
from tests.core.detect.windows import Signals, ago, found, look, refused, timing_out, window

from etcdscope.core.detect.families.members.member import member_down, member_frozen
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    CONNECT_SECONDS,
    DISCONNECT,
    LOOP_LAG,
    PEER_RECEIVED_BYTES,
    POD_POLL_INTERVAL,
    PORT_STATE,
    PROC_STATE,
    STATUS_SECONDS,
)
from etcdscope.model.timeseries.window import Window

LOST_PACKET: Signals = {
    PORT_STATE: {"client": ago((0.8, "open"), (0.1, "silent")), "peer": ago((0.1, "silent"))}
}
FAR: Signals = {CONNECT_SECONDS: [0.08, 0.12, 0.16] * 5}


@pytest.mark.parametrize(
    ("seen", "down"),
    [
        pytest.param(without_m2(CLOSED), True, id="both ports refuse"),
        pytest.param(without_m2(CLIENTS_REFUSED), False, id="its peer port answers still"),
        pytest.param(without_m2(CLOSED, seconds=0.2), True, id="at once: a refusal is proof"),
        pytest.param(without_m2(CLOSED_LONG, HEARS_M2), False, id="a peer hears it: it lives"),
        pytest.param(without_m2(CLOSED | ORDERLY), False, id="it took its leave"),
        pytest.param(without_m2(OPEN), False, id="its port is open"),
        pytest.param(without_m2(DARK, LOST_M2), True, id="silent, and its peer lost it"),
        pytest.param(without_m2(DARK), False, id="silent, and nobody can tell"),
        pytest.param(without_m2(DARK, HEARS_M2), False, id="silent to us alone"),
        pytest.param(without_m2(DARK, LOST_M2, seconds=1.0), False, id="silent for a moment"),
        pytest.param(without_m2(LOST_PACKET, LOST_M2), False, id="one probe got lost"),
        pytest.param(
            without_m2({PORT_STATE: {"client": "silent", "peer": "open"}}, LOST_M2),
            False,
            id="its host answers on the other port",
        ),
        pytest.param(window({"m2": CLOSED}, unstarted="m2"), False, id="it never ran"),
    ],
)
def test_member_is_down_if_its_process_or_host_is(seen: Window, down: bool) -> None:
    assert found(member_down, seen) == ([("m2", "warning")] if down else [])


def test_member_with_an_open_port_that_does_not_answer_is_starting() -> None:
    """etcd listens before it has read its log: that is neither frozen nor back."""
    ports: Signals = {PORT_STATE: {"client": ago((8, "refused"), (1, "open"))}}
    seen = without_m2(ports, seconds=9.0)

    (finding,) = member_down(seen)

    assert finding.summary.startswith("m2 is starting: its port is open, but it has not answered")
    assert found(member_frozen, seen) == []


def test_member_that_does_not_return_after_a_shutdown_is_down() -> None:
    told = CLOSED | {DISCONNECT: ago((305.0, 1.0))}

    (finding,) = member_down(without_m2(told, seconds=305.0))

    assert "connection refused, 305 s after a graceful shutdown" in finding.summary


@pytest.mark.parametrize(
    ("seen", "frozen"),
    [
        pytest.param(without_m2(OPEN), True, id="it accepts, and says nothing"),
        pytest.param(without_m2(LOST_PACKET), True, id="one probe got lost"),
        pytest.param(without_m2(OPEN | FAR, seconds=1.4), False, id="the answer is on its way"),
        pytest.param(without_m2(OPEN, seconds=1.1), False, id="for a moment"),
        pytest.param(without_m2(CLOSED), False, id="its port refuses"),
        pytest.param(without_m2(DARK), False, id="its port is silent"),
        pytest.param(without_m2(OPEN | ORDERLY), False, id="it took its leave"),
        pytest.param(
            window({"m2": OPEN}, members="m1 m2", away={"m1": timing_out(), "m2": timing_out()}),
            False,
            id="nobody answers: it may be we",
        ),
        pytest.param(
            window({"m1": OPEN}, members="m1", away={"m1": timing_out(3.0)}),
            True,
            id="the only one there is",
        ),
    ],
)
def test_member_is_frozen_if_it_accepts_connections_but_does_not_answer(
    seen: Window, frozen: bool
) -> None:
    assert [who for who, _ in found(member_frozen, seen)] == (
        ([seen.members[0].id] if len(seen.members) == 1 else ["m2"]) if frozen else []
    )


@pytest.mark.parametrize(
    "lags",
    [
        pytest.param([0.9, 0.0], id="once"),
        pytest.param([0.5, 0.5], id="again and again"),
    ],
)
def test_own_delay_of_etcdscope_does_not_count_as_silence(lags: list[float]) -> None:
    seen = window({"m2": OPEN, "": {LOOP_LAG: lags}}, away={"m2": timing_out(2.0)}, every=1.0)

    assert found(member_frozen, seen) == []


@pytest.mark.parametrize(("failed", "frozen"), [(6.0, False), (0.1, True)])
def test_member_whose_path_is_mended_is_frozen_only_if_a_later_poll_fails(
    failed: float, frozen: bool
) -> None:
    """A late agent may have no answer yet, seconds after a firewall lets it through again."""
    mended: Signals = {PORT_STATE: {"client": ago((6.0, "silent"), (1.8, "open"), (0.1, "open"))}}
    polls = [look(s, "m2", Failure.TIMEOUT, at=failed, ok=20.0) for s in ("status", "raftvars")]

    seen = window({"m2": mended}, away={"m2": timing_out(20.0)}, targets=polls)

    assert bool(found(member_frozen, seen)) == frozen


@pytest.mark.parametrize(("kubelet_back", "frozen"), [(2.0, False), (9.0, True)])
def test_member_of_a_node_that_returns_has_time_for_a_command_in_its_pod(
    kubelet_back: float, frozen: bool
) -> None:
    probes = ago((131.0, "open"), (kubelet_back, "open"), (0.1, "open"))
    # No command has ended since, and one that times out does not tell its schedule.
    through_pod: Signals = {POD_POLL_INTERVAL: ago((130.0, 3.0)), PORT_STATE: {"client": probes}}

    seen = window({"m2": through_pod}, away={"m2": timing_out(130.0)}, began=200.0)

    assert seen.through_pod(seen.members[1].id)
    assert bool(found(member_frozen, seen)) == frozen


def test_frozen_member_stays_frozen_when_one_probe_is_lost() -> None:
    probes = ago((6.0, "open"), (1.1, "open"), (0.6, "silent"), (0.1, "open"))
    polls = [look(s, "m2", Failure.TIMEOUT, at=0.5, ok=20.0) for s in ("status", "raftvars")]

    seen = window(
        {"m2": {PORT_STATE: {"client": probes}}}, away={"m2": timing_out(20.0)}, targets=polls
    )

    assert found(member_frozen, seen) == [("m2", "warning")]


def test_frozen_member_waits_for_the_probe_that_shows_a_lost_quorum() -> None:
    both = {"m1": timing_out(1.5), "m2": timing_out(1.5)}

    assert found(member_frozen, window({"m2": OPEN}, away=both)) == []
    assert len(found(member_frozen, window({"m1": OPEN, "m2": OPEN}, away=both))) == 2


@pytest.mark.parametrize(("away", "aftermath"), [("m2", False), ("m1 m2", True)])
def test_members_that_start_are_the_aftermath_of_a_lost_quorum(away: str, aftermath: bool) -> None:
    starts: Signals = {PORT_STATE: {"client": ago((4.0, "refused"), (0.1, "open"))}}
    names = away.split()

    seen = window(dict.fromkeys(names, starts), away=dict.fromkeys(names, timing_out(8.0)))

    assert [finding.aftermath for finding in member_down(seen)] == [aftermath] * len(names)


def test_member_that_was_slow_before_may_lack_cpu_instead() -> None:
    quick = member_frozen(without_m2(OPEN | {STATUS_SECONDS: [0.01] * 4}))
    late = member_frozen(without_m2(OPEN | {STATUS_SECONDS: [0.4] * 4}))

    assert quick[0].confidence > 0.9
    assert "cpu-starved" in {r.cause for r in quick[0].ruled_out}
    assert late[0].confidence < 0.9
    assert "cpu-starved" not in {r.cause for r in late[0].ruled_out}


def test_member_that_refuses_the_certificate_is_not_down() -> None:
    """The member answers, only not us."""
    rejected = [look(s, "m2", Failure.TLS_REJECTED, ok=9.0) for s in ("status", "raftvars")]
    seen = window({"m1": LEADS, "m2": OPEN, "m3": FOLLOWS}, targets=rejected)

    assert found(member_down, seen) == []
    assert found(member_frozen, seen) == []


@pytest.mark.parametrize(("last_answer", "may_restart"), [(None, True), (8.0, False)])
def test_a_pod_that_is_down_at_the_first_look_may_be_restarting(last_answer, may_restart):
    signals = {"m1": LEADS, "m2": CLOSED | {POD_POLL_INTERVAL: 3.0}, "m3": FOLLOWS}

    (down,) = member_down(window(signals, away={"m2": refused(last_answer)}, began=10.0))

    steps = member_down.runbook_variants.get(down.variant, member_down.runbook)
    assert ("a restart may be under way" in down.summary) is may_restart
    assert ("check again in a minute" in steps[0].say) is may_restart


def streams(*received: float) -> Signals:
    return {ACTIVE_PEERS: {"m2": 1.0}, PEER_RECEIVED_BYTES: {"m2": [*received]}}


@pytest.mark.parametrize(
    ("silent_for", "m2", "m1", "proven"),
    [
        pytest.param(5.0, {}, {}, True, id="its answers stopped"),
        pytest.param(5.0, {DISCONNECT: ago((4.8, 0.0))}, {}, False, id="it has restarted since"),
        pytest.param(5.0, {DISCONNECT: ago((60.0, 0.0))}, {}, True, id="it restarted earlier"),
        pytest.param(None, {}, {}, False, id="it never answered"),
        pytest.param(None, {PROC_STATE: "T"}, {}, True, id="its process is stopped"),
        pytest.param(None, {}, streams(7, 7, 7, 7), True, id="nothing arrives on an open stream"),
        pytest.param(None, {}, streams(7, 8, 9, 10), False, id="it still sends"),
        pytest.param(None, {}, LOST_M2, False, id="its streams are closed"),
    ],
)
def test_an_open_but_silent_port_is_called_frozen_only_with_evidence(silent_for, m2, m1, proven):
    seen = window(
        {"m1": LEADS | m1, "m2": OPEN | m2, "m3": FOLLOWS}, away={"m2": timing_out(silent_for)}
    )

    [finding] = member_frozen(seen)
    steps = member_frozen.runbook_variants.get(finding.variant, member_frozen.runbook)

    assert finding.summary.startswith("m2 is frozen" if proven else "m2 does not answer")
    assert any("kill -CONT" in step.run for step in steps) == proven
    assert steps[0].run.startswith("ps" if proven else "journalctl")
