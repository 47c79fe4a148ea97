"""The flag ``--identity`` of the commands that read snapshots."""

from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

IdentityFiles = Annotated[
    list[Path] | None,
    Parameter(
        name="--identity",
        help="File with the private key for snapshots that are encrypted with age; repeatable.",
        negative="",
    ),
]
