"""keys-deleted. tests/system/live/test_deletions.py compares the keys of a real etcd."""

import pytest
from tests.core.detect.windows import ago, found, window

from etcdscope.core.detect.facts.deletions import compacted_loss, key_drop
from etcdscope.core.detect.families.database.deletions import keys_deleted
from etcdscope.core.diagnose.placeholders import fill_step, placeholder_values
from etcdscope.model import signal as signals
from etcdscope.model.finding import BlindSpot
from etcdscope.model.records import replace
from etcdscope.model.values.deletion import DELETIONS_ENDPOINT, KeyDeletion

DELETION = KeyDeletion(revision=4000, lost=750, keys_before=1000, keys_after=250)
FALLS = [1000, 250, 250]


def scraped(keys, members="m1 m2 m3", every=5.0, **more):
    seen = {
        signals.KEYS: keys,
        signals.CURRENT_REVISION: list(range(100, 100 + len(keys))),
        signals.LEASES_REVOKED: [0] * len(keys),
    } | {signals.TABLE[name]: values for name, values in more.items()}
    steady = dict.fromkeys(("m1", "m2", "m3"), seen | {signals.KEYS: keys[:1]})
    return window(steady | dict.fromkeys(members.split(), seen), every=every)


def compared(deletion=DELETION, **more):
    member = {signals.TABLE[name]: values for name, values in more.items()}
    return window({DELETIONS_ENDPOINT: {signals.KEY_DELETION: deletion}, "m1": member})


@pytest.mark.parametrize(
    ("seen", "lost"),
    [
        pytest.param(scraped(FALLS), 750, id="at once"),
        pytest.param(scraped(list(range(1000, 699, -25))), 300, id="within a minute"),
        pytest.param(scraped(FALLS, every=60.0), 750, id="rare scrapes"),
        pytest.param(scraped(list(range(1000, 699, -10))), None, id="slowly"),
        pytest.param(scraped([1000, 751]), None, id="a small share"),
        pytest.param(scraped([49, 0]), None, id="few keys"),
        pytest.param(scraped([1000, 250, 990]), None, id="replaced"),
        pytest.param(scraped(FALLS, "m2"), None, id="one member loads a snapshot"),
        pytest.param(scraped(FALLS, current_revision=[90, 5, 6]), None, id="revision went back"),
        pytest.param(scraped(FALLS, process_start=[1, 90, 90]), None, id="restored with a bump"),
        pytest.param(
            scraped(FALLS, process_start=[1, 90, 90], compact_revision=101),
            None,
            id="restored and marked as compacted",
        ),
        pytest.param(
            scraped(FALLS, process_start=[1, 90, 90], compact_revision=50),
            750,
            id="crashed after the deletion",
        ),
    ],
)
def test_only_a_large_drop_leads_to_a_comparison(seen, lost):
    drop = key_drop(seen, keys_deleted.limits)

    assert (drop and drop.lost) == lost
    assert keys_deleted(seen) == []


@pytest.mark.parametrize(("lost", "expected"), [(249, []), (250, [("cluster", "critical")])])
def test_the_keys_without_a_lease_decide(lost, expected):
    assert found(keys_deleted, compared(replace(DELETION, lost=lost))) == expected


@pytest.mark.parametrize(
    ("lost", "routine", "severity"),
    [
        pytest.param(6000, 6000, "info", id="pods and jobs"),
        pytest.param(6300, 6000, "info", id="with some of their ConfigMaps"),
        pytest.param(6700, 6000, "critical", id="with a quarter of the rest"),
        pytest.param(8800, 8500, "critical", id="everything, of which most were pods"),
    ],
)
def test_objects_that_come_and_go_are_a_note_and_hide_no_loss(lost, routine, severity):
    deletion = KeyDeletion(lost=lost, routine=routine, keys_before=8800, keys_after=8800 - lost)

    assert found(keys_deleted, compared(deletion)) == [("cluster", severity)]


@pytest.mark.parametrize(
    ("lost", "severity"),
    [
        pytest.param(700, "info", id="only those"),
        pytest.param(720, "info", id="and a few others"),
        pytest.param(775, "critical", id="and a quarter of the rest"),
    ],
)
def test_what_filled_the_quota_is_a_note_and_hides_no_loss(lost, severity):
    deletion = KeyDeletion(lost=lost, filler=700, keys_before=1000, keys_after=1000 - lost)

    assert found(keys_deleted, compared(deletion)) == [("cluster", severity)]


