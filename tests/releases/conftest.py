import tarfile

import pytest
from tests.releases.record import RELEASES

ARCHIVES = {path.name.removesuffix(".tar.xz"): path for path in sorted(RELEASES.glob("*.tar.xz"))}


def series_of(name):
    return tuple(map(int, name.split(".")[:2]))


WITH_SERVICE_RECORD = [name for name in ARCHIVES if series_of(name) >= (0, 7)]


def unpacked(name, directory):
    with tarfile.open(ARCHIVES[name]) as archive:
        for entry in archive:
            target = directory / entry.name
            target.parent.mkdir(exist_ok=True)
            target.write_bytes(archive.extractfile(entry).read())
    return directory


@pytest.fixture(params=ARCHIVES)
def release(request, tmp_path):
    """A fresh copy of the files that one release wrote."""
    return unpacked(request.param, tmp_path)


@pytest.fixture(params=[name for name in ARCHIVES if name not in WITH_SERVICE_RECORD])
def release_without_record(request, tmp_path):
    return unpacked(request.param, tmp_path)


@pytest.fixture(params=WITH_SERVICE_RECORD)
def release_with_record(request, tmp_path):
    return unpacked(request.param, tmp_path)
