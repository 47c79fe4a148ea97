"""What a real bash completes, with the script that ``etcdscope completion`` prints."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from tests.system.e2e.commands import ENVIRONMENT, PROGRAM

from etcdscope.cli.completion import FILES_OTHERWISE

pytestmark = pytest.mark.system

# Does what readline does on TAB: words, the word under the cursor, then the function.
_PRESS = """
source "$1"
shift
COMP_WORDS=("$@")
COMP_CWORD=$(($# - 1))
COMP_LINE="${COMP_WORDS[*]}"
COMP_POINT=${#COMP_LINE}
COMPREPLY=()
$(complete -p etcdscope | sed -E 's/.*-F ([^ ]+) .*/\\1/')
printf '%s\\n' "${COMPREPLY[@]}"
"""


def run(*words: str, **environ: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [PROGRAM, *words],
        capture_output=True,
        text=True,
        check=False,
        env=ENVIRONMENT | environ,
    )


@pytest.fixture(scope="module")
def script(tmp_path_factory: pytest.TempPathFactory) -> Path:
    ran = run("completion", "bash")
    assert ran.returncode == 0
    path = tmp_path_factory.mktemp("completion") / "etcdscope"
    path.write_text(ran.stdout)
    return path


def press_tab(script: Path, *words: str) -> set[str]:
    done = subprocess.run(
        ["bash", "-c", _PRESS, "press", script, "etcdscope", *words],
        capture_output=True,
        text=True,
        check=True,
        env=ENVIRONMENT | {"PATH": f"{Path(PROGRAM).parent}:{os.environ['PATH']}"},
    )
    assert done.stderr == ""
    return {*done.stdout.split()}


@pytest.mark.parametrize(
    ("words", "offered"),
    [
        pytest.param(["wa"], {"watch"}, id="a command"),
        pytest.param(["lab", "fa"], {"fault", "faults"}, id="a command of a command"),
        pytest.param(["check", "--endp"], {"--endpoints"}, id="a flag"),
        pytest.param(["top", "--asc"], {"--ascii"}, id="a flag of top"),
        pytest.param(["top", "--ascii", "--endp"], {"--endpoints"}, id="a flag behind a switch"),
        pytest.param(["lab", "up", "--netw"], {"--network"}, id="a flag of a command's command"),
        pytest.param(["check", "--color", ""], {"auto", "always", "never"}, id="a flag's choices"),
        pytest.param(["explain", "etcdNoL"], {"etcdNoLeader"}, id="an alert to explain"),
        pytest.param(["explain", "wal-dam"], {"wal-damaged"}, id="a situation to explain"),
        pytest.param(["completion", ""], {"bash", "zsh", "fish"}, id="an argument's choices"),
    ],
)
def test_bash_completes(words: list[str], offered: set[str], script: Path) -> None:
    assert press_tab(script, *words) == offered


def typed(script: Path, keys: str, home: Path) -> list[str]:
    """Type into an interactive bash, and return the words of the line without running it."""
    to_start = "\x01"  # Ctrl-A
    done = subprocess.run(
        ["bash", "--norc", "-i"],
        input=f"source {script}\netcdscope {keys}{to_start}printf '%s\\n' \n",
        capture_output=True,
        text=True,
        check=True,
        cwd=home,
        env={"PATH": f"{Path(PROGRAM).parent}:{os.environ['PATH']}", "HOME": str(home)},
        start_new_session=True,  # or it takes over the terminal of the tests
    )
    return done.stdout.splitlines()[1:]


@pytest.mark.parametrize(
    ("keys", "last_word"),
    [
        pytest.param("check --cacert pk\tc\t", "pki/ca.crt", id="through a directory"),
        pytest.param("check --cacert pki/\t", "pki/ca.crt", id="the only file"),
        pytest.param("check --cacert=pk\t\t", "--cacert=pki/ca.crt", id="after an equals sign"),
        pytest.param("serve --config my\t", "my agent.toml", id="a name with a space"),
        pytest.param("serve --token-file pk\t\t", "pki/ca.crt", id="a flag of the type Path"),
        pytest.param("watch --log m1=m1\t", "m1=m1.log", id="NAME=PATH"),
        pytest.param("backup verify pk\t", "pki/", id="an argument"),
        pytest.param("rules audit m1\t", "m1.log", id="after the name of another command"),
        pytest.param("explain m1\t", "m1.log", id="a file to explain"),
        pytest.param("check --color a\t", "a", id="choices come before files"),
    ],
)
def test_bash_completes_paths(keys: str, last_word: str, script: Path, tmp_path: Path) -> None:
    (tmp_path / "pki").mkdir()
    for name in ("pki/ca.crt", "my agent.toml", "m1.log", "a-file"):
        (tmp_path / name).touch()

    assert typed(script, keys, tmp_path)[-1] == last_word


def test_every_command_is_offered(script: Path) -> None:
    offered = press_tab(script, "")

    assert {"check", "watch", "top", "serve", "replay", "logs", "explain", "lab"} <= offered


def test_the_packaged_scripts_are_up_to_date() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "scripts.completion_scripts", "--check"],
        capture_output=True,
        text=True,
        check=False,
        cwd=Path(__file__).parents[3],
    )

    assert done.returncode == 0, done.stderr


def test_the_commands_of_another_distribution_are_offered(tmp_path: Path) -> None:
    (tmp_path / "other.py").write_text("def add(app):\n    app.command(lambda: 0, name='wave')\n")
    (metadata := tmp_path / "other-1.dist-info").mkdir()
    (metadata / "METADATA").write_text("Name: other\nVersion: 1\n")
    (metadata / "entry_points.txt").write_text("[etcdscope.commands]\nother = other:add\n")
    ran = run("completion", "bash", PYTHONPATH=os.pathsep.join([str(tmp_path), *sys.path]))
    (script := tmp_path / "script").write_text(ran.stdout)

    assert press_tab(script, "wa") == {"watch", "wave"}


@pytest.mark.sampled(1)
@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_install_completion_says_where_and_touches_only_the_start_up_file(
    shell: str, tmp_path: Path
) -> None:
    ran = run("--install-completion", "--shell", shell, HOME=str(tmp_path))

    assert ran.returncode == 0, ran.stderr
    path = Path(ran.stdout.removeprefix("Installed ").partition(";")[0])
    assert tmp_path in path.parents
    assert "etcdscope" in path.read_text()
    assert FILES_OTHERWISE[shell] in path.read_text()
    assert {p.name for p in tmp_path.iterdir() if p.is_file()} <= {".bashrc", ".zshrc"}


def test_an_unknown_shell_is_advised_what_to_write(tmp_path: Path) -> None:
    ran = run("--install-completion", HOME=str(tmp_path), SHELL="/bin/nosuch", BASH_VERSION="")

    assert ran.returncode == 64
    assert ran.stderr == "etcdscope: unknown shell: write --install-completion --shell bash.\n"
