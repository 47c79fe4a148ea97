"""Which snapshots survive, on real files in a directory."""

import asyncio
import errno
import os
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from itertools import count, takewhile
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pyrage import x25519
from tests.agent.sources.test_backups import newest
from tests.clients.etcd.bolt.written import Put, history
from tests.tools.backup.simulated import RIGHT, Cluster
from tests.tools.backup.test_verify import database, flipped

from etcdscope.clients.etcd.snapshot_marks import Mark, mark_of, suspicion_of
from etcdscope.clients.etcd.snapshot_summary import summary_name
from etcdscope.inputs.errors import FileContentError
from etcdscope.tools.backup.directory import BackupDirectory
from etcdscope.tools.backup.fitness import SAMPLED_KEYS
from etcdscope.tools.backup.naming import snapshot_name
from etcdscope.tools.backup.notes import file_notes
from etcdscope.tools.backup.packing import PLAIN, Packing
from etcdscope.tools.backup.results import no_progress
from etcdscope.tools.backup.rotation import Rotation, RotationPolicy
from etcdscope.tools.backup.source_member import choose_member
from etcdscope.tools.backup.verify import check_file

IDENTITY = x25519.Identity.generate()
ENCRYPTED = Packing(compress=True, recipients=[IDENTITY.to_public()])
PACKINGS = [PLAIN, Packing(compress=True), ENCRYPTED, Packing(recipients=ENCRYPTED.recipients)]
in_any_packing = pytest.mark.parametrize("packing", PACKINGS, ids=lambda one: f"db{one.suffix}")


class FailingDirectory(BackupDirectory):
    """Fails at the operation with this number."""

    def __init__(self, path, fails_at):
        super().__init__(path)
        self.fails_at, self.operations = fails_at, count()

    def __getattribute__(self, name):
        does_io = name in ("fetched", "staged", "publish", "summary", "sha256", "write", "delete")
        if does_io and next(self.operations) == self.fails_at:
            raise OSError(errno.EIO, "Input/output error")
        return super().__getattribute__(name)


class Site:
    """The history of a cluster, and its directory of backups."""

    def __init__(self, path, keys=10):
        self.path, self.puts, self.alarm, self.name = path, [], False, "prod"
        self.rotation = None
        self.times = (datetime(2026, 1, 1, tzinfo=UTC) + timedelta(hours=n) for n in count())
        self.write(range(keys))

    def write(self, numbers, value=b"hunter2", lease=0):
        self.puts += [Put(b"key-%d" % number, value, lease=lease) for number in numbers]

    def keys(self):
        return {key for key, value in {p.key: p.value for p in self.puts}.items() if value}

    def snapshot(self):
        alarms = [(b"\x10\x02", b"")] * self.alarm
        return database(key=history(self.puts), members=[(b"1", b"{}")], alarm=alarms)

    def save(
        self, keep=1, packing=PLAIN, accept=False, member="confirmed", fails_at=None, trust=False
    ):
        location = FailingDirectory(self.path, fails_at)
        policy = RotationPolicy(keep, accept, packing, trust)
        self.rotation = rotation = Rotation(location, self.name, next(self.times), policy)
        rotation.read_earlier()
        with rotation.receiving(1) as file:
            file.write_bytes(self.snapshot())
            _, contents = check_file(file, "", no_progress, key_hashes=True)
            name = rotation.store(file, contents, rotation.objections(contents, member), member)
        rotation.prune(name)
        return name

    def rot(self, name, where=0.5, cut=False):
        """Change or cut a file, and leave its time as it was."""
        path = self.path / name
        data, before = path.read_bytes(), path.stat()
        at = int(len(data) * where)
        path.write_bytes(data[:at] if cut else flipped(data, at))
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def notes(self):
        return " ".join(file_notes(self.rotation))

    def save_unchecked(self):
        """Save as version 0.2.0 did."""
        name = snapshot_name(self.name, next(self.times))
        (self.path / name).write_bytes(self.snapshot())
        return name

    def files(self):
        return sorted(path.name for path in self.path.glob("etcdscope-*"))


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


