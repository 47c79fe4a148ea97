"""Reads the settings of a running agent again, and refuses changes that need a restart."""

import logging
import os
import time
from dataclasses import dataclass, field
from typing import Final

from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.scraped_settings import settings_of
from etcdscope.cli.commands.serve_settings import Agent, agent_options, agent_settings
from etcdscope.cli.commands.watching import several
from etcdscope.cli.configuration.discovery import fingerprint
from etcdscope.cli.configuration.file import Configuration, parse
from etcdscope.cli.configuration.inventory import Inventory, save_inventory
from etcdscope.cli.configuration.settings import configured, with_file
from etcdscope.cli.configuration.tables import WrongKeyError, key_of
from etcdscope.cli.flags.access import Cluster
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.records import replace

log = logging.getLogger(__name__)

NEED_RESTART: Final = (
    "listen",
    "listen_cert",
    "listen_key",
    "data_dir",
    "history",
    "history_from",
    "registry",
    "workers",
    "shard",
    "partner",
)
# A discovered cluster may wait for a file that nothing watches, such as its certificate.
RETRY_SECONDS: Final = 30.0


@dataclass(slots=True)
class SettingsLoader:
    """The flags of `serve`, with the file and the settings that are in use.

    ``had_several``: there were several clusters at some time, so that printed events have names.
    ``seen``: the fingerprint of the file_sd files at the last attempt to load them.
    """

    cluster: Cluster
    agent: Agent
    receivers: object
    file: Configuration
    running: Settings
    had_several: bool
    inventory: Inventory = field(default_factory=Inventory)
    seen: str = ""
    _polled: str = ""
    _attempted_at: float = field(default_factory=time.time)
    _failed: bool = False

    def outdated(self) -> bool:
        """Return whether service discovery needs a reload. Call it once for each poll."""
        if not self.file.sources:
            return False
        previous, self._polled = self._polled, fingerprint(self.file.sources.values())
        now = time.time()
        retry = now - self._attempted_at >= RETRY_SECONDS
        if self._polled != self.seen:
            # Wait until two polls agree, but not for ever if some file always changes.
            return self._polled == previous or (retry and previous != self.seen)
        if retry and (self._failed or self.running.problems):
            return True
        removals = (one.remove_at for one in self.file.discovery.clusters.values())
        return not self._failed and any(at and at <= now for at in removals)

    def save(self) -> None:
        """Save the inventory. Call it only while the agent holds the data directory."""
        if self.running.data_dir and self.inventory.identities:
            save_inventory(self.inventory, self.running.data_dir)

    def load(self) -> Settings:
        """Return the settings of the file as it is now. Errors: SettingsError."""
        self._attempted_at, self._failed = time.time(), True
        self.seen = fingerprint(self.file.sources.values())
        file, running = parse(self.cluster.config).discovered(self.file.discovery), self.running
        self._refuse_restart(file)
        settings, notices = agent_settings(
            self.cluster, self.agent, self.receivers, record=running.record, file=file
        )
        self._refuse_removed_token(settings)
        settings = replace(settings, data_dir=running.data_dir)  # it may be the default one
        if running.prometheus:
            with file.locating():
                source = replace(with_file(running.prometheus, file), direct=configured(file))
            settings = replace(settings, prometheus=source)
            scraped = (one.scraped for one in (running, *running.also) if one.scraped)
            first, *others = (settings_of(one, settings) for one in scraped)
            settings = replace(first, also=tuple(others))
        for notice in notices:
            log.warning("%s", notice)
        self.had_several |= several(settings)
        self.file, self.inventory, self._failed = file, self.inventory.updated(file), False
        settings = self.inventory.identified(settings)
        self.running = replace(settings, shares=running.shares, workers=running.workers)
        return self.running

    def _refuse_removed_token(self, new: Settings) -> None:
        """A reload may replace a token, but never opens the agent to clients without one."""
        for name in ("token", "write_token"):
            if getattr(self.running, name) and not getattr(new, name):
                raise SettingsError(f"removing agent.{key_of(name)} needs a restart.")

    def _refuse_restart(self, file: Configuration) -> None:
        # A truncated file is valid TOML, and would close every incident.
        if self.file.text.strip() and not file.text.strip():
            raise SettingsError(f"{file.path} is empty.")
        if self.file.clusters and not (file.clusters or self.running.prometheus):
            raise SettingsError(f"{file.path} has no clusters any more.")
        old, new = (agent_options(self.agent, one, os.environ) for one in (self.file, file))
        changed = [name for name in NEED_RESTART if getattr(old, name) != getattr(new, name)]
        if bool(old.agents) != bool(new.agents):
            changed.append("agents")
        if changed:
            key = key_of(changed[0])
            with file.locating():
                raise WrongKeyError(f"in agent.{key}: this change needs a restart.", ("agent", key))
