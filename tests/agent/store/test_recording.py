from pathlib import Path
from zlib import crc32

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from tests.agent.store.evaluations import Cluster

from etcdscope.agent.store import recording
from etcdscope.agent.store.recording import Recorder, RecordingError, open_recording
from etcdscope.model.protocols import StoreError

SWEEPS = Cluster().take(80)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    path = tmp_path / "night.etcdscope"
    with Recorder(path, "10e5e39849dab251") as recorder:
        for evaluation in SWEEPS:
            recorder.append(evaluation)
    return path


def test_recording_round_trips(path: Path) -> None:
    read = open_recording(path)

    assert read.header.cluster == "10e5e39849dab251"
    assert read.header.began == SWEEPS[0].now
    assert list(read) == SWEEPS
    assert not str(read.loss)


def test_truncated_recording_is_read_to_its_end(path: Path) -> None:
    whole = path.read_bytes()
    path.write_bytes(whole[: len(whole) * 2 // 3])

    read = open_recording(path)
    got = list(read)

    assert 0 < len(got) < len(SWEEPS)
    assert got == SWEEPS[: len(got)]
    assert read.loss.cut_off
    assert "was interrupted" in str(read.loss)


def test_recording_of_a_killed_writer_is_incomplete(path: Path) -> None:
    whole = path.read_bytes()
    path.write_bytes(whole[: whole.rindex(b"\xf5BLKE")])

    read = open_recording(path)

    assert list(read) == SWEEPS
    assert str(read.loss) == "the recording was interrupted, its last seconds may be missing"


def test_only_damaged_blocks_are_lost(path: Path) -> None:
    whole = bytearray(path.read_bytes())
    middle = whole.index(b"\xf5BLKF", len(whole) // 2) + 40
    whole[middle] ^= 0xFF
    path.write_bytes(whole)

    read = open_recording(path)
    got = list(read)

    missing = [evaluation for evaluation in SWEEPS if evaluation not in got]
    # Two seconds of ticks of about 250 ms, and the one that ends them.
    assert 0 < len(missing) <= 10
    assert read.loss.missing_evaluations == len(missing)
    assert f"{len(missing)} evaluations are missing" in str(read.loss)


def test_foreign_bytes_between_blocks_are_skipped(path: Path) -> None:
    whole = path.read_bytes()
    at = whole.index(b"\xf5BLKF", len(whole) // 2)
    path.write_bytes(whole[:at] + b"\xf5BL" * 700_000 + whole[at:])

    read = open_recording(path)

    assert list(read) == SWEEPS
    assert str(read.loss) == "2100000 bytes are damaged"


@pytest.mark.parametrize(
    "content",
    [
        pytest.param(b"", id="empty"),
        pytest.param(b"\x7fELF" + bytes(100), id="another program's"),
        pytest.param(b"\x89etcdscope\n", id="mangled as text"),
    ],
)
def test_other_files_are_rejected(tmp_path: Path, content: bytes) -> None:
    path = tmp_path / "x"
    path.write_bytes(content)

    with pytest.raises(RecordingError, match="is not a recording of etcdscope"):
        open_recording(path)


def _change_header(path: Path, **changes: object) -> None:
    whole = path.read_bytes()
    at = whole.index(b"\xf5BLKH")
    _, kind, length, _ = recording._HEAD.unpack_from(whole, at)
    start = at + recording._HEAD.size
    header = msgspec.msgpack.decode(whole[start : start + length]) | changes
    payload = msgspec.msgpack.encode(header)
    block = recording._HEAD.pack(b"\xf5BLK", kind, len(payload), crc32(payload))
    path.write_bytes(whole[:at] + block + payload + whole[start + length :])


def test_recording_of_a_newer_version(path: Path) -> None:
    _change_header(path, format=9, written_by="2.1.0")

    with pytest.raises(
        RecordingError, match=r"etcdscope 2.1.0 wrote .* in format 9, .* update etcdscope"
    ):
        open_recording(path)


def test_a_header_may_grow(path: Path) -> None:
    _change_header(path, mood="new")

    assert list(open_recording(path)) == SWEEPS


def test_recording_with_a_truncated_header_is_rejected(path: Path) -> None:
    path.write_bytes(path.read_bytes()[:30])

    with pytest.raises(RecordingError, match="is truncated or damaged"):
        open_recording(path)


@pytest.mark.parametrize("place", ["", "missing"])
def test_missing_file_is_rejected(tmp_path: Path, place: str) -> None:
    with pytest.raises(RecordingError):
        open_recording(tmp_path / place)


@settings(deadline=None, max_examples=60)
@given(st.data())
@pytest.mark.exhaustive
def test_any_damage_raises_only_recording_errors(
    tmp_path_factory: pytest.TempPathFactory, data: st.DataObject
) -> None:
    path: Path = tmp_path_factory.mktemp("damaged") / "x"
    with Recorder(path, "c") as recorder:
        for evaluation in SWEEPS[:20]:
            recorder.append(evaluation)
    whole = bytearray(path.read_bytes())
    for place in data.draw(st.lists(st.integers(0, len(whole) - 1), max_size=6)):
        whole[place] = data.draw(st.integers(0, 255))
    path.write_bytes(whole[: data.draw(st.integers(0, len(whole)))])

    try:
        read = open_recording(path)
    except RecordingError:
        return
    got = list(read)
    assert len(got) <= 20
    assert len(got) == 20 or str(read.loss)


def test_block_cannot_be_larger_than_the_file(path: Path) -> None:
    header = recording._HEAD.pack(b"\xf5BLK", ord("F"), 2**31, 0)
    with path.open("ab") as file:
        file.write(header)

    read = open_recording(path)

    assert list(read) == SWEEPS
    assert read.loss.bytes == len(header)


def test_recorder_on_a_full_disk_sets_its_error() -> None:
    with Recorder(Path("/dev/full"), "c") as recorder:
        recorder.append(SWEEPS[0])

    assert recorder.error == "recording to /dev/full stopped: No space left on device"


def test_recorder_reports_an_unwritable_path(tmp_path: Path) -> None:
    with pytest.raises(StoreError, match="missing/x cannot be written: No such file"):
        Recorder(tmp_path / "missing" / "x", "c")
