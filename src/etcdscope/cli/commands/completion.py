"""completion, --install-completion."""

import sys
from typing import Annotated

from cyclopts import Parameter

from etcdscope.cli.completion import NAME, Shell, completion_script
from etcdscope.clients.etcd.errors import SettingsError


def completion(
    shell: Annotated[Shell, Parameter(help="Shell for which to print the script.")],
) -> int:
    """Print a script that completes commands, flags and paths."""
    sys.stdout.write(completion_script(shell))
    return 0


def install_completion(
    *,
    shell: Annotated[Shell | None, Parameter(help="Shell; the current one by default.")] = None,
) -> int:
    """Install completion of commands, flags and paths for new shells."""
    from cyclopts.completion import (
        ShellDetectionError,
        add_to_rc_file,
        detect_shell,
        get_default_completion_path,
    )

    try:
        found = shell or detect_shell()
    except ShellDetectionError:
        found = None
    if found is None or found == "powershell":
        raise SettingsError("unknown shell: write --install-completion --shell bash.")
    path = get_default_completion_path(found, NAME).absolute()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(completion_script(found))
    if found != "fish":  # fish finds the file by itself
        add_to_rc_file(path, NAME, found)
    sys.stdout.write(f"Installed {path}; open a new {found} to use it.\n")
    return 0
