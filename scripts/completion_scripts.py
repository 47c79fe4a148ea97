"""Generates the completion scripts that the package contains: python -m scripts.completion_scripts

With --check, it writes nothing, and fails if they are out of date.
"""

import json
import sys
from typing import get_args

from etcdscope.cli.command_tree import extend
from etcdscope.cli.completion import (
    PACKAGED,
    Scripts,
    Shell,
    generated_script,
    installed_extensions,
    packaged_scripts,
)
from etcdscope.inputs import zstd


def generated_scripts() -> Scripts:
    """This needs a process of its own, since the lab's commands cannot be removed once added."""
    alone = {shell: generated_script(shell) for shell in get_args(Shell)}
    extend()
    return {"": alone, installed_extensions(): {shell: generated_script(shell) for shell in alone}}


def main() -> None:
    scripts = generated_scripts()
    if PACKAGED.exists() and scripts == packaged_scripts():
        return
    if "--check" in sys.argv:
        sys.exit(f"{PACKAGED.name} is out of date: run python -m scripts.completion_scripts")
    PACKAGED.write_bytes(zstd.compress(json.dumps(scripts).encode(), level=19))


if __name__ == "__main__":
    main()
