"""The wheel has what `serve` needs, and nothing else; the page is served from it."""

import asyncio
import re
import subprocess
import sys
import sysconfig
import zipfile
from pathlib import Path

import aiohttp
import pytest

from etcdscope.core.reference.tables import TABLES, built_table, files
from etcdscope.ui.web import assets

pytestmark = pytest.mark.system

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "src" / "etcdscope"
PAGE = "etcdscope/ui/web/page/"
TEXTS = [file for table in TABLES for file in files(table)]
EXPECTED_FILES = (
    r"etcdscope/(\w+/)*(?!test_|conftest)\w+\.py",
    r"etcdscope/(__init__\.pyi|py\.typed)",
    r"etcdscope/cli/completions\.json\.zst",
    r"etcdscope/clients/etcd/proto/descriptors\.binpb",
    r"etcdscope/(core/reference|tools/dashboard)/\w+\.json",
    r"etcdscope/model/knowledge/releases\.toml",
    r"etcdscope/ui/web/benchmarks\.md",
    r"etcdscope/output/document/\w+\.css",
    PAGE + r"vendor/vendored\.toml",
    PAGE + r"(\w+/)?[\w-]+\.(js|css|html|svg|licence\.txt)",
    r"etcdscope-[^/]+\.dist-info/(METADATA|RECORD|WHEEL|entry_points\.txt|licenses/LICENSE)",
)
_LISTENING = re.compile(rb"listening on (http://\S+)")


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> zipfile.ZipFile:
    into = tmp_path_factory.mktemp("wheel")
    words = [
        sys.executable,
        "-m",
        "hatchling",
        "build",
        "--target",
        "wheel",
        "--directory",
        str(into),
    ]
    subprocess.run(words, cwd=ROOT, check=True, capture_output=True, timeout=60)
    (built,) = into.glob("*.whl")
    return zipfile.ZipFile(built)


def test_wheel_has_the_package_its_page_and_the_figures(wheel: zipfile.ZipFile) -> None:
    files = {name for name in wheel.namelist() if not name.endswith("/")}
    page = {name.removeprefix(PAGE) for name in files if name.startswith(PAGE)}
    modules = {f"etcdscope/{file.relative_to(PACKAGE)}" for file in PACKAGE.rglob("*.py")}

    assert modules <= files
    assert files.isdisjoint(f"etcdscope/{f.relative_to(PACKAGE)}" for f in TEXTS)
    assert page == {
        str(file.relative_to(PACKAGE / "ui/web/page"))
        for file in (PACKAGE / "ui/web/page").rglob("*")
        if file.is_file()
    }
    assert wheel.read("etcdscope/ui/web/benchmarks.md") == (
        (ROOT / "docs" / "benchmarks.md").read_bytes()
    )


@pytest.mark.parametrize("table", TABLES)
def test_wheel_has_the_texts_as_json(wheel: zipfile.ZipFile, table: str) -> None:
    assert wheel.read(f"etcdscope/core/reference/{table}.json") == built_table(table)


def test_wheel_has_the_list_of_etcd_releases(wheel: zipfile.ZipFile) -> None:
    name = "model/knowledge/releases.toml"

    assert wheel.read(f"etcdscope/{name}") == (PACKAGE / name).read_bytes()


def test_wheel_has_no_stray_files(wheel: zipfile.ZipFile) -> None:
    assert [name for name in wheel.namelist() if is_stray(name)] == []


@pytest.mark.parametrize(
    "name",
    [
        "tests/conftest.py",
        "etcdscope/api.py.orig",
        "etcdscope/__pycache__/api.cpython-311.pyc",
        "etcdscope/agent/store/history.db",
        "etcdscope/agent/store/test_history.py",
        "etcdscope/core/reference/flags.toml",
        f"{PAGE}node_modules/preact/index.js",
        f"{PAGE}api.d.ts",
    ],
)
def test_leftovers_of_development_count_as_stray(name: str) -> None:
    assert is_stray(name)


def is_stray(name: str) -> bool:
    return not any(re.fullmatch(pattern, name) for pattern in EXPECTED_FILES)


def test_agent_alone_has_no_lab_and_names_the_package_that_has(
    wheel: zipfile.ZipFile, tmp_path: Path
) -> None:
    """With the libraries and nothing else beside it, as in the image."""
    wheel.extractall(tmp_path)
    for library in Path(sysconfig.get_path("purelib")).iterdir():
        if "etcdscope" not in library.name:
            (tmp_path / library.name).symlink_to(library)
    script = "import sys; from etcdscope.cli import main; sys.exit(main())"

    ran = subprocess.run(
        [sys.executable, "-S", "-c", script, "demo"],
        cwd=tmp_path,
        env={"PYTHONPATH": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )

    assert not [
        name for name in wheel.namelist() if re.search(r"[_/]lab\b|fault|tour\.py|demo", name)
    ]
    assert ran.returncode == 64
    assert ran.stderr == (
        "etcdscope: demo is in the package etcdscope-lab. In the checkout, run make demo,"
        f" or install it: {sys.executable} -m pip install ./lab\n"
    )


async def test_page_and_figures_are_served_from_the_wheel(
    wheel: zipfile.ZipFile, tmp_path: Path
) -> None:
    """In a folder of its own, without the checkout around it; nobody need listen at etcd's port."""
    await asyncio.to_thread(wheel.extractall, tmp_path)
    script = (
        "import etcdscope, sys; from etcdscope.cli import main\n"
        f"assert etcdscope.__file__.startswith({str(tmp_path)!r}), etcdscope.__file__\n"
        "main()"
    )
    words = ["-c", script, "serve", "--listen=127.0.0.1:0", "--endpoints=127.0.0.1:1"]
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        *words,
        cwd=tmp_path,
        env={"PYTHONPATH": str(tmp_path), "PATH": "/usr/bin:/bin", "HOME": str(tmp_path)},
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.PIPE,
    )
    try:
        url = await _listening(process)
        async with aiohttp.ClientSession(url) as session:
            shell = await _get(session, "/")
            parts = re.findall(r'(?:src|href)="(assets/[^"]+)"', shell)
            for part in parts:
                assert await _get(session, f"/{part}"), part
            figures = await _get(session, "/api/v1/benchmarks")
    finally:
        if process.returncode is None:
            process.terminate()
        await process.communicate()

    assert "assets/app.js" in parts
    assert shell.encode() == assets.PAGE.joinpath(assets.INDEX).read_bytes()
    assert "etcd-mixin" in figures


async def _listening(process: asyncio.subprocess.Process) -> str:
    assert process.stderr
    said = b""
    async with asyncio.timeout(60):
        while line := await process.stderr.readline():
            said += line
            if found := _LISTENING.search(line):
                return found[1].decode()
    raise AssertionError(said.decode())


async def _get(session: aiohttp.ClientSession, path: str) -> str:
    async with session.get(path) as answer:
        assert answer.status == 200, path
        return await answer.text()
