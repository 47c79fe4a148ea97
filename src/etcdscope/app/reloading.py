"""Reloads the configuration on SIGHUP, and when the content of its files changes."""

import asyncio
import logging
import signal
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Final, Protocol

from etcdscope.agent.wiring.settings import Settings
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.text import read_text
from etcdscope.runtime.threads import Lane, in_thread
from etcdscope.ui.web.control import ReloadStatus, UseTokens

log = logging.getLogger(__name__)

# The content is polled, because Kubernetes updates a ConfigMap by swapping a symbolic link.
POLL_SECONDS: Final = 1.0
# A hung data directory must not hold up a reload.
SAVE_SECONDS: Final = 3.0


class Loader(Protocol):
    """Reads the configuration. Its methods block."""

    def load(self) -> Settings:
        """Return the new settings. Errors: ``SettingsError``."""

    def outdated(self) -> bool:
        """Return whether a reload is due although the configuration file is unchanged."""

    def save(self) -> None:
        """Keep what the next run must know about the settings in use."""


class ConfigReloader:
    """``content``: of the file, when the running settings were read from it.

    ``settings``: those of the last reload that succeeded.
    """

    def __init__(self, path: Path, content: str, loader: Loader) -> None:
        self.status = ReloadStatus(succeeded_at=time.time())
        self.token_users: list[UseTokens] = []
        self.settings: Settings | None = None
        self._path = path
        self._loader = loader
        self._content: str | None = content
        self._requested = asyncio.Event()
        self._lane = Lane()

    def handle_sighup(self) -> None:
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, self._requested.set)

    async def run(self, apply: Callable[[Settings], Awaitable[None]]) -> None:
        """Pass every valid new configuration to ``apply``, until cancelled."""
        await self._save()
        while True:
            await self._wait_for_change()
            await self.reload(apply)

    async def reload(self, apply: Callable[[Settings], Awaitable[None]]) -> None:
        try:
            settings = await in_thread(self._loader.load)
            for use_tokens in self.token_users:
                use_tokens(settings.token, settings.write_token)
            await self._save()
            await apply(settings)
        except Exception as error:
            bug = None if isinstance(error, SettingsError | OSError) else error
            log.error(  # noqa: TRY400 - only a bug has a traceback
                "reload failed, the previous configuration stays: %s", error, exc_info=bug
            )
            self.status.successful = False
        else:
            self.settings = settings
            log.info("reloaded %s", self._path)
            self.status.successful, self.status.succeeded_at = not settings.problems, time.time()

    async def _save(self) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(SAVE_SECONDS):
                await in_thread(self._loader.save)

    async def _wait_for_change(self) -> None:
        """Wait for SIGHUP, or for new content that is the same in two polls, so fully written."""
        previous = self._content
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(POLL_SECONDS):
                    await self._requested.wait()
            content, outdated = await self._lane.run(self._poll)
            if self._requested.is_set() or content == previous != self._content:
                self._requested.clear()
                self._content = content
                return
            if outdated:
                return
            previous = content

    def _poll(self) -> tuple[str | None, bool]:
        """Return the file's content, and whether a reload is due although it is unchanged."""
        content = self._read()
        return content, content == self._content and self._loader.outdated()

    def _read(self) -> str | None:
        try:
            return read_text(self._path)
        except OSError:
            return None
