"""One module interprets the agent's own lag."""

import re
from pathlib import Path

import etcdscope

SOURCE = Path(etcdscope.__file__).parent
READS_THE_LAG = re.compile(r"\.(?:numbers?|samples|values|points|last|columns)\([^)]*LOOP_LAG")


def test_no_other_module_reads_the_lag():
    packages = ("core", "model", "app", "agent/wiring", "tools/check")
    files = (file for package in packages for file in (SOURCE / package).rglob("*.py"))

    assert [file.name for file in files if READS_THE_LAG.search(file.read_text())] == [
        "agent_lag.py"
    ]
