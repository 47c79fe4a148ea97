import tarfile

import pytest
from tests.releases.record import RELEASES


@pytest.fixture(params=sorted(RELEASES.glob("*.tar.xz")), ids=lambda path: path.name[:-7])
def release(request, tmp_path):
    """A fresh copy of the files that one release wrote."""
    with tarfile.open(request.param) as archive:
        for entry in archive:
            target = tmp_path / entry.name
            target.parent.mkdir(exist_ok=True)
            target.write_bytes(archive.extractfile(entry).read())
    return tmp_path