@in_any_packing
@pytest.mark.exhaustive_sampled
def test_a_wipe_counts_until_it_is_accepted_and_fills_no_disk(site, packing):
    good = [site.save(2, packing), site.save(2, packing)]
    site.puts.clear()
    suspects = []
    for _ in range(30):
        suspects.append(site.save(2, packing))
        site.write(range(10))

    assert set(map(mark_of, suspects)) == {Mark.ROLLBACK}
    assert site.files() == [*good, suspects[0], suspects[-1]]
    assert [site.save(2, packing, accept=True), site.save(2, packing)] == site.files()
    assert len([*site.path.glob(".*")]) == (2 if packing.suffix else 0)


def test_backups_from_before_an_acceptance_expire_one_by_one(site):
    saved = [site.save(3) for _ in range(3)]
    site.puts.clear()

    for accept in (True, False, False, False):
        saved.append(site.save(3, accept=accept))
        assert site.files() == saved[-3:]


@in_any_packing
@pytest.mark.parametrize("added", [0, 20])
@pytest.mark.parametrize(("deleted", "mark"), [(5, None), (6, Mark.KEYS_LOST)])
def test_more_than_half_of_the_keys_must_not_be_gone(site, packing, deleted, added, mark):
    site.save(1, packing)
    site.write(range(deleted), None)
    site.write(range(100, 100 + added))

    assert mark_of(site.save(1, packing)) is mark


@pytest.mark.exhaustive
@pytest.mark.parametrize(("share", "mark"), [(0.47, None), (0.53, Mark.KEYS_LOST)])
def test_replaced_keys_of_a_large_cluster_are_found_in_the_sample(tmp_path, share, mark):
    keys = 2 * SAMPLED_KEYS
    site = Site(tmp_path, keys)
    site.save(1, ENCRYPTED)
    site.write(range(int(keys * share)), None)
    site.write(range(keys, 2 * keys))

    assert mark_of(site.save()) is mark


def test_expired_leases_and_steady_turnover_are_no_loss(site):
    site.write(range(100, 200), lease=7)
    site.save(4)
    site.write(range(100, 200), None)

    for first in range(0, 30, 3):
        site.write(range(first, first + 3), None)
        site.write(range(first + 10, first + 13))
        assert mark_of(site.save(4)) is None


def test_a_slow_loss_is_measured_against_the_file_that_would_be_deleted(site):
    good = site.save(2)
    site.write(range(4), None)
    site.save(2)
    site.write(range(4, 6), None)

    assert (mark_of(site.save(2)), site.files()[0]) == (Mark.KEYS_LOST, good)


@in_any_packing
def test_a_good_backup_behind_an_empty_one_of_an_older_version_stays(site, packing):
    good = site.save_unchecked()
    site.puts.clear()
    site.save_unchecked()

    assert (mark_of(site.save(2, packing)), site.files()[0]) == (Mark.ROLLBACK, good)


def test_a_damaged_backup_is_replaced_and_hides_no_loss(site):
    site.save()
    (site.path / site.save_unchecked()).write_bytes(b"")
    assert [site.save()] == site.files()

    (site.path / site.save_unchecked()).write_bytes(b"")
    site.puts.clear()
    assert mark_of(site.save(9)) is Mark.ROLLBACK


@pytest.mark.parametrize(
    "rot",
    [lambda data: data.replace(b"hunter2", b"hunter3"), lambda data: data[:9000], lambda _: b""],
    ids=["changed value", "cut off", "empty"],
)
def test_damage_in_an_earlier_backup_is_reported(site, rot):
    site.save()
    path = site.path / site.save(2)
    path.write_bytes(rot(path.read_bytes()))
    rotation = Rotation(BackupDirectory(site.path), "prod", next(site.times), RotationPolicy(2))

    rotation.read_earlier()

    assert [*rotation.stored.damaged] == [path.name]


