"""No test or benchmark needs a version that only Debian sid has, since its next update drops it."""

import re
from pathlib import Path

from etcdscope_lab.programs import RECIPES

ROOT = Path(__file__).parents[2]
# The versions that a stable release of Debian or conda-forge keeps.
ETCD = {"3.4", "3.5", "3.5.16"}
KEPT = {
    **dict.fromkeys(("etcd", "etcdctl", "etcdutl"), ETCD),
    **dict.fromkeys(
        ("kube-apiserver", "kube-controller-manager", "kube-scheduler"), frozenset({"1.34"})
    ),
}
# It downloads nothing, and is skipped unless these versions are installed.
OPTIONAL = "test_newer_etcd.py"
FOUND = re.compile(r"""\bfind(?:\(|, )["']([\w-]+)["'], ["']([\d.]+)["']""")
STARTED = re.compile(r'(?:LabSpec|restart_member)\([^()]*version="([\d.]+)"')


def asked_for():
    """Yield each file with a program and the version that it names."""
    for name, version in re.findall(r"([\w-]+)@([\d.]+)", (ROOT / "Makefile").read_text()):
        yield "Makefile", name, version
    for folder in ("tests", "bench", "lab/src", "scripts"):
        for path in (ROOT / folder).rglob("*.py"):
            text = path.read_text()
            yield from ((path.name, *found) for found in FOUND.findall(text))
            yield from ((path.name, "etcd", version) for version in STARTED.findall(text))


def test_only_versions_that_are_kept_are_asked_for():
    asked = {one for one in asked_for() if one[1] in RECIPES and one[0] != OPTIONAL}

    assert len(asked) > 50
    assert [(file, name, v) for file, name, v in asked if v not in KEPT.get(name, ())] == []
