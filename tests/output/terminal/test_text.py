"""What `check` and `watch` print."""

import re
from datetime import UTC

import pytest
from rich.cells import cell_len
from rich.text import Text
from tests.output import states
from tests.output.screens import Shows

from etcdscope.model.finding import BlindSpot
from etcdscope.model.incident import Event, EventKind, Incident, Verdict
from etcdscope.model.records import replace
from etcdscope.output.terminal.text import EventPrinter, about_incident, check
from etcdscope.ui.top.headline import headline

CASES: dict[str, tuple[Verdict, tuple[Incident, ...], tuple[BlindSpot, ...], tuple[str, ...]]] = {
    "healthy": (states.healthy(), (), (), ()),
    "leader-killed": (
        states.leader_killed(), (states.LEADER_DOWN, states.LEADER_CHANGED), (), ()
    ),
    "slow-disk": (states.slow_disk(), (states.SLOW_DISK,), (), ()),
    "quorum-lost": (states.quorum_lost(), (states.QUORUM_LOST,), (), ()),
    "unknown": (
        states.unknown(), (), (), ("--endpoints is used, ETCDCTL_ENDPOINTS is not.",)
    ),
    "single-member": (states.healthy(1), (), (), ()),
    "learner": (states.with_learner(), (), (), ()),
    "blind-spot": (states.healthy(), (), (states.METRICS_HIDDEN,), ()),
    "five-members": (states.healthy(5), (), (), ()),
    "unsure": (
        replace(states.slow_disk(), sentence=f"{states.SLOW_DISK.summary} (and 1 more)."),
        (states.SLOW_DISK, states.UNSURE), (), (),
    ),
}  # fmt: skip


def shown(case: str, width: int | None) -> list[Text]:
    verdict, incidents, blind_spots, notices = CASES[case]
    return check(
        verdict, incidents, blind_spots, notices=notices, at=states.AT, width=width, zone=UTC
    )


@pytest.mark.parametrize("case", CASES)
def test_check_as_it_stands_in_a_pipe(case: str, shows: Shows) -> None:
    shows(f"check-{case}", shown(case, None))


@pytest.mark.parametrize("case", CASES)
def test_check_on_80_columns(case: str, shows: Shows) -> None:
    shows(f"check-{case}-80", shown(case, 80))


@pytest.mark.parametrize("width", [60, 80, 120])
@pytest.mark.parametrize("case", CASES)
def test_only_commands_are_wider_than_the_terminal(case: str, width: int) -> None:
    wide = [line.plain for line in shown(case, width) if cell_len(line.plain) > width]

    assert all("etcdctl" in line for line in wide)


@pytest.mark.parametrize("case", CASES)
def test_folding_loses_no_word(case: str) -> None:
    whole, folded = (
        " ".join(" ".join(line.plain for line in shown(case, width)).split())
        for width in (1_000, 60)
    )
    verdict = shown(case, None)[0].plain  # which long output repeats
    whole, folded = (text.removesuffix(f" {verdict}") for text in (whole, folded))

    assert folded.replace(" of quota)", ")") == whole.replace(" of quota)", ")")


@pytest.mark.parametrize("case", CASES)
def test_the_verdict_is_on_the_last_screen_of_a_small_terminal(case):
    lines = shown(case, 80)

    assert lines[0].plain in [line.plain for line in lines[-22:]]


@pytest.mark.parametrize(("began", "has_since"), [(states.AT - 60, False), (states.AT - 5, True)])
def test_check_does_not_take_its_own_start_for_that_of_an_incident(began, has_since):
    lines = check(states.slow_disk(), [states.SLOW_DISK], (), at=states.AT, began=began, zone=UTC)

    assert any("since 06:48:51 UTC (38 s)" in line.plain for line in lines) is has_since


@pytest.mark.parametrize("case", CASES)
def test_the_first_line_is_the_verdict_with_its_shape(case: str) -> None:
    first = shown(case, None)[0]

    assert first.plain[0] in "✓△✖▒"
    assert first.plain[2:] == CASES[case][0].sentence
    assert all("bold" in str(span.style) for span in first.spans)


def test_a_member_keeps_its_mark_whatever_the_order() -> None:
    verdict = states.healthy(5)
    turned = replace(verdict, members=verdict.members[::-1])

    assert [line.plain for line in check(verdict, (), (), at=states.AT)] == [
        line.plain for line in check(turned, (), (), at=states.AT)
    ]


