"""The quota, and what fills the database."""

import pytest
from tests.core.detect.windows import NOW, Signals, ago, found, window

from etcdscope.core.detect.families.database.space import (
    db_fragmented,
    db_size_uneven,
    quota_exhausted,
    quota_near,
)
from etcdscope.model.cluster import Alarm
from etcdscope.model.signal import (
    ALARMS,
    COMPACT_REVISION,
    CURRENT_REVISION,
    DB_BYTES,
    DB_IN_USE_BYTES,
    DEFRAG_INFLIGHT,
    KEYS,
    OPEN_READS,
    PROCESS_START,
    QUOTA_BYTES,
    STATUS_ERRORS,
)
from etcdscope.model.text.formatting import mib

MIB = 2.0**20
NOSPACE = f"memberID:{0x10E5:d} alarm:NOSPACE "


def db(size: float, in_use: float | None = None, quota: float = 1000) -> Signals:
    """Return sizes in MiB."""
    used = {DB_IN_USE_BYTES: in_use * MIB} if in_use is not None else {}
    return {DB_BYTES: size * MIB, QUOTA_BYTES: quota * MIB} | used


@pytest.mark.parametrize(
    ("errors", "expected"),
    [
        pytest.param((), [], id="no alarm"),
        pytest.param(("etcdserver: no leader",), [], id="another error"),
        pytest.param(("memberID:0 alarm:CORRUPT ",), [], id="another alarm"),
        pytest.param((NOSPACE,), [("10e5", "critical")], id="NOSPACE names its member"),
        pytest.param(("alarm:NOSPACE ",), [("cluster", "critical")], id="NOSPACE names nobody"),
    ],
)
def test_quota_is_exhausted_when_the_alarm_is_raised(
    errors: tuple[str, ...], expected: list[tuple[str, str]]
) -> None:
    reported: Signals = {STATUS_ERRORS: errors}

    assert found(quota_exhausted, window({"m1": reported, "m2": reported})) == expected


def test_member_behind_the_alarm_is_learnt_from_the_alarm_list() -> None:
    reported: Signals = {STATUS_ERRORS: ("alarm:NOSPACE",), ALARMS: (Alarm("NOSPACE", "m2"),)}

    assert found(quota_exhausted, window({"m1": reported})) == [("m2", "critical")]


@pytest.mark.parametrize(
    ("in_use", "why"),
    [
        pytest.param(100, "defragmenting helps", id="free pages"),
        pytest.param(900, "live data and history", id="data"),
    ],
)
def test_exhausted_quota_says_what_fills_it(in_use: float, why: str) -> None:
    (finding,) = quota_exhausted(
        window({"m1": {STATUS_ERRORS: ("alarm:NOSPACE",)} | db(1000, in_use)})
    )

    assert why in finding.summary


@pytest.mark.parametrize(
    ("size", "expected"),
    [
        pytest.param(800, [], id="at the limit"),
        pytest.param(801, [("m1", "warning")], id="just past it"),
        pytest.param(950, [("m1", "warning")], id="at the second limit"),
        pytest.param(951, [("m1", "critical")], id="past that"),
    ],
)
def test_quota_is_near_by_physical_size(size: float, expected: list[tuple[str, str]]) -> None:
    assert found(quota_near, window({"m1": db(size, 10)})) == expected


def test_quota_is_not_judged_where_it_is_not_known() -> None:
    assert found(quota_near, window({"m1": {DB_BYTES: 1e12}})) == []


def test_several_members_near_their_quota_are_one_matter() -> None:
    seen = window({"m1": db(810), "m2": db(960), "m3": db(100)})

    (finding,) = quota_near(seen)

    assert finding.subject.kind == "cluster"
    assert finding.severity.name == "CRITICAL"
    assert "m2 uses 96%" in finding.summary
    assert finding.summary.endswith("(also m1)")


@pytest.mark.parametrize(
    ("told", "expected"),
    [
        pytest.param(db(400, 200), [], id="half in use is at the limit"),
        pytest.param(db(400, 199), [("m1", "warning")], id="less than half"),
        pytest.param(db(60, 11), [], id="too little to matter: a twentieth of the quota"),
        pytest.param(db(60, 9), [("m1", "info")], id="just enough to mention"),
        pytest.param(db(250, 20), [("m1", "warning")], id="a quarter of the quota"),
        pytest.param(db(400, 10) | {DEFRAG_INFLIGHT: 1.0}, [], id="being defragmented"),
        pytest.param(db(400), [], id="size in use is not known"),
    ],
)
def test_database_is_fragmented_when_most_of_it_is_free_pages(
    told: Signals, expected: list[tuple[str, str]]
) -> None:
    assert found(db_fragmented, window({"m1": told})) == expected


FREED: Signals = {DB_IN_USE_BYTES: ago((60.0, 390 * MIB), (5.0, 380 * MIB), (0.1, 20 * MIB))}
FREED_MORE: Signals = {DB_IN_USE_BYTES: ago((60.0, 590 * MIB), (0.1, 20 * MIB))}


@pytest.mark.parametrize(
    ("told", "expected"),
    [
        pytest.param(db(400) | FREED, [("m1", "info")], id="compacted a moment ago"),
        pytest.param(db(600) | FREED_MORE, [("m1", "warning")], id="but half of the quota is gone"),
    ],
)
def test_pages_that_became_free_of_late_are_a_note(
    told: Signals, expected: list[tuple[str, str]]
) -> None:
    assert found(db_fragmented, window({"m1": told})) == expected


