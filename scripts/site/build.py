"""Builds the site. It has the layout of the repository, so relative links work in both."""

import shutil
import subprocess
import sys
from pathlib import Path

import yaml

from scripts.site.contents import HOME, INDEX, Contents

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
THEME_FILES = (HERE / "site.css", ROOT / "src/etcdscope/ui/web/page/icon.svg")


class BrokenSite(Exception):
    """The site cannot be built; the message has a line for each reason."""


def build(contents: Contents, directory: Path, url: str = "") -> Path:
    """Build the site in ``directory``, and return the directory to publish.

    ``url`` is the site's address. Only the page for unknown addresses and the sitemap need it.
    """
    if problems := [*contents.problems()]:
        raise BrokenSite("\n".join(problems))
    sources = directory / "sources"
    shutil.rmtree(sources, ignore_errors=True)
    copies = {path: contents.root / path for path in (*contents.pages, *contents.files)}
    copies |= {f"assets/{file.name}": file for file in THEME_FILES}
    for path, original in copies.items():
        (sources / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(original, sources / path)

    settings = yaml.safe_load((HERE / "settings.yml").read_text())
    sections = [{title: pages} for title, pages in contents.sections().items()]
    settings["nav"] = [{"Overview": HOME}, {"Find a page by task": INDEX}, *sections]
    if url:
        settings["site_url"] = url
    configuration = directory.resolve() / "mkdocs.yml"
    configuration.write_text(yaml.safe_dump(settings))

    zensical = [sys.executable, "-m", "zensical", "build", "--clean", "--strict"]
    done = subprocess.run(
        [*zensical, "--config-file", configuration],
        cwd=ROOT,  # from where it imports our extension
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        raise BrokenSite(done.stdout + done.stderr)
    return directory / "html"
