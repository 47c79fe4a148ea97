"""Packs bytes in every supported way."""

import bz2
import gzip
import io
import lzma
import tarfile
import zipfile

from etcdscope.inputs import zstd


def zipped(files):
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in files.items():
            archive.writestr(name, data)
    return buffer.getvalue()


def tarred(files):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()


PACKINGS = {
    "gz": gzip.compress,
    "bz2": lambda data: bz2.compress(data, 1),
    "xz": lambda data: lzma.compress(data, preset=0),
    "zst": lambda data: zstd.compress(data[:3]) + zstd.compress(data[3:]),
    "zip": lambda data: zipped({"a/": b"", "a/file": data, "__MACOSX/a/._file": b"x"}),
    "tar.gz": lambda data: tarred({"file": data}),
}
