"""Starts the browser that takes the pictures of the manual."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from playwright.async_api import Browser, async_playwright
from tests.chromium import chromium


@asynccontextmanager
async def open_browser() -> AsyncIterator[Browser]:
    """Run the Chromium of the tests until the block ends."""
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(
            executable_path=chromium(), args=["--no-sandbox"] if os.geteuid() == 0 else []
        )
        async with browser:
            yield browser
