"""--data-dir and --record, which the commands that monitor share."""

from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

Data = Annotated[
    Path | None, Parameter(help="Directory for history and undelivered notifications.")
]
Record = Annotated[Path | None, Parameter(help="Write a recording for `etcdscope replay`.")]
