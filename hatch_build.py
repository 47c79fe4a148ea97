"""Puts the TOML files of ``reference`` into the wheel as JSON, which is read fifty times as fast.

An editable install has none of that JSON and reads the TOML itself, so that nothing goes stale.
"""

import runpy
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

ROOM = "etcdscope/core/reference"


class ReferenceHook(BuildHookInterface[Any]):
    """Runs ``tables.py`` by itself: a build has no library but its own."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Write one file a table, and add them to a wheel that is no editable one."""
        if version == "editable":
            return
        tables = runpy.run_path(str(Path(self.root, "src", ROOM, "tables.py")))
        self._built = TemporaryDirectory()
        for table in tables["TABLES"]:
            file = Path(self._built.name, f"{table}.json")
            file.write_bytes(tables["built_table"](table))
            build_data["force_include"][str(file)] = f"{ROOM}/{file.name}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove what the wheel has now."""
        if version != "editable":
            self._built.cleanup()
