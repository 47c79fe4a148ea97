"""Finds the programs that the lab and the tests run, or downloads them without installing them.

    python -m etcdscope_lab.programs etcd@3.4 etcd@3.5 prometheus

Programs that are not on PATH come from Debian's archive or from conda-forge, and are unpacked into
`$XDG_CACHE_HOME/etcdscope/programs/<package>-<version>/`.
"""

import fcntl
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Protocol

from etcdscope_lab.conda import CondaError, create_environment
from etcdscope_lab.debian import AptSource, DebianError, PrivateApt, machine_source, upstream

Report = Callable[[str], None]

# Debian suites to search for a version: sid has the newest, bookworm has etcd 3.4, trixie has what
# sid has dropped.
SUITES = ("sid", "bookworm", "trixie")
# After a version, as in "2.53+".
OR_NEWER = "+"


@dataclass(frozen=True)
class Program:
    """An executable program: its command prefix and its upstream version."""

    argv: tuple[str, ...]
    version: str

    @property
    def path(self) -> Path:
        return Path(self.argv[-1])


class ProgramMissing(Exception):
    """A program is not installed and could not be downloaded; the message says what to do."""


class Unavailable(Exception):
    """One origin does not have the program; the message is a clause that says why."""


@dataclass(frozen=True)
class ProgramRecipe:
    """The names of a program on PATH and in packages.

    A program with an `oldest` version is taken in that or any newer one, unless a series is asked
    for. Debian's stable release or conda-forge must have it, so that no update of sid removes it.
    """

    name: str
    packages: tuple[str, ...]  # Debian's, newest name first
    binary: str = ""  # file name in the package, if it is not `name`
    version_arguments: tuple[str, ...] = ("--version",)
    conda: str = ""  # the package of conda-forge
    oldest: str = ""

    @property
    def file(self) -> str:
        return self.binary or self.name


RECIPES = {
    recipe.name: recipe
    for recipe in (
        ProgramRecipe("etcd", ("etcd-server",), conda="etcd"),
        ProgramRecipe("etcdctl", ("etcd-client",), version_arguments=("version",), conda="etcd"),
        ProgramRecipe("etcdutl", ("etcd-server",), version_arguments=("version",)),
        ProgramRecipe("prometheus", ("prometheus",), oldest="2.53"),
        ProgramRecipe("promtool", ("promtool", "prometheus"), oldest="2.53"),
        ProgramRecipe(
            "alertmanager",
            ("prometheus-alertmanager",),
            binary="prometheus-alertmanager",
            oldest="0.28",
        ),
        *(
            ProgramRecipe(
                name, ("victoria-metrics",), version_arguments=("-version",), oldest="1.112"
            )
            for name in ("victoria-metrics", "vmagent")
        ),
        ProgramRecipe(
            "kubectl",
            ("kubectl", "kubernetes-client"),
            version_arguments=("version", "--client"),
            conda="kubernetes-client",
            oldest="1.33",  # kubectl supports API servers of the next minor version
        ),
        ProgramRecipe("kube-apiserver", (), conda="kubernetes-server"),
        ProgramRecipe("kube-controller-manager", (), conda="kubernetes-server"),
        ProgramRecipe("kube-scheduler", (), conda="kubernetes-server"),
        ProgramRecipe(
            "helm", (), version_arguments=("version",), conda="kubernetes-helm", oldest="4"
        ),
        ProgramRecipe("weed", (), version_arguments=("version",), conda="seaweedfs"),
        ProgramRecipe("age", ("age",)),
        ProgramRecipe("zstd", ("zstd",)),
        ProgramRecipe("fio", (), conda="fio"),
        ProgramRecipe("actionlint", (), conda="actionlint"),
    )
}


class Origin(Protocol):
    """A place that may have programs."""

    def get(self, recipe: ProgramRecipe, series: str | None, report: Report) -> Program | None:
        """Return the newest program of the series (None: of any), or None; or raise Unavailable."""


@dataclass(frozen=True)
class Finder:
    """Searches installed and cached programs, then downloads, one process at a time."""

    local: Sequence[Origin]
    remote: Sequence[Origin]
    exclusive: Callable[[Report], AbstractContextManager[None]]

    def find(self, recipe: ProgramRecipe, series: str | None, report: Report) -> Program:
        if series is None and recipe.oldest:
            series = f"{recipe.oldest}{OR_NEWER}"
        if program := self._look(recipe, series, report):
            return program
        with self.exclusive(report):
            # Another process may have downloaded it in the meantime.
            return self._look(recipe, series, report) or self._fetch(recipe, series, report)

    def _look(self, recipe: ProgramRecipe, series: str | None, report: Report) -> Program | None:
        found = (origin.get(recipe, series, report) for origin in self.local)
        return next((program for program in found if program), None)

    def _fetch(self, recipe: ProgramRecipe, series: str | None, report: Report) -> Program:
        reasons = []
        for origin in self.remote:
            try:
                if program := origin.get(recipe, series, report):
                    return program
            except Unavailable as reason:
                reasons.append(str(reason))
        wanted = f"{recipe.name} {series}" if series else recipe.name
        raise ProgramMissing(
            f"{wanted} is not installed and could not be downloaded"
            f" ({'; '.join(reasons) or 'no source has it'}):"
            f" fix that, or put {recipe.name} on PATH, and try again."
        )


