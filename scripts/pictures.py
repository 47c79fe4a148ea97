"""Takes the pictures in docs/pictures/ from real lab clusters with real faults.

    python -m scripts.pictures [agent] [incident] [bench]

Needs Chromium and tmux, and the permission to trace etcd's processes, which root has.
"""

import asyncio
import base64
import io
import json
import sys
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.async_api import Page
from rich.console import Console
from rich.terminal_theme import SVG_EXPORT_THEME
from rich.text import Text
from tests.directories import own_state_directory
from tests.system.e2e.agents import Agent, configured
from tests.system.e2e.commands import PROGRAM, run

from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from scripts.browser import open_browser

OUT = Path(__file__).parents[1] / "docs" / "pictures"
WIDTH_PIXELS = 1200
WEBP_QUALITY = 80
TIMEOUT_SECONDS = 120
# How long the clusters run before and after the fault, so that the charts show both.
HISTORY_SECONDS = 20
# The page and `top` load their charts after their text.
DRAWING_SECONDS = 4
BENCH_FAILED = 2  # exit code
CAUSE, SLOW_DISK = "member-down", "wal-fsync-slow"
CLUSTERS = {
    "prod": LabSpec(network="loopback", load=LoadSpec(rate=10, watches=5, leases=2)),
    "staging": LabSpec(network="loopback", members=1),
    "dev": LabSpec(network="loopback", members=1),
}
TERMINAL_HTML = """<body style="margin: 0; color: {foreground}; background: {background}">
<pre style="margin: 16px; font: 16px/19px 'DejaVu Sans Mono', monospace">{code}</pre>"""


async def main(parts: Sequence[str]) -> None:
    """Take the pictures of these parts, or of all."""
    known = {"agent": picture_agent, "incident": picture_incident, "bench": picture_bench}
    if not set(parts) <= set(known):
        sys.exit("usage: python -m scripts.pictures [agent] [incident] [bench]")
    OUT.mkdir(exist_ok=True)
    async with open_browser() as browser:
        page = await browser.new_page(reduced_motion="reduce")
        page.set_default_timeout(TIMEOUT_SECONDS * 1000)
        for part in parts or known:
            with TemporaryDirectory() as folder:
                await known[part](page, Path(folder))


async def picture_agent(page: Page, folder: Path) -> None:
    """Monitor three clusters, kill the leader of one, and save what the agent shows."""
    async with AsyncExitStack() as stack:
        labs = {
            name: await stack.enter_async_context(Lab.start(spec))
            for name, spec in CLUSTERS.items()
        }
        config = folder / "etcdscope.toml"
        config.write_text(
            "".join(
                f"[clusters.{name}]\nendpoints = {json.dumps(lab.endpoints)}\n"
                for name, lab in labs.items()
            )
        )
        async with configured("--config", config, "--data-dir", folder / "history") as agent:
            await asyncio.sleep(HISTORY_SECONDS)
            await labs["prod"].fault("kill", "leader")
            await agent.run.until(lambda: agent.run.events("opened", "changed", cause=CAUSE))
            await asyncio.sleep(HISTORY_SECONDS)
            await picture_top(page, agent, folder)
            await picture_fleet(page, agent)


async def picture_incident(page: Page, folder: Path) -> None:
    """Slow down the leader's disk, and save the first screen of that incident."""
    async with Lab.start(CLUSTERS["prod"]) as lab:
        config = folder / "etcdscope.toml"
        config.write_text(f"[clusters.prod]\nendpoints = {json.dumps(lab.endpoints)}\n")
        async with configured("--config", config, "--data-dir", folder / "history") as agent:
            await asyncio.sleep(4 * HISTORY_SECONDS)  # the chart begins a minute before the fault
            await lab.fault("slow-disk", "leader", files="wal")
            await agent.run.until(lambda: agent.run.events("opened", "changed", cause=SLOW_DISK))
            await asyncio.sleep(2 * HISTORY_SECONDS)
            await page.goto(f"{agent.url}/#/c/prod/incidents")
            await page.locator(".inc-link", has_text=SLOW_DISK).first.click()
            await page.get_by_text("Timeline").first.wait_for()
            await save(page, "incident", height_pixels=760)


async def picture_bench(page: Page, folder: Path) -> None:
    """Save the report of a short, light load test of a member with a slow disk."""
    report = folder / "bench.html"
    flags = ("--rate", "50", "--duration", "5s", "--yes", "--html", report)
    async with Lab.start(LabSpec(network="loopback", members=1)) as lab:
        await lab.fault("slow-disk", "leader", files="wal")
        ran = await run("bench", "--endpoints", lab.endpoints[0], *flags)
    sys.stderr.write(ran.err + ran.out)
    if ran.code != BENCH_FAILED:
        raise RuntimeError("bench did not report the slow disk; try again on an idle machine")
    await page.goto(report.as_uri())
    await save(page, "bench", height_pixels=600)


async def picture_fleet(page: Page, agent: Agent) -> None:
    await page.goto(f"{agent.url}/#/fleet")
    await page.get_by_text("staging").first.wait_for()
    await save(page, "fleet", height_pixels=370)


async def picture_top(page: Page, agent: Agent, folder: Path) -> None:
    """Run `top` in a tmux server of its own, and let the browser draw its screen."""

    async def tmux(*words: str | Path) -> str:
        server = ("tmux", "-u", "-f", "/dev/null", "-S", folder / "tmux")
        process = await asyncio.create_subprocess_exec(
            *server, *words, stdout=asyncio.subprocess.PIPE
        )
        output, _ = await process.communicate()
        if process.returncode:
            raise RuntimeError(f"tmux {words[0]} failed")
        return output.decode()

    async def wait_for(text: str) -> None:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            while text not in await tmux("capture-pane", "-p"):  # noqa: ASYNC110  # no event
                await asyncio.sleep(1)

    command = ("env", "-u", "NO_COLOR", "LC_ALL=C.UTF-8", PROGRAM, "top", "--agent", agent.url)
    await tmux("new-session", "-d", "-x", "120", "-y", "24", *command)
    try:
        await wait_for("is down")
        await tmux("send-keys", "Enter")  # the worst cluster is selected
        await wait_for("ROLE")
        await asyncio.sleep(DRAWING_SECONDS)
        screen = await tmux("capture-pane", "-p", "-e")
    finally:
        await tmux("kill-server")
    console = Console(record=True, file=io.StringIO())
    console.print(Text.from_ansi(screen), soft_wrap=True)
    await page.goto("about:blank")
    await page.set_content(
        console.export_html(theme=SVG_EXPORT_THEME, code_format=TERMINAL_HTML, inline_styles=True)
    )
    await save(page, "top", height_pixels=488)


async def save(page: Page, name: str, height_pixels: int) -> None:
    """Write the top of the page as WebP, which Chromium encodes itself."""
    await page.set_viewport_size({"width": WIDTH_PIXELS, "height": height_pixels})
    await asyncio.sleep(DRAWING_SECONDS)
    devtools = await page.context.new_cdp_session(page)
    taken = await devtools.send(
        "Page.captureScreenshot", {"format": "webp", "quality": WEBP_QUALITY}
    )
    size_bytes = (OUT / f"{name}.webp").write_bytes(base64.b64decode(taken["data"]))
    sys.stdout.write(f"{name}.webp: {size_bytes / 1000:.0f} kB\n")


if __name__ == "__main__":
    with own_state_directory():
        asyncio.run(main(sys.argv[1:]))
