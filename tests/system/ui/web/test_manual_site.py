"""The manual's site, as it is built and as Chromium shows it."""

import html
import re
from urllib.parse import unquote, urldefrag, urljoin

import pytest
import pytest_asyncio
from aiohttp import web
from aiohttp.test_utils import TestServer
from scripts.site.build import ROOT, BrokenSite, build
from scripts.site.contents import read_contents
from scripts.site.github_markdown import anchors
from tests.system.ui.web.conftest import PHONE

from etcdscope.core.detect.catalog import DETECTORS

pytestmark = [pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]


@pytest.fixture(scope="module")
def contents():
    return read_contents(ROOT)


@pytest.fixture(scope="module")
def site(contents, tmp_path_factory):
    return build(contents, tmp_path_factory.mktemp("site"))


@pytest_asyncio.fixture(loop_scope="session")
async def url(site):
    """Serve the site below a path, as GitHub Pages does."""
    application = web.Application()
    application.router.add_static("/etcdscope/", site)
    async with TestServer(application) as server:
        yield str(server.make_url("/etcdscope/"))


def built(page):
    return page.replace("README.md", "index.md").removesuffix(".md") + ".html"


def headings(file):
    return dict(re.findall(r'<h\d id="([^"]+)">(.*?)<', file.read_text()))


async def test_each_page_has_the_anchors_that_it_has_on_github(contents, site):
    for page, tokens in contents.pages.items():
        assert [*headings(site / built(page))] == anchors(tokens), page


async def test_each_cause_has_its_id_as_anchor(site):
    titles = headings(site / "docs/detectors.html")

    assert [cause.id for cause in DETECTORS if titles.get(cause.id) != cause.id] == []


async def test_every_built_link_leads_to_a_file_and_anchor_and_only_links_leave(contents, site):
    texts = {f"/{built(page)}": (site / built(page)).read_text() for page in contents.pages}
    ids = {path: {"", *re.findall(r' id="([^"]+)"', text)} for path, text in texts.items()}

    for path, text in texts.items():
        for tag, address in {*re.findall(r'<(\w+)[^>]* (?:href|src)="([^"]*)"', text)}:
            target, anchor = urldefrag(urljoin(path, html.unescape(address)))
            if "//" in target:
                assert tag == "a", (path, address)
            elif target in ids:
                assert unquote(anchor) in ids[target], (path, address)
            else:
                assert (site / target.lstrip("/")).is_file(), (path, address)


async def test_the_command_of_a_step_stays_inside_that_step(site):
    causes = (site / "docs/detectors.html").read_text()

    assert re.search(r'<li>\s*<p>[^<]*</p>\s*<div class="highlight"><pre><code>systemctl ', causes)


async def test_a_broken_link_fails_the_build(tmp_path):
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/README.md").write_text("# Index")
    (tmp_path / "README.md").write_text("[a](docs/README.md#gone)")

    with pytest.raises(BrokenSite, match="#gone is not a heading"):
        build(read_contents(tmp_path), tmp_path / "site")


async def test_searching_and_reading_load_nothing_from_elsewhere(pages, url):
    results = {
        "wal-fsync-slow": "detectors.html#wal-fsync-slow",
        "etcdserver: mvcc: database space exceeded": "#from-an-error-of-etcd-to-its-cause",
        "--smtp-plaintext": "receivers.html#e-mail",
    }
    requested = []
    async with pages.at(url, None, size=PHONE) as look:
        page = look.page
        page.context.on("request", lambda request: requested.append(request.url))
        await page.context.route(lambda to: not to.startswith(url), lambda route: route.abort())
        await page.goto(url + "index.html")
        await page.get_by_role("button", name="Search").click()
        for words, target in results.items():
            await page.get_by_role("combobox").fill(words)
            await page.locator(f"ol > li:nth-child(-n+3) a[href$='{target}']:has(h2)").wait_for()
        # These have the longest headings, and the widest table.
        for name in ("api", "platforms"):
            await page.goto(f"{url}docs/{name}.html", wait_until="networkidle")
            assert await look.sideways() <= 0

    assert url + "search.json" in requested
    assert [address for address in requested if not address.startswith(url)] == []
