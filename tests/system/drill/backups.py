"""The team's encrypted backups in S3, and a restore as the person on call gets to it."""

import re
import shlex
import sys
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from pyrage import x25519
from tests.system.tools.backup.s3_server import BUCKET, s3_server

from etcdscope_lab.children import run

SOURCE = f"s3://{BUCKET}/prod"
# Words that say what to put for SOURCE, and how to give the key.
EXPLAINS_SOURCE = re.compile(r"SOURCE is the directory of your backups, s3://.* add --identity")
# Words that say how to get a plan for new addresses.
EXPLAINS_ADDRESSES = re.compile(r"get new\s+addresses,\s+add\s+--initial-cluster")


@dataclass(frozen=True)
class Backups:
    """``variables``: those of S3."""

    variables: dict
    key_file: Path
    recipient: str

    @classmethod
    @asynccontextmanager
    async def start(cls, folder, address):
        """``address``: one at which the members' hosts reach this machine."""
        folder.mkdir()
        identity = x25519.Identity.generate()
        (folder / "key.txt").write_text(f"{identity}\n")
        async with s3_server(folder, address) as (variables, _):
            yield cls(variables, folder / "key.txt", str(identity.to_public()))

    @property
    def export(self):
        return shlex.join(("export", *map("=".join, self.variables.items())))

    @property
    def save_command(self):
        return (
            f"etcdscope backup save {SOURCE} --name prod --compress --encrypt-to {self.recipient}"
        )

    async def save(self, flags):
        variables = map("=".join, self.variables.items())
        await run(("env", *variables, sys.executable, "-m", *self.save_command.split(), *flags))

    def filled_in(self, command):
        """Return a printed call of `backup restore` with what only the person knows."""
        command = command.replace(" SOURCE", f" {SOURCE}")
        return f"{self.export}; {command} --identity {self.key_file}"