def effects() -> list[Event]:
    at, kinds = states.AT, EventKind
    slow = states.SLOW_DISK
    clearer = replace(slow, confidence=0.99)
    over = replace(slow, closed_at=at + 20, note="Over after 58 s.")
    verdict = states.event(kinds.VERDICT, at + 0.25, verdict=states.slow_disk())
    return [
        states.event(kinds.VERDICT, at - 60, verdict=states.healthy()),
        states.event(kinds.BLIND_SPOT, at - 50, blind_spot=states.METRICS_HIDDEN),
        states.event(kinds.OPENED, at, incident=slow),
        verdict,
        replace(verdict, at=at + 0.5),
        states.event(kinds.CHANGED, at + 1, incident=clearer),
        states.event(kinds.CLOSED, at + 20, incident=over),
        states.event(kinds.VERDICT, at + 20, verdict=states.healthy()),
        states.event(kinds.SIGHTED, at + 30, blind_spot=states.METRICS_HIDDEN),
        states.event(kinds.OPENED, at + 40, incident=states.LEADER_CHANGED),
        states.event(kinds.OPENED, at + 86_400, incident=states.QUORUM_LOST),
        states.event(kinds.VERDICT, at + 86_400, verdict=states.quorum_lost()),
    ]


@pytest.mark.parametrize("width", [None, 80])
def test_watch_tells_one_thing_after_another(width: int | None, shows: Shows) -> None:
    shows(f"watch-{width or 'piped'}", EventPrinter(UTC).lines(effects(), width))


def test_of_several_clusters_each_line_says_which_and_none_speaks_for_another() -> None:
    telling = EventPrinter(UTC)
    well = states.event(EventKind.VERDICT, states.AT, verdict=states.healthy())
    trouble = states.event(EventKind.OPENED, states.AT, incident=states.LEADER_DOWN)

    reported = [
        "\n".join(line.plain for line in telling.lines([event], None, name))
        for event, name in ((well, "a"), (well, "b"), (well, "a"), (trouble, "b"))
    ]

    assert "2026-11-22 UTC\n06:49:29  ✓ ok        a: etcd is fine." in reported[0]
    assert reported[1].startswith(
        "06:49:29  ✓ ok        b: etcd is fine."
    )  # the day is reported once
    assert not reported[2]
    assert "△ warning   b: m2 is down" in reported[3]


def test_watch_does_not_repeat_the_runbook_while_the_cause_is_the_same() -> None:
    telling = EventPrinter(UTC)
    first = states.event(EventKind.OPENED, states.AT, incident=states.SLOW_DISK)
    again = replace(first, kind=EventKind.CHANGED)
    other = replace(again, incident=replace(states.SLOW_DISK, cause="disk-shared"))

    reported = [
        ["what to do" in line.plain for line in telling.lines([e])] for e in (first, again, other)
    ]

    assert [any(lines) for lines in reported] == [True, False, True]


def test_watch_does_not_say_that_a_member_leads_that_is_down() -> None:
    telling = EventPrinter(UTC)
    down = states.LEADER_DOWN
    killed = replace(states.leader_killed(), leader=states.IDS[1], term=14)
    before = states.with_condition(killed, states.IDS[1], "serving")

    def now(verdict: Verdict) -> str:
        reported = [states.event(EventKind.VERDICT, states.AT, verdict=verdict)]
        return telling.lines(reported)[-1].plain

    telling.lines([states.event(EventKind.OPENED, states.AT, incident=down)])
    gone = states.with_condition(before, states.IDS[1], "down")
    assert "leader m2 (term 14) is down, no successor yet, margin 0" in now(gone)
    hung = states.with_condition(before, states.IDS[1], "stalled")
    assert "leader m2 (term 14) is stalled, no successor yet" in now(hung)
    assert "leader m1 (term 15)" in now(states.leader_killed())
    assert "leader m2 (term 14), margin 0" in now(before)


def test_watch_gives_the_whole_verdict_if_no_incident_explains_it() -> None:
    verdict = states.leader_killed()

    printed = EventPrinter(UTC).lines([states.event(EventKind.VERDICT, states.AT, verdict=verdict)])

    assert printed[-1].plain.endswith(verdict.sentence)


def test_an_outage_is_not_dated_from_the_warning_before_it():
    outage = replace(states.QUORUM_LOST, since=states.AT - 3600, outage_began_at=states.AT - 40)
    over = replace(outage, outage_ended_at=states.AT - 5)

    assert "outage for 40 s" in headline(states.quorum_lost(), [outage], states.AT, 100)[-1].plain
    assert re.search(r"outage since \S+ UTC \(40 s\)", about_incident(outage, states.AT, UTC).plain)
    assert "outage" not in about_incident(over, states.AT, UTC).plain
