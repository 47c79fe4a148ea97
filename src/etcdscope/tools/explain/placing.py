"""Gives a page the commands of the place where etcd runs, or says that the place is not known."""

import os
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from etcdscope.core.reference import places, steps
from etcdscope.model.records import replace
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.page import COMMANDS, RUNS_IN, ManualPage

_OF_SYSTEMD: Final = regex(r"(?:systemctl \w++|journalctl -u) etcd\b")
_CERTIFICATES: Final = "With TLS, etcdctl needs ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY. "
_GUESSED: Final = (
    "The text shows only that etcd runs in a pod. These commands are for the etcd of Kubernetes"
    " itself, under kubeadm. Do not run them for any other: add --runs-in statefulset (or bitnami,"
    " openshift, rke2)."
)
_UNIT: Final = regex(
    r"systemd\[1\]: (etcd(?:\d|-member|-events|@\w{1,40})?)\.service: [Mm]ain process exited"
)


def place_of_host(root: Path) -> str:
    """Return how etcd runs on this host, by the files that can be seen; else nothing."""
    found = (
        name for name, one in places().items() if one.file and os.access(root / one.file, os.F_OK)
    )
    return next(found, "")


def placed(page: ManualPage, name: str) -> ManualPage:
    """Return the page for that place."""
    commands = "\n".join(one.run for one in page.runbook)
    if page.kind == "cause" and name:
        from etcdscope.tools.explain.causes import runbook_in

        facts = {**page.facts, RUNS_IN: places()[name].means}
        return replace(page, runbook=runbook_in(name, page.name), facts=facts)
    if RUNS_IN in page.facts or page.kind == "cause" or not commands.strip():
        return page
    if not name:
        note = _unknown(commands)
        return replace(page, facts={**page.facts, COMMANDS: note}) if note else page
    from etcdscope.core.runbooks.advice import advise

    place = places()[name]
    own = {steps([f"@{one}"])[0]: steps([f"@{one}"], place.replaces) for one in place.replaces}
    written = page.written or page.runbook
    runbook = advise((new for one in written for new in own.get(one, [one])), name)
    return replace(page, runbook=runbook, facts={**page.facts, RUNS_IN: place.means})


def as_guess(page: ManualPage) -> ManualPage:
    """Return the page with a warning above its steps: they would stop another, healthy etcd."""
    facts = {title: fact for title, fact in page.facts.items() if title != RUNS_IN}
    return replace(page, facts=facts | {COMMANDS: _GUESSED}) if page.runbook else page


def with_unit(page: ManualPage, lines: Iterable[str]) -> ManualPage:
    """Return the page with the name of etcd's unit, if systemd says that only one has exited."""
    units = {unit for line in lines for unit in _UNIT.findall(line)}
    if len(units) != 1:
        return page
    named = rf"\g<0>{units.pop().removeprefix('etcd')}"
    runbook = (
        one.reworded(*(_OF_SYSTEMD.sub(named, text) for text in (one.say, one.run)))
        for one in page.runbook
    )
    return replace(page, runbook=tuple(runbook))


def _unknown(commands: str) -> str:
    assumed = "These commands are for etcd under systemd. " * bool(_OF_SYSTEMD.search(commands))
    assumed += _CERTIFICATES * ("etcdctl " in commands)
    return assumed and f"{assumed}For other platforms add, for example, --runs-in kubeadm."