@dataclass(frozen=True)
class OnPath:
    """Installed programs. Each directory of PATH may have another series."""

    path: str | None = None

    def get(self, recipe: ProgramRecipe, series: str | None, _say: Report) -> Program | None:
        folders = os.get_exec_path({"PATH": self.path} if self.path else None)
        for name, folder in product(dict.fromkeys((recipe.name, recipe.file)), folders):
            found = shutil.which(name, path=folder)
            version = version_of(found, recipe) if found else None
            if found and version is not None and in_series(version, series):
                return Program((found,), version)
        return None


@dataclass(frozen=True)
class Cached:
    """Programs that were downloaded before."""

    folder: Path

    def get(self, recipe: ProgramRecipe, series: str | None, _say: Report) -> Program | None:
        unpacked = [
            Program((str(file),), version)
            for package in (*recipe.packages, f"conda-{recipe.conda}")
            for place in self.folder.glob(f"{package}-[0-9]*")
            if in_series(version := upstream(place.name.removeprefix(f"{package}-")), series)
            and (file := binary_in(place, recipe))
        ]
        return max(unpacked, key=lambda program: numbers(program.version), default=None)


@dataclass(frozen=True)
class Debian:
    """Debian's archive: the machine's release, or the suite that has the series."""

    folder: Path
    machine: Callable[[], AptSource] = machine_source

    def get(self, recipe: ProgramRecipe, series: str | None, report: Report) -> Program | None:
        if not recipe.packages:
            return None
        try:
            source = self.machine()
        except DebianError as error:
            raise Unavailable(f"Debian: {error}") from None
        reasons = []
        for suite in suites(series, source.suite):
            try:
                if program := self._from(source, suite, recipe, series, report):
                    return program
                reasons.append(f"Debian {suite} does not have it")
            except (DebianError, Unavailable) as error:
                reasons.append(f"Debian {suite}: {error}")
        raise Unavailable("; ".join(reasons))

    def _from(
        self,
        source: AptSource,
        suite: str,
        recipe: ProgramRecipe,
        series: str | None,
        report: Report,
    ) -> Program | None:
        apt = PrivateApt(self.folder / f".apt-{suite}", source, suite)
        report(f"searching {recipe.name} in Debian {suite}")
        apt.refresh()
        for package in recipe.packages:
            for version in apt.versions(package):
                if in_series(upstream(version), series):
                    # Without the epoch ("1:"): it is not part of the release.
                    place = self.folder / f"{package}-{version.split(':')[-1]}"
                    if not place.exists():
                        report(f"downloading {package} {version} from Debian {suite}")
                        with unpacking(place) as into:
                            apt.unpack(package, version, into)
                            check_runs(into, recipe)
                    if file := binary_in(place, recipe):
                        return Program((str(file),), upstream(version))
        return None


@dataclass(frozen=True)
class CondaForge:
    """conda-forge, through an installed micromamba, mamba or conda."""

    folder: Path
    path: str | None = None

    def get(self, recipe: ProgramRecipe, series: str | None, report: Report) -> Program | None:
        if not recipe.conda:
            return None
        report(f"downloading {recipe.conda} from conda-forge")
        with tempfile.TemporaryDirectory(prefix=".unpacking-", dir=self.folder) as scratch:
            prefix = Path(scratch) / "environment"
            try:
                version = create_environment(prefix, recipe.conda, constraint(series), self.path)
            except CondaError as error:
                raise Unavailable(f"conda-forge: {error}") from None
            check_runs(prefix, recipe)
            # These programs find their libraries by relative paths, so the folder can move.
            place = self.folder / f"conda-{recipe.conda}-{version}"
            if not place.exists():
                prefix.rename(place)
        file = binary_in(place, recipe)
        return Program((str(file),), upstream(version)) if file else None


def suites(series: str | None, own: str | None) -> list[str]:
    """Return the Debian suites to search: for no series in particular, only the machine's."""
    asked = (own,) if series is None else (*SUITES, own)
    return [suite for suite in dict.fromkeys(asked) if suite]


def constraint(series: str | None) -> str:
    """Return a series as conda writes it after the name of a package."""
    if not series:
        return ""
    return f">={series.removesuffix(OR_NEWER)}" if series.endswith(OR_NEWER) else f"={series}"


def numbers(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in version.split(".") if number)


