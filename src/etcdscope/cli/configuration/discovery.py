"""Which clusters service discovery provides, given its files and its previous result.

Removing a cluster resolves its alerts. So only an intact file removes one, and only after a delay,
because a YAML file that was cut off between two lines is still valid.
"""

import hashlib
import os
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Final

from msgspec import Struct, field

from etcdscope.cli.configuration.file_sd import FILE_SD, DiscoveredCluster, FileSource
from etcdscope.inputs.errors import FileContentError, reason_of
from etcdscope.model.records import replace

_TIMESTAMP_SECONDS: Final = 2.0


class Discovery(Struct, frozen=True, kw_only=True):
    """``whole_lines``: the YAML files that are known to end with a line break."""

    clusters: Mapping[str, DiscoveredCluster] = field(default_factory=dict)
    problems: tuple[str, ...] = ()
    whole_lines: frozenset[str] = frozenset()


class _Scan:
    """The files as they are now. ``failed``: the error of each that cannot be used."""

    def __init__(self, before: Discovery) -> None:
        self.clusters: dict[str, DiscoveredCluster] = {}
        self.problems: list[str] = []
        self.failed: dict[str, str] = {}
        self.listed: set[str] = set()
        self.whole_lines: set[str] = set()
        self._before = before

    def read(self, source: FileSource) -> None:
        known = (one for one in self._before.clusters.values() if one.source == source.name)
        expected = filter(source.covers, {path for one in known for path in one.files})
        listed = {*source.paths()}
        self.listed |= listed
        for path in sorted({*listed, *expected}):
            try:
                clusters = source.clusters_in(self._text(path), path)
            except OSError as error:
                if not (source.options.remove_missing and _was_deleted(path, error)):
                    self.failed[path] = f"{FILE_SD}.{source.name}: {path}: {reason_of(error)}."
                continue
            for name, cluster in clusters.items():
                self._add(name, cluster)

    def _text(self, path: str) -> str:
        from etcdscope.inputs.target_groups import is_json

        text = _read(path)
        if is_json(path):
            return text
        if text.endswith("\n"):
            self.whole_lines.add(path)
        elif path in self._before.whole_lines and text not in ("", "[]"):
            raise FileContentError(path, "it seems to be cut off; end it with a line break")
        return text

    def _add(self, name: str, cluster: DiscoveredCluster) -> None:
        first = self.clusters.setdefault(name, cluster)
        if first.source == cluster.source:
            self.clusters[name] = first.joined(cluster)
        else:
            self.problems.append(
                f"{FILE_SD}.{cluster.source}: {FILE_SD}.{first.source} already has a cluster"
                f" {name}; rename one of them."
            )


def discover(sources: Mapping[str, FileSource], before: Discovery, now: float) -> Discovery:
    scan = _Scan(before)
    for source in sources.values():
        scan.read(source)
    clusters = dict(scan.clusters)
    added = (one for name, one in clusters.items() if name not in before.clusters)
    under_new_name = {endpoint for one in added for endpoint in one.endpoints}
    for name, old in before.clusters.items():
        if name in clusters:
            # Its members may be spread over files, or it may have moved to another one.
            if old.files & scan.failed.keys() and clusters[name].endpoints < old.endpoints:
                clusters[name] = replace(old, source=clusters[name].source, remove_at=None)
        elif old.source not in sources or old.endpoints & under_new_name:
            continue
        elif old.files & scan.failed.keys():
            clusters[name] = replace(old, remove_at=None)
        elif now < (due := old.remove_at or now + sources[old.source].remove_after_seconds):
            clusters[name] = replace(old, remove_at=due)
    needed = scan.listed.union(*(one.files for one in clusters.values()))
    errors = [error for path, error in scan.failed.items() if path in needed]
    return Discovery(
        clusters=dict(sorted(_with_cut_off_labels(clusters, before).items())),
        problems=tuple(dict.fromkeys(errors + scan.problems)),
        whole_lines=frozenset(scan.whole_lines | (before.whole_lines & scan.failed.keys())),
    )


def _with_cut_off_labels(
    clusters: Mapping[str, DiscoveredCluster], before: Discovery
) -> dict[str, DiscoveredCluster]:
    """A file that has lost clusters may also have lost labels, which decide who is paged."""
    shrunk = {path for one in clusters.values() if one.remove_at for path in one.files}
    return {
        name: replace(one, labels={**before.clusters[name].labels, **one.labels})
        if one.files & shrunk and name in before.clusters
        else one
        for name, one in clusters.items()
    }


def fingerprint(sources: Iterable[FileSource]) -> str:
    """Return a value that changes with the names and the content of the files."""
    digest, now = hashlib.sha256(), time.time()
    for path in (path for source in sources for path in source.paths()):
        digest.update(repr(path).encode())
        with suppress(OSError):
            stat = os.stat(path)  # noqa: PTH116 - each second, and pathlib doubles its cost
            # Timestamps are coarse, so a file may change again without getting a new one.
            recent = abs(now - stat.st_ctime) < _TIMESTAMP_SECONDS
            version = (stat.st_ino, stat.st_size, now if recent else stat.st_ctime)
            digest.update(_content_digest(path, version))
    return digest.hexdigest()


@lru_cache(maxsize=16_384)
def _content_digest(path: str, _version: tuple[float, ...]) -> bytes:
    return hashlib.sha256(_read(path).encode()).digest()


def _read(path: str) -> str:
    from etcdscope.inputs.target_groups import MAX_BYTES
    from etcdscope.inputs.text import read_text

    if not Path(path).is_file() and Path(path).exists():  # a pipe would block every reload
        raise FileContentError(path, "it is not a file; for a directory, append /*.json")
    return read_text(path, MAX_BYTES)


def _was_deleted(path: str, error: OSError) -> bool:
    """Without its directory, the volume is more likely gone than the file."""
    return isinstance(error, FileNotFoundError) and Path(path).parent.is_dir()