def test_a_revision_that_rotted_is_no_rollback(site):
    path = site.path / site.save()
    last = history(site.puts)[-1][0]
    assert last in path.read_bytes()
    path.write_bytes(path.read_bytes().replace(last, b"\x01" + last[1:]))

    assert mark_of(site.save()) is None


@pytest.mark.parametrize(
    ("cluster", "minutes", "mark"),
    [("prod", 90, Mark.UNCOMPARED), ("prod", 1, None), ("staging", 90, None)],
)
def test_a_backup_from_the_future_stops_the_pruning(site, cluster, minutes, mark):
    good = site.save()
    next_run = next(site.times) + timedelta(hours=1)
    future = site.path / snapshot_name(cluster, next_run + timedelta(minutes=minutes))
    future.write_bytes(site.snapshot())

    assert mark_of(site.save()) is mark
    assert (good in site.files()) == bool(mark)
    future.unlink()
    assert [site.save()] == site.files()


def test_a_corrupt_alarm_cannot_be_accepted_and_ends_with_equal_hashes(site):
    good = site.save()
    site.alarm = True
    assert mark_of(site.save(accept=True)) is Mark.CORRUPT
    site.alarm = False
    assert mark_of(site.save(member="not-compared")) is Mark.CORRUPT

    assert [good, site.save(2)] == site.files()


@pytest.mark.parametrize("summary", [None, b"", b'{"revision": 1}', b"\xff"])
def test_an_encrypted_backup_without_its_summary_stays(site, summary):
    good = site.save(1, ENCRYPTED)
    path = site.path / summary_name(good)
    path.unlink() if summary is None else path.write_bytes(summary)

    assert {mark_of(site.save(1, ENCRYPTED)) for _ in range(3)} == {Mark.UNCOMPARED}
    assert good in site.files()


def test_copies_that_a_script_has_packed_are_left_alone(site):
    (copy := site.path / f"{site.save()}.age").write_bytes(b"age-encryption.org/v1\n")

    assert [copy.name, site.save()] == site.files()


def test_the_summary_of_a_failed_run_is_removed_later(site):
    with pytest.raises(OSError, match="Input/output"):
        site.save(1, ENCRYPTED, fails_at=2)
    site.save(1, ENCRYPTED)
    last = site.save(1, ENCRYPTED)

    assert {path.name for path in site.path.iterdir()} == {last, summary_name(last)}


@in_any_packing
async def test_the_agent_sees_that_the_newest_backup_is_suspect(site, packing):
    assert not (await newest(site.path / site.save(1, packing))).suspect
    site.puts.clear()

    assert "went backwards" in (await newest(site.path / site.save(1, packing))).suspect


async def test_the_agent_sees_a_corrupt_alarm_in_the_snapshot_of_any_tool(site):
    site.alarm = True

    assert "CORRUPT" in (await newest(site.path / site.save_unchecked())).suspect


@pytest.mark.parametrize("packing", PACKINGS[2:], ids=lambda one: one.suffix)
async def test_the_agent_needs_no_key_to_see_that_a_backup_has_rotted(site, packing):
    name = site.save(1, packing)
    assert (await newest(site.path)).whole
    site.rot(name)

    assert not (await newest(site.path)).whole


async def test_the_agent_sees_a_wipe_in_the_snapshots_of_any_tool(site):
    os.utime(site.path / site.save_unchecked(), (1, 1))
    site.puts.clear()
    os.utime(site.path / site.save_unchecked(), (2, 2))
    assert "no keys" in (await newest(site.path)).suspect

    site.save(9, accept=True)
    assert not (await newest(site.path)).suspect


@in_any_packing
@pytest.mark.parametrize("cut", [False, True])
def test_backups_that_rotted_do_not_count_and_are_named(site, packing, cut):
    saved = [site.save(4, packing) for _ in range(4)]
    site.rot(saved[1], cut=cut)
    site.rot(saved[2], cut=cut)

    saved.append(site.save(4, packing))

    assert site.files() == [saved[0], *saved[2:]]
    assert all(f"{name} is damaged" in site.notes() for name in saved[1:3])
    assert [saved[0], *saved[3:], site.save(4, packing)] == site.files()


