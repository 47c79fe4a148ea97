"""What an agent remembers about its configured clusters, across reloads and restarts."""

import logging
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec

from etcdscope.agent.wiring.settings import Settings
from etcdscope.cli.configuration.discovery import Discovery
from etcdscope.cli.configuration.file import Configuration
from etcdscope.cli.configuration.renames import ClusterIdentity, identify
from etcdscope.cli.terminal.output import notice
from etcdscope.inputs.errors import reason_of
from etcdscope.model.records import replace

log = logging.getLogger(__name__)

FILE: Final = "clusters.json"


class Inventory(msgspec.Struct, frozen=True):
    identities: Mapping[str, ClusterIdentity] = {}
    discovery: Discovery = Discovery()

    def updated(self, file: Configuration) -> "Inventory":
        return Inventory(identify(file.clusters, self.identities), file.discovery)

    def identified(self, settings: Settings) -> Settings:
        """Add the former names and the history key to the settings of each cluster."""
        identity = self.identities.get(settings.name)
        if identity is None or settings.prometheus:  # there, the names are Prometheus' own
            return settings
        return replace(
            settings,
            former_names=identity.former_names,
            history_key=identity.key,
            also=tuple(map(self.identified, settings.also)),
        )


def load_inventory(data_dir: Path | None) -> Inventory:
    try:
        if data_dir and (data_dir / FILE).exists():
            return msgspec.json.decode((data_dir / FILE).read_bytes(), type=Inventory)
    except (OSError, ValueError, msgspec.DecodeError) as error:
        notice(f"{data_dir}/{FILE} is ignored, because it cannot be read: {error}")
    return Inventory()


def save_inventory(inventory: Inventory, data_dir: Path) -> None:
    """Replace the file atomically. A full disk does not stop the agent."""
    partial = data_dir / f"{FILE}.part"
    try:
        partial.touch(0o600)
        with partial.open("wb") as file:
            file.write(msgspec.json.encode(inventory))
            file.flush()
            os.fsync(file.fileno())
        partial.replace(data_dir / FILE)
    except OSError as error:
        log.warning("%s cannot be saved: %s.", data_dir / FILE, reason_of(error))