@pytest.mark.parametrize(
    ("told", "aftermath"),
    [
        pytest.param(db(600) | FREED_MORE, True, id="it was full until a compaction"),
        pytest.param(db(900) | FREED, False, id="it is fragmented between all compactions"),
        pytest.param(db(600, 20), False, id="nothing was freed lately"),
    ],
)
def test_compaction_of_a_full_database_is_its_repair(told: Signals, aftermath: bool) -> None:
    assert [f.aftermath for f in db_fragmented(window({"m1": told}))] == [aftermath]


@pytest.mark.parametrize(
    ("m3", "expected"),
    [
        pytest.param(db(210, 100), [], id="twice the size is at the limit"),
        pytest.param(db(300, 100), [("m3", "info")], id="thrice, far from the quota"),
        pytest.param(db(600, 100), [("m3", "warning")], id="more than half of the quota"),
        pytest.param(db(600, 500), [], id="it holds more, so it is no matter of files"),
        pytest.param(db(105, 100, quota=250), [("cluster", "warning")], id="another quota"),
        pytest.param(db(600, 100) | {DEFRAG_INFLIGHT: 1.0}, [], id="being defragmented"),
        pytest.param(db(600, 100) | {PROCESS_START: NOW - 60}, [], id="a round of restarts"),
    ],
)
def test_sizes_are_uneven_when_one_file_is_twice_the_others(
    m3: Signals, expected: list[tuple[str, str]]
) -> None:
    even = db(105, 100)

    assert found(db_size_uneven, window({"m1": even, "m2": even, "m3": m3})) == expected


def test_round_of_defragmentations_is_waited_for() -> None:
    done = db(0, 100) | {DB_BYTES: ago((300.0, 600 * MIB), (290.0, 105 * MIB), (0.1, 105 * MIB))}
    left = db(600, 100)

    assert found(db_size_uneven, window({"m1": done, "m2": done, "m3": left})) == []


def test_a_defragmented_database_under_nospace_is_not_called_full():
    (finding,) = quota_exhausted(window({"m1": {STATUS_ERRORS: ("alarm:NOSPACE",)} | db(100, 90)}))

    assert finding.summary == (
        "The cluster refuses writes: the NOSPACE alarm is still set, although the database of m1 is"
        " at 10% of its quota"
    )


def test_exhausted_quota_of_one_member_alone_says_so() -> None:
    alarm: Signals = {STATUS_ERRORS: ("alarm:NOSPACE",), ALARMS: (Alarm("NOSPACE", "m3"),)}
    seen = window({"m1": alarm | db(105), "m2": db(105), "m3": alarm | db(250, 240, quota=250)})

    (finding,) = quota_exhausted(seen)

    assert "the others use at most 10% of their quotas" in finding.summary
    assert "its quota is only 250 MiB, theirs 1000 MiB" in finding.summary


def test_exhausted_quota_names_a_read_transaction_that_pins_old_pages() -> None:
    alarm: Signals = {STATUS_ERRORS: ("alarm:NOSPACE",), ALARMS: (Alarm("NOSPACE", "m3"),)}
    pinned = alarm | db(1000, 990) | {OPEN_READS: 2.0}

    (finding,) = quota_exhausted(window({"m1": alarm | db(400, 300), "m3": pinned}))

    assert "An open read transaction pins 690 MiB of old pages" in finding.summary


@pytest.mark.parametrize(
    ("size", "expected"),
    [
        pytest.param(300 * MIB, "300 MiB", id="MiB"),
        pytest.param(1.5 * 2**30, "1.5 GiB", id="GiB with a digit"),
        pytest.param(20 * 2**30, "20 GiB", id="many GiB"),
    ],
)
def test_sizes_are_printed_as_people_read_them(size: float, expected: str) -> None:
    assert mib(size) == expected


@pytest.mark.parametrize("detector", [quota_near, quota_exhausted], ids=lambda one: one.id)
@pytest.mark.parametrize(
    ("compacted", "keys", "says", "needs_compaction"),
    [
        (0, 3, " mostly history, 6000 uncompacted revisions of 3 keys, and nothing was ever", True),
        (0, 1, " mostly history, 6000 uncompacted revisions of 1 key, and nothing was ever", True),
        (1000, 900, "or mostly history, 5000 uncompacted revisions of 900 keys", True),
        pytest.param(0, 5000, "", True, id="few old revisions, which may be large"),
        pytest.param(0, 5999, "", False, id="no key was ever rewritten"),
        pytest.param(5990, 3, "", False, id="just compacted"),
    ],
)
def test_a_quota_full_of_old_revisions_needs_compaction(
    detector, compacted, keys, says, needs_compaction
):
    history = {CURRENT_REVISION: 6000.0, COMPACT_REVISION: float(compacted), KEYS: float(keys)}
    seen = {STATUS_ERRORS: ("alarm:NOSPACE",)} | db(900, 890) | history

    (finding,) = detector(window({"m1": seen}))

    steps = detector.runbook_variants.get(finding.variant, detector.runbook)
    assert says in finding.summary
    assert ("mostly history" in finding.summary) == bool(says)
    assert ("a few large keys, or mostly" in finding.summary) == says.startswith("or ")
    assert any("--auto-compaction-retention" in step.say for step in steps) == needs_compaction