def test_a_backup_that_lost_only_its_checksum_does_not_count(site):
    first, second = site.save(2), site.save(2)
    os.truncate(site.path / second, len(site.snapshot()) - 32)

    assert [first, site.save(2)] == site.files()


def test_an_unmarked_backup_with_a_corrupt_alarm_does_not_count(site):
    good = site.save_unchecked()
    site.alarm = True
    site.save_unchecked()
    site.alarm = False

    assert [good, site.save_unchecked(), site.save(3)] == site.files()


def test_an_acceptance_that_rotted_outlives_the_backups_before_it(site):
    before = site.save(2)
    site.puts.clear()
    site.rot(accepted := site.save(2, accept=True))

    assert [before, accepted, site.save(2)] == site.files()
    assert mark_of(site.save(2)) is None
    assert len(site.files()) == 2


def test_the_first_sound_snapshot_after_a_loss_stays(site):
    good = site.save(3)
    site.write(range(9), None)
    first, second, _ = (site.save(3) for _ in range(3))
    site.rot(first)

    for _ in range(3):
        site.save(3)

    assert site.files()[:2] == [good, second]


@in_any_packing
def test_a_job_that_can_never_compare_deletes_no_good_backup_and_fills_no_disk(site, packing):
    good = [site.save(2, packing) for _ in range(2)]
    unconfirmed = [site.save(2, packing, member="not-compared") for _ in range(6)]

    assert set(map(mark_of, unconfirmed)) == {Mark.UNCONFIRMED}
    assert site.files() == [*good, *unconfirmed[-2:]]
    trusted = site.save(2, packing, member="not-compared", trust=True)
    assert site.files() == [good[1], unconfirmed[-1], trusted]
    assert [trusted, site.save(2, packing)] == site.files()


def test_a_wipe_replaces_no_unconfirmed_backup(site):
    saved = [site.save(2, member="not-compared") for _ in range(2)]
    site.puts.clear()

    assert {mark_of(site.save(2, member="not-compared")) for _ in range(4)} == {Mark.ROLLBACK}
    assert site.files()[:2] == saved


def test_different_data_cannot_be_accepted_and_ends_with_equal_hashes(site):
    good = site.save()

    assert mark_of(site.save(member="differs", accept=True)) is Mark.DIVERGED
    assert mark_of(site.save(member="not-compared")) is Mark.DIVERGED
    assert [good, site.save(2)] == site.files()


@pytest.mark.parametrize(("wiped", "mark"), [(False, None), (True, Mark.ROLLBACK)])
def test_a_new_cluster_id_is_compared_with_the_one_before(site, wiped, mark):
    site.name = "cdf818194e3a8c32"
    old = site.save()
    site.name, site.puts = "10e5e39849dab251", [] if wiped else site.puts

    assert (mark_of(site.save()), old in site.notes()) == (mark, True)
    assert mark_of(site.save()) is mark
    assert mark_of(site.save(accept=True)) is Mark.ACCEPTED
    assert old in site.files()


CHANGES = {
    "nothing": lambda site: None,
    "write": lambda site: site.write(range(12)),
    "write others": lambda site: site.write(range(20, 45)),
    "delete": lambda site: site.write(range(9), None),
    "wipe": lambda site: site.puts.clear(),
    "raise CORRUPT": lambda site: setattr(site, "alarm", True),
    "repair": lambda site: setattr(site, "alarm", False),
}
RUNS = st.fixed_dictionaries(
    {
        "changes": st.lists(st.sampled_from([*CHANGES]), max_size=2),
        "diverged": st.sampled_from([None, None, 0, 1, 2]),
        "unreachable": st.sampled_from([(), (), (), (0,), (1,), (0, 1)]),
        "single_endpoint": st.booleans(),
        "rots": st.lists(
            st.tuples(st.integers(0, 9), st.floats(0, 0.99), st.booleans()), max_size=2
        ),
        "packing": st.sampled_from(PACKINGS),
        "accept": st.sampled_from([False] * 7 + [True]),
        "fails_at": st.none() | st.integers(0, 12),
    }
)


