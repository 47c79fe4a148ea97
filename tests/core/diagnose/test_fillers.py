"""Which keys count as having filled the quota. tests/system/live/test_deletions.py deletes them."""

import pytest
from tests.core.detect.windows import NOW, window

from etcdscope.core.detect.facts.deletions import KeyDrop, KeyScrape, filler_prefixes
from etcdscope.core.diagnose.fillers import updated_fillers
from etcdscope.core.diagnose.lifecycle.state import Tracking
from etcdscope.core.diagnose.load import with_load
from etcdscope.core.diagnose.tracks import Track
from etcdscope.model.changes.summary import CHANGES_ENDPOINT, ChangeRow, ChangeSummary
from etcdscope.model.finding import CLUSTER, Finding, Severity
from etcdscope.model.persisted import PersistedState, QuotaFiller
from etcdscope.model.records import replace
from etcdscope.model.signal import CHANGES, DB_IN_USE_BYTES, KEYS, REGISTRY
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT, Cell, CountHistory, KeyspaceCount

CREATES = ChangeRow(prefix="/jobs/", keys=20, writes=20, created=20, bytes=20_000)
FILLER = QuotaFiller("/jobs/", key_bytes=1000, peak_keys=1000, peak_bytes=1e6, seen_at=NOW)


def fillers(loudest=None, cells=(), cause="quota-near", severity=Severity.WARNING):
    seen = window(
        {
            "m1": {KEYS: 1000, DB_IN_USE_BYTES: 1e6},
            CHANGES_ENDPOINT: {CHANGES: ChangeSummary(bytes=20_000, loudest=loudest)},
            REGISTRY_ENDPOINT: {REGISTRY: CountHistory((KeyspaceCount(NOW, "m1", 9, cells),))},
        }
    )
    (finding,) = with_load(seen, {}, [Finding(CLUSTER, severity, "Full", detector=cause)])
    return updated_fillers(seen, Tracking({finding.key: Track(finding, NOW, NOW, 1.0)}, at=NOW))


def secrets(namespace, size):
    return Cell("/registry/secrets", "secrets", namespace, keys=100, value_bytes=size)


def test_the_keys_that_the_loudest_writer_creates_fill_the_quota():
    assert fillers(CREATES) == (FILLER,)


@pytest.mark.parametrize(
    ("blamed", "prefixes"),
    [
        pytest.param(fillers(replace(CREATES, created=0)), [], id="rewritten keys"),
        pytest.param(fillers(CREATES, severity=Severity.INFO), [], id="only a note"),
        pytest.param(fillers(CREATES, cause="write-hotspot"), [], id="not about the quota"),
        pytest.param(
            fillers(replace(CREATES, prefix="", namespaces=9, top_key="/registry/a.io/xs/ci/x")),
            ["/registry/a.io/xs/"],
            id="in many namespaces",
        ),
        pytest.param(
            fillers(cells=(secrets("ci", 500_000), secrets("shop", 9_000))),
            ["/registry/secrets/ci/"],
            id="the largest resource, in one namespace",
        ),
        pytest.param(
            fillers(cells=(secrets("ci", 300_000), secrets("shop", 300_000))),
            ["/registry/secrets/"],
            id="the largest resource",
        ),
        pytest.param(fillers(cells=(secrets("ci", 90_000),)), [], id="history fills the database"),
    ],
)
def test_only_evidence_blames_keys(blamed, prefixes):
    assert [filler.prefix for filler in blamed] == prefixes


def remembering(filler):
    return replace(window({"m1": {}}), persisted=PersistedState(fillers=(filler,)))


@pytest.mark.parametrize(("minutes", "kept"), [(29, 1), (31, 0)])
def test_they_are_remembered_for_half_an_hour(minutes, kept):
    seen = remembering(replace(FILLER, seen_at=NOW - 60 * minutes))

    assert len(updated_fillers(seen, Tracking())) == kept


@pytest.mark.parametrize(
    ("key_bytes", "before", "after", "prefixes"),
    [
        pytest.param(1000, 1000, 700, ("/jobs/",), id="large keys"),
        pytest.param(100, 1000, 700, (), id="too small to have filled it"),
        pytest.param(100, 200, 100, ("/jobs/",), id="the end of a slow deletion"),
    ],
)
def test_the_deleted_keys_must_have_taken_space(key_bytes, before, after, prefixes):
    drop = KeyDrop("m1", (KeyScrape(0, before, 1, 0), KeyScrape(5, after, 2, 0)))

    assert filler_prefixes(remembering(replace(FILLER, key_bytes=key_bytes)), drop) == prefixes
