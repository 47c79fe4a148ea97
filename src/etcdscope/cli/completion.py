"""The scripts that complete commands, flags and paths in a shell.

cyclopts completes files only for values of the type Path. Many of ours are text, because they may
also be a URL or NAME=PATH. So a value without any other match is completed as a file. fish does
that by itself, except for the arguments of `explain`.
"""

from typing import Final, Literal

from etcdscope.cli.commands import app, extend

Shell = Literal["bash", "zsh", "fish"]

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
    extend()
    script = app.generate_completion(prog_name="etcdscope", shell=shell)
    if shell == "fish":
        return script + FILES_OTHERWISE[shell]
    script = script.replace(_BASH_FILES_OF_CYCLOPTS, "COMPREPLY=()")
    function, end, rest = script.rpartition("\n}\n")
    return f"{function}\n{FILES_OTHERWISE[shell].rstrip()}{end}{rest}"