def chosen_member(diverged, unreachable, single_endpoint):
    """Return what is known of the member that sends the snapshot, and whether its data is right."""
    cluster = Cluster()
    for number, voter in enumerate(cluster.voters):
        voter.data += number == diverged
        voter.reachable = number not in unreachable
    given = [voter.url for voter in cluster.voters[2 * single_endpoint :]]
    source = asyncio.run(choose_member(given, cluster))
    return source.hash_result, cluster.voter(source.endpoint).data == RIGHT


def is_good(name):
    return mark_of(name) in (None, Mark.ACCEPTED)


def opened(site, name):
    with (
        suppress(FileContentError),
        BackupDirectory(site.path).fetched(name, no_progress, [IDENTITY]) as file,
    ):
        report, _ = check_file(file, "", no_progress)
        return report.status, report.keys
    return "damaged", None


def let_rot(site, rots, rotted):
    """Return the files that are damaged now. Some bits of a zstd frame mean nothing."""
    places = dict(enumerate(reversed(site.files())))
    chosen = {places[number]: how for number, *how in rots if number in places}
    for name in chosen.keys() - rotted:
        site.rot(name, *chosen[name])
    return {name for name in chosen if opened(site, name)[0] == "damaged"}


@pytest.mark.exhaustive
@given(st.integers(1, 3), st.booleans(), st.lists(RUNS, min_size=4, max_size=16))
@settings(max_examples=int(os.environ.get("BACKUP_HISTORIES", "60")))
def test_the_good_snapshots_survive_any_history(keep, changing, runs):
    with TemporaryDirectory() as directory:
        site = Site(Path(directory))
        good = site.save_unchecked()
        good_keys, rotted = len(site.keys()), set()
        last, revision, keys, loss_seen = good, len(site.puts), site.keys(), False
        for run in runs:
            for change in run["changes"] if changing else ():
                CHANGES[change](site)
            rotted |= let_rot(site, run["rots"], rotted)
            member, right = chosen_member(
                run["diverged"], run["unreachable"], run["single_endpoint"]
            )
            accept, fails_at = run["accept"], run["fails_at"]
            lost = len(site.puts) < revision or len(keys - site.keys()) > len(keys) / 2
            lost &= last not in rotted
            before = site.files()

            with suppress(OSError):
                site.save(keep, run["packing"], accept, member, fails_at)

            after = site.files()
            for saved in set(after).difference(before):
                assert right or accept or not is_good(saved)
                if site.alarm or member == "differs" or ((lost or loss_seen) and not accept):
                    assert suspicion_of(saved)
                    loss_seen |= lost and not accept and fails_at is None
                elif not suspicion_of(saved):
                    last, revision, keys, loss_seen = saved, len(site.puts), site.keys(), False
                if is_good(saved):
                    good, good_keys = saved, len(site.keys())
            sound = sorted({*before, *after} - rotted)
            assert set([*filter(is_good, sound)][-keep:]) <= set(after)
            assert set([name for name in sound if not suspicion_of(name)][-keep:]) <= set(after)
            assert good in rotted or opened(site, good) == ("sound", good_keys)
            if fails_at is None:
                assert_bounded(after, rotted, keep)


def assert_bounded(names, rotted, keep):
    if suspicion_of(names[-1]):
        suspects = [*takewhile(suspicion_of, reversed(names))]
        assert len(suspects) <= max(keep, len(set(map(mark_of, suspects))) + 1)
        return
    unconfirmed = [name for name in names if mark_of(name) is Mark.UNCONFIRMED]
    assert len(unconfirmed) <= keep
    if is_good(names[-1]):
        assert len(set(filter(is_good, names)) - rotted) <= keep
        assert len(names) <= 2 * keep