def test_after_the_compaction_no_step_needs_the_history():
    (finding,) = keys_deleted(compared(compact_revision=4001))

    commands = [step.run for step in keys_deleted.runbook_variants[finding.variant] if step.run]
    assert commands
    assert all("--from-snapshot" in one and "--from-revision" not in one for one in commands)
    assert not keys_deleted(compared(compact_revision=4000))[0].variant


def test_a_deletion_that_is_compacted_at_once_may_be_a_clean_up():
    seen = scraped(FALLS, compact_revision=101)

    assert found(keys_deleted, seen) == [("cluster", "info")]
    assert keys_deleted(seen)[0].summary.endswith("etcdscope cannot tell whether it was one")


def test_keys_that_cannot_be_read_may_be_pruned_pods():
    (finding,) = keys_deleted(replace(scraped(FALLS, every=15.0), interval=15.0))

    assert "deleted; etcdscope cannot tell which, so it may be a clean-up" in finding.summary


@pytest.mark.parametrize(
    ("more", "lost"),
    [
        pytest.param({}, 990, id="no reason"),
        pytest.param({"leases_revoked": [0, 1, 1]}, None, id="a lease ended"),
        pytest.param({"db_bytes": [90, 90, 1], "quota_bytes": 100}, None, id="near the quota"),
        pytest.param({"db_bytes": [2**30] * 3}, None, id="may yet be defragmented"),
        pytest.param({"db_bytes": [2**30, 2**30, 1], "every": 25.0}, None, id="defragmented"),
        pytest.param({"db_bytes": [2**30] * 3, "every": 25.0}, 990, id="not defragmented"),
    ],
)
def test_nearly_all_keys_are_a_clean_up_only_with_a_reason(more, lost):
    seen = scraped([1000, 10, 10], compact_revision=101, **more)

    loss = compacted_loss(seen, key_drop(seen, keys_deleted.limits))

    assert (loss and loss.lost) == lost


@pytest.mark.parametrize(
    ("revoked", "blind"), [([3, 3, 3], False), ([3, 4, 4], True), ([3, 3, 4], True)]
)
def test_through_prometheus_a_lease_that_ends_makes_a_blind_spot(revoked, blind):
    seen = replace(scraped(FALLS, every=15.0, leases_revoked=revoked), interval=15.0)

    assert [isinstance(one, BlindSpot) for one in keys_deleted.evaluate(seen)] == [blind]


def minutes(value):
    return ago(*((60.0 * (40 - minute), value(minute)) for minute in range(41)))


RETENTION = ("auto-compaction-retention", "8")
COMPACTS = {
    "current_revision_long": minutes(lambda minute: 100 * minute),
    "compact_revision_long": minutes(lambda minute: 100 * (minute // 10 * 10 - 20)),
}


@pytest.mark.parametrize(
    ("seen", "words"),
    [
        (compared(), "no schedule is known"),
        (compared(replace(DELETION, kubernetes=True)), "5 to 10 min after"),
        (compared(flags=(RETENTION,)), "expected 8h after"),
        (compared(flags=(RETENTION, ("auto-compaction-mode", "revision"))), "8 more revisions"),
        (compared(**COMPACTS), "expected 19 min to 30 min after"),
        (compared(compact_revision=4000), "Revision 4000 has them"),
        (compared(compact_revision=4001), "only a snapshot"),
    ],
)
def test_the_summary_says_how_long_the_history_lasts(seen, words):
    assert words in keys_deleted(seen)[0].summary


def test_the_summary_counts_deleted_keys_that_exist_again():
    (finding,) = keys_deleted(compared(replace(DELETION, recreated=90)))

    assert "; 90 more were deleted and have been created again. Revision" in finding.summary


@pytest.mark.parametrize(("prefix", "word"), [("/app/", "/app/"), ("", "''"), ("/$(id)/", "''")])
def test_the_command_holds_no_key_that_a_shell_would_interpret(prefix, word):
    values = placeholder_values(compared(replace(DELETION, prefix=prefix)))[""]

    assert f" --prefix {word} --endpoints" in fill_step(keys_deleted.runbook[1], values).run