def in_series(version: str, series: str | None) -> bool:
    """Whether 3.5.30 is in 3.5 (yes), in 3.4+ (yes) or in 3.5.3 (no)."""
    if series and series.endswith(OR_NEWER):
        return numbers(version) >= numbers(series.removesuffix(OR_NEWER))
    wanted = numbers(series) if series else ()
    return numbers(version)[: len(wanted)] == wanted


def version_in(output: str) -> str:
    """Return the first version number with two dots in a program's output, or ""."""
    found = re.search(r"\d+\.\d+\.\d+", output)
    return found[0] if found else ""


def version_of(path: str | Path, recipe: ProgramRecipe) -> str | None:
    """Run the program and return its version; None if it does not run on this machine."""
    argv = [str(path), *recipe.version_arguments]
    try:
        done = subprocess.run(argv, check=False, capture_output=True, text=True, timeout=30)
    except (OSError, subprocess.TimeoutExpired):
        return None
    return version_in(done.stdout + done.stderr) if done.returncode == 0 else None


def binary_in(place: Path, recipe: ProgramRecipe) -> Path | None:
    """Return the path of the program in an unpacked package."""
    places = (place / "usr/bin" / recipe.file, place / "bin" / recipe.file)
    return next((file for file in places if file.is_file()), None)


def check_runs(place: Path, recipe: ProgramRecipe) -> None:
    """Raise Unavailable if the program does not run here, e.g. because it needs a newer libc."""
    file = binary_in(place, recipe)
    if file and version_of(file, recipe) is None:
        raise Unavailable(f"its {recipe.name} does not run on this machine")


@contextmanager
def unpacking(place: Path) -> Iterator[Path]:
    """Yield a temporary folder, and rename it to `place` when it is complete."""
    into = Path(tempfile.mkdtemp(prefix=".unpacking-", dir=place.parent))
    try:
        into.chmod(0o755)
        yield into
        into.rename(place)
    finally:
        shutil.rmtree(into, ignore_errors=True)


def unpacked_packages(folder: Path, name: str, packages: Sequence[str]) -> Path:
    """Return the folder below `folder` with these Debian packages, downloaded if missing.

    They are those of the machine's release, since they use its libraries. Raises DebianError.
    """
    place = folder / name
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / ".lock").open("w") as lock:  # also held while programs are downloaded
        fcntl.flock(lock, fcntl.LOCK_EX)
        if place.exists():
            return place
        source = machine_source()
        if source.suite is None:
            raise DebianError("the apt sources of this machine name no release")
        apt = PrivateApt(folder / f".apt-{source.suite}", source, source.suite)
        apt.refresh()
        with unpacking(place) as into:
            for package in packages:
                versions = apt.versions(package)
                if not versions:
                    raise DebianError(f"Debian {source.suite} has no {package}")
                apt.unpack(package, versions[0], into)
    return place


def cache_folder() -> Path:
    given = os.environ.get("XDG_CACHE_HOME", "")
    # The XDG specification ignores paths that are not absolute.
    base = Path(given) if given.startswith("/") else Path.home() / ".cache"
    return base / "etcdscope" / "programs"


def finder(folder: Path) -> Finder:
    @contextmanager
    def exclusive(report: Report) -> Iterator[None]:
        folder.mkdir(parents=True, exist_ok=True)
        with (folder / ".lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                report("waiting for another etcdscope that is downloading programs")
                fcntl.flock(lock, fcntl.LOCK_EX)
            for killed in folder.glob(".unpacking-*"):
                shutil.rmtree(killed, ignore_errors=True)
            yield

    remote = (Debian(folder), CondaForge(folder))
    return Finder(local=(OnPath(), Cached(folder)), remote=remote, exclusive=exclusive)


def find(program: str, version: str | None = None, report: Report = lambda _: None) -> Program:
    """Return a program that runs here; may block for minutes to download it.

    `version` is a series ("3.5": the newest) or a release ("3.5.16"). None takes any version that
    the recipe accepts: from PATH, else from the cache, else a download. Raises ProgramMissing.
    """
    if program not in RECIPES:
        raise ProgramMissing(f"unknown program {program}: write one of {', '.join(RECIPES)}.")
    if version and not re.fullmatch(r"\d+(\.\d+)*\+?", version):
        raise ProgramMissing(f"{program} {version}: write the version as numbers, such as 3.5.")
    return finder(cache_folder()).find(RECIPES[program], version, report)


def main(wanted: Sequence[str]) -> int:
    """Find or download each `name[@version]`; print paths to stdout, progress to stderr."""

    def report(line: str) -> None:
        sys.stderr.write(f"{line}\n")

    for each in wanted:
        name, _, version = each.partition("@")
        try:
            program = find(name, version or None, report)
        except ProgramMissing as error:
            report(str(error))
            return 1
        sys.stdout.write(f"{each}\t{program.version}\t{program.path}\n")
        sys.stdout.flush()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
