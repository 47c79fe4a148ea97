"""A deletion that an outage follows. tests/system/live/test_deletions.py compares real keys."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from tests.core.detect.windows import NOW, window

from etcdscope.agent.sources import deletions
from etcdscope.agent.sources.deletions import DeletionSource
from etcdscope.agent.sources.registry import deleted_keys
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.detect.families.database.deletions import keys_deleted
from etcdscope.model import signal as signals
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.values.deletion import DELETIONS_ENDPOINT, KeyDeletion


class Member(DeletionSource):
    """The source with its only member, which answers a comparison unless it is down."""

    def __init__(self):
        self.window, self.at, self.is_down, self.compared = window(members="m1"), NOW, False, []
        super().__init__(None, self, lambda: self.window, lambda: keys_deleted.limits, tuple)

    def now(self):
        return self.at

    async def scrape(self, after, keys, revision, *, started, compacted=0):
        self.at += after
        values = {
            signals.KEYS: keys,
            signals.CURRENT_REVISION: revision,
            signals.COMPACT_REVISION: compacted,
            signals.LEASES_REVOKED: 0,
            signals.PROCESS_START: started,
        }
        seen = tuple(Observation(signal, float(value)) for signal, value in values.items())
        scrape = Reading(SourceName.METRICS, "http://m1:2379", self.at, 0.0, "m1", seen)
        self.window = slide(self.window, [scrape], self.at)
        if self.when_needed():
            reading = await self.read(DELETIONS_ENDPOINT, self.at)
            self.window = slide(self.window, [reading], self.at)

    async def _compare(self, drop, revision, *, is_new):
        if self.is_down:
            raise EtcdError(Failure.REFUSED, "Connection refused.")
        self.compared.append(revision)
        return KeyDeletion(revision=revision, lost=750, keys_before=1000, keys_after=250)


async def crashed_after_a_deletion(*, was_scraped):
    member = Member()
    await member.scrape(5, 1000, 100, started=1)
    member.is_down = True
    if was_scraped:
        await member.scrape(5, 250, 101, started=1)
    member.is_down = False
    return member


@pytest.mark.parametrize("down_seconds", [65, 3600])
@pytest.mark.parametrize("was_scraped", [False, True])
async def test_a_deletion_is_reported_after_an_outage_of_any_length(was_scraped, down_seconds):
    member = await crashed_after_a_deletion(was_scraped=was_scraped)

    await member.scrape(down_seconds, 250, 101, started=NOW)
    for _ in range(3):
        await member.scrape(5, 250, 101, started=NOW)

    assert member.compared == [100]
    assert [str(finding.severity) for finding in keys_deleted(member.window)] == ["critical"]


@pytest.mark.parametrize(("revision", "compacted"), [(60, 0), (10**9, 10**9)])
@pytest.mark.parametrize("was_scraped", [False, True])
async def test_a_restore_is_no_deletion(was_scraped, revision, compacted):
    member = await crashed_after_a_deletion(was_scraped=was_scraped)

    await member.scrape(3600, 250, revision, started=NOW, compacted=compacted)

    assert (member.compared, keys_deleted(member.window)) == ([], [])


@pytest.mark.parametrize(
    ("version", "keys_only"), [("3.6.18", True), ("3.7.0", False), ("3.8.0", False), ("", False)]
)
async def test_values_are_read_unless_the_keys_alone_are_known_to_show_their_leases(
    monkeypatch, version, keys_only
):
    asked = []

    def comparison(reader, **options):
        asked.append(options["keys_only"])
        raise EtcdError(Failure.REFUSED, "Connection refused.")

    monkeypatch.setattr(deleted_keys, "KeyComparison", comparison)
    monkeypatch.setattr(deletions, "filler_prefixes", lambda *_: ())
    seen = window({"m1": {signals.VERSION: version}}, members="m1")
    source = DeletionSource(
        lambda *_: nullcontext(), Member(), lambda: seen, lambda: keys_deleted.limits, tuple
    )

    with pytest.raises(EtcdError):
        await source._compare(SimpleNamespace(member="m1"), 100, is_new=True)

    assert asked == [keys_only]
