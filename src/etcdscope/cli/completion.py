"""The scripts that complete commands, flags and paths in a shell.

Generating one imports and inspects every command, which takes seconds. So the package contains
them, with and without the lab's commands; `python -m scripts.completion_scripts` writes that file.

cyclopts completes files only for values of the type Path. Many of ours are text, because they may
also be a URL or NAME=PATH. So a value without any other match is completed as a file. fish does
that by itself, except for the arguments of `explain`.
"""

import json
from pathlib import Path
from typing import Final, Literal

from etcdscope.cli.command_tree import app, extend, extensions
from etcdscope.inputs import zstd

Shell = Literal["bash", "zsh", "fish"]
# By the extensions whose commands they include.
Scripts = dict[str, dict[Shell, str]]

NAME: Final = "etcdscope"
PACKAGED: Final = Path(__file__).with_name("completions.json.zst")

# This would split names at spaces, and put a space after a directory.
_BASH_FILES_OF_CYCLOPTS: Final = 'COMPREPLY=( $(compgen -f -- "${cur}") )'
FILES_OTHERWISE: Final = {
    "bash": """\
  if [[ ${#COMPREPLY[@]} -eq 0 && $cur != -* ]]; then
    compopt -o default 2>/dev/null
  fi
""",
    "zsh": """\
  if (( ! compstate[nmatches] )) && [[ $PREFIX != -* ]]; then
    compstate[insert]=unambiguous # the hint for a value has turned insertion off
    _files
  fi
""",
    "fish": "complete -c etcdscope -n '__fish_seen_subcommand_from explain' --force-files\n",
}


def completion_script(shell: Shell) -> str:
    """Return the packaged script, or generate one if a distribution of others adds commands."""
    if scripts := packaged_scripts().get(installed_extensions()):
        return scripts[shell]
    extend()
    return generated_script(shell)


def packaged_scripts() -> Scripts:
    scripts: Scripts = json.loads(zstd.decompress(PACKAGED.read_bytes()))
    return scripts


def installed_extensions() -> str:
    return " ".join(sorted(entry.value for entry in extensions()))


def generated_script(shell: Shell) -> str:
    """Return the script for the commands that ``app`` has now."""
    script = app.generate_completion(prog_name=NAME, shell=shell)
    if shell == "fish":
        return script + FILES_OTHERWISE[shell]
    script = script.replace(_BASH_FILES_OF_CYCLOPTS, "COMPREPLY=()")
    function, end, rest = script.rpartition("\n}\n")
    return f"{function}\n{FILES_OTHERWISE[shell].rstrip()}{end}{rest}"
