"""The commands of docs/deploy.md."""

import re

from tests.system.deploy.objects import ROOT


def blocks(heading, language="sh"):
    """Return the code blocks of a section."""
    manual = (ROOT / "docs/deploy.md").read_text()
    section = re.split(r"\n##+ ", manual.split(f"\n### {heading}\n")[1])[0]
    return re.findall(rf"^```{language}\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def replaced(block, example, value):
    assert example in block, f"the manual no longer has {example} in:\n{block}"
    return block.replace(example, value)
