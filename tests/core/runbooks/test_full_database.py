"""The steps for NOSPACE say what fills the database, and end the outage as they are printed."""

import pytest

from etcdscope.core.runbooks import full_database
from etcdscope.core.runbooks.full_database import _deletion
from etcdscope.core.runbooks.live_data import from_sample, has_been_cleaned_up
from etcdscope.model.changes.summary import ChangeRow, ChangeSummary, ChangeTotal
from etcdscope.model.incident import Step
from etcdscope.model.persisted import QuotaFiller
from etcdscope.model.remedy import Procedure, offer_fix
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.deletion import KeyDeletion
from etcdscope_lab.spec import MIB

VALUE = 100_000
IN_USE = 1_000 * VALUE


def sample(*, writes=100, created=100, deletions=0, uncompacted=1_000, **row):
    """Return the summary of the latest revisions, all by one writer."""
    sizes = {"writes": writes, "bytes": writes * VALUE, "deletions": deletions}
    loudest = ChangeRow(created=created, **sizes, **row)
    return ChangeSummary(
        from_revision=5_000 - writes - deletions,
        to_revision=5_000,
        oldest_revision=5_000 - uncompacted,
        loudest=loudest,
        rows=(loudest,),
        resources=(ChangeTotal("/a/", **sizes),),
        **sizes,
    )


@pytest.mark.parametrize(
    ("changes", "keys", "share"),
    [
        pytest.param(sample(), 1_000, 1.0, id="only new keys"),
        pytest.param(sample(uncompacted=100), 0, 1.0, id="new keys since the last scrape"),
        pytest.param(sample(created=0), 10, 0.0, id="only rewrites"),
        pytest.param(sample(deletions=100, uncompacted=2_000), 10, 0.0, id="created and deleted"),
        pytest.param(sample(created=0, uncompacted=100), 900, 0.9, id="rewrites, but compacted"),
        pytest.param(sample(writes=0, created=0, deletions=1_000), 5, 0.0, id="just deleted"),
        pytest.param(sample(), 110, None, id="new keys after a long history"),
    ],
)
def test_live_data_is_estimated_from_the_latest_changes(changes, keys, share):
    live = from_sample(changes, IN_USE, keys)

    assert (live if live is None else round(live / IN_USE, 1)) == share


@pytest.mark.parametrize(
    ("changes", "listed", "deleted"),
    [
        (sample(prefix="/jobs/"), "get --prefix /jobs/ --keys-only", "del --prefix /jobs/"),
        (
            sample(resource="configmaps", namespace="shop", writer="leaky"),
            '$2 == "leaky"',
            "xargs -r kubectl delete configmaps -n shop ",
        ),
        (
            sample(resource="widgets.acme.io", namespaces=3, writer="leaky"),
            "kubectl get widgets.acme.io -A ",
            "xargs -r -L1 kubectl delete widgets.acme.io --wait",
        ),
    ],
)
def test_what_the_writer_has_created_is_listed_before_it_is_deleted(changes, listed, deleted):
    listing, deletion = _deletion(changes)

    assert (listed in listing.run, deleted in deletion.run) == (True, True)


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param(None, id="no summary"),
        pytest.param(sample(prefix="/"), id="all keys"),
        pytest.param(sample(prefix="/a b/"), id="a prefix that a shell would split"),
        pytest.param(sample(prefix="/jobs/", created=0), id="the writer only rewrites"),
        pytest.param(sample(resource="secrets", namespaces=9), id="all secrets of any writer"),
        pytest.param(sample(resource="pods", namespace="a", writer="it's"), id="an odd writer"),
    ],
)
def test_no_command_deletes_what_cannot_be_told_from_other_data(changes):
    assert [step.run for step in _deletion(changes)] == [
        "etcdscope registry --endpoints {endpoints}",
        "",
    ]


@pytest.mark.parametrize(("keys", "cleaned_up"), [(2_630, False), (2_600, False), (2_400, True)])
def test_the_estimate_is_outdated_once_the_filling_keys_are_gone(keys, cleaned_up):
    filler = QuotaFiller("/filler/", key_bytes=64_000, peak_keys=2_630, peak_bytes=16 * MIB)

    assert has_been_cleaned_up([filler], keys) is cleaned_up


@pytest.mark.parametrize(("lost", "warned"), [(1_200, True), (3, False)])
def test_a_snapshot_comes_right_before_a_compaction_that_makes_a_deletion_final(
    lost, warned, monkeypatch
):
    deletion = KeyDeletion(revision=255, lost=lost, keys_before=2_400, keys_after=1_200)
    monkeypatch.setattr(full_database, "last_deletion", lambda _: deletion)
    steps = (Step("Stop the writer."), offer_fix(Procedure.RECLAIM_SPACE))

    first, *between, last = full_database.with_deleted_keys_saved(Window(), steps, direct=True)

    assert (first, last) == steps
    assert [("after revision 255" in one.say, "backup save" in one.run) for one in between] == (
        [(True, True)] * warned
    )
