from types import SimpleNamespace

import pytest

from etcdscope.inputs.errors import SettingsError
from etcdscope.tools.bench import disk


def ignore(*_):
    pass


@pytest.mark.parametrize(
    ("every", "seconds", "verdict"),
    [(200, 2, "pass"), (50, 2, "fail"), (200, 0.05, "inconclusive")],
)
def test_the_p99_decides_and_no_file_is_visible(tmp_path, monkeypatch, every, seconds, verdict):
    syncs = []

    def sync(_):
        assert not [*tmp_path.iterdir()]
        syncs.append(0.001 if (len(syncs) + 1) % every else 0.03)

    monkeypatch.setattr(disk, "_IN_MEMORY", ())
    monkeypatch.setattr(disk, "_sync", sync)
    monkeypatch.setattr(disk, "time", SimpleNamespace(monotonic=lambda: sum(syncs), time=float))

    result = disk.measure_disk(tmp_path, seconds, 0.01, ignore)

    assert (result.verdict, result.requests) == (verdict, len(syncs))


@pytest.mark.system
def test_a_real_directory_is_measured(tmp_path, monkeypatch):
    monkeypatch.setattr(disk, "_IN_MEMORY", ())

    assert disk.measure_disk(tmp_path, 0.1, 1e-9, ignore).verdict == "fail"


def test_memory_and_missing_directories_are_refused(tmp_path, monkeypatch):
    with pytest.raises(SettingsError, match="no such file"):
        disk.measure_disk(tmp_path / "missing", 1.0, 0.01, ignore)
    monkeypatch.setattr(disk, "_IN_MEMORY", (disk._file_system(tmp_path),))
    with pytest.raises(SettingsError, match="in memory"):
        disk.measure_disk(tmp_path, 1.0, 0.01, ignore)
