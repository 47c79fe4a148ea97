"""Adapts commands that are written for systemd to a platform of ``core/reference/places.toml``."""

import re
import shlex
from collections.abc import Iterator
from functools import cache, lru_cache
from typing import Final

from etcdscope.core.reference import places
from etcdscope.core.reference import step as as_step
from etcdscope.core.reference.entries import PlaceEntry
from etcdscope.core.runbooks.connection import NO_CONNECTION, UsedConnection
from etcdscope.model.incident import Step, StepRemark
from etcdscope.model.text.regex import regex

DEFAULT: Final = "systemd"
# Where a command of the user's own shell begins: not behind `kubectl exec` or `sudo`.
_BEGINS: Final = r"(?:^|(?<=; )|(?<=&& )|(?<=\$\()|(?<=; do )|(?<=time )|(?<=^until ))"
# One that names its certificates needs no set-up: etcdctl exits if a flag repeats a variable.
_ETCDCTL: Final = regex(rf"(?:{_BEGINS}|(?<=^ETCDCTL_API=3 ))etcdctl (?![^;|]*--cacert)")
_SAVES: Final = regex(rf"{_BEGINS}etcdctl (?:--endpoints \S+ )?snapshot save (?!/)")
_UNIT: Final = regex(r"\bsystemctl [a-z]+ (?:--now )?etcd\b")
_LEADS_ON: Final = regex(
    r"etcdscope explain(?: \w++(?>(?:-\w++)+)| '[^']++'| \{entry\}|$)"
    r"|etcdscope upgrade --to \d++(?>(?:\.\d++)+)"
)
COMMENT: Final = "   # "
_SAME_MEMBER: Final = regex(  # a loop over the members that no longer names them
    r"^for e in [^;]+; do (?!.*\$e\b)(.+?)(?: \|\| break; sleep \d+)?; done$"
)
_ENDPOINTS: Final = regex(r"(?<=\betcdctl )--endpoints \S+ ")  # other tools need none
_FLAG: Final = regex(  # of the server, not of its tools
    r"(?:^|[\s(`])--(?!skip-hash-check|bump-revision|mark-compacted|cluster-reset|command-timeout"
    r"|force-new-cluster"  # for one start: it belongs in no lasting configuration
    r"|wal-dir"  # steps that move data name it, and no restart may follow them
    r"|etcd-|cluster-init|event-ttl|recover-from|ignore-preflight|keepalive-time|ca-file|leader-elect"
    r"|system-labels|certificate-key|control-plane|peer-address|apiserver-|rotate-ca)"
    r"[a-z0-9]+(?:-[a-z0-9]+)+"
)
_CONTAINER: Final = regex(r"\bcrictl ps -a?q --name '\^\(?etcd\b[^']*'")
_FROM_ANYWHERE: Final = ("kubectl ", "oc ", "talosctl ")
_BOOTSTRAP: Final = regex(r"--initial-(?:cluster|advertise)")


def platform_entry(platform: str) -> PlaceEntry:
    """Return what is known about a platform. An unknown one is treated like systemd."""
    return places().get(platform) or places()[DEFAULT]


class PlatformAdapter:
    """Adapts the steps of one runbook. It explains etcdctl's set-up and the flags only once.

    ``can_save``: `etcdscope backup save` reaches etcd. Without a known connection, it does so
    wherever etcdctl needs no set-up. ``saves_to``: its directory.
    """

    def __init__(
        self,
        platform: str,
        connection: UsedConnection = NO_CONNECTION,
        *,
        explains_flags: bool = True,
        saves_to: str = "",
    ) -> None:
        self.platform = platform
        self.saves_to = shlex.quote(saves_to or ".")
        self._place = place = places().get(platform) if platform else None
        self._etcdctl = place.etcdctl if place else ""
        self.can_save = connection.can_save or not (self._etcdctl or connection.discovered)
        self._joins = place.joins if place else ""
        self._flags = place.flags if place and explains_flags else ""

    def adapt(self, step: Step) -> tuple[Step, ...]:
        """Return the step as it is done on the platform, after any set-up that it needs."""
        if self._place is None:
            return (step,)
        say, set_up = step.say, list[Step]()
        run, notes = _adapted(step.run, step.remarks, self.platform)
        if self._etcdctl and _ETCDCTL.search(run):
            set_up.append(as_step(self._etcdctl))
            self._etcdctl = ""
        if self._place.joins and _BOOTSTRAP.search(say):
            say, self._joins = f"{say} {self._joins}".rstrip(), ""
        elif self._flags and _FLAG.search(say):
            say, self._flags = f"{say} {self._flags}", ""
        say = " ".join((say, *notes))
        say, run = _leading_on(say, self.platform), _leading_on(run, self.platform)
        return (*set_up, step.reworded(say, run))


@lru_cache(maxsize=1024)  # an open incident is rendered again at every evaluation
def _adapted(
    written: str, remarks: tuple[StepRemark, ...], platform: str
) -> tuple[str, tuple[str, ...]]:
    place = places()[platform]
    run = _command(written, remarks, place)
    notes = tuple(_notes(written, run, place))
    if namespace := place.static_pod_namespace:
        run = _CONTAINER.sub(rf"\g<0> --label io.kubernetes.pod.namespace={namespace}", run)
    return run, notes


def _leading_on(text: str, platform: str) -> str:
    """Name the platform where a step leads to further steps, whose own text cannot show it."""
    if not places()[platform].commands or "etcdscope " not in text or "--runs-in" in text:
        return text
    return _LEADS_ON.sub(rf"\g<0> --runs-in {platform}", text)


def _notes(written: str, run: str, place: PlaceEntry) -> Iterator[str]:
    for pattern, note in place.notes.items():
        if re.search(pattern, written) or re.search(pattern, run):
            yield note


def _command(whole: str, remarks: tuple[StepRemark, ...], place: PlaceEntry) -> str:
    """Return a command as it is run there; empty if it cannot be."""
    written, _, comment = whole.partition(COMMENT)
    run = _replaced(written, place)
    if _lacks(run, place):
        return ""
    if run != written and any(remark.text == COMMENT + comment for remark in remarks):
        comment = ""  # it offers an alternative to the command that was replaced
    if run != written and (loop := _SAME_MEMBER.match(run)):
        run, comment = re.sub(r"\{\w*node\}", "NODE", loop[1]), "for each member in turn"
    if run != written and run.startswith(_FROM_ANYWHERE) and comment.startswith("on "):
        comment = "for each member in turn" if comment.startswith("on each") else ""
    return f"{run}{COMMENT}{comment}" if comment else run


def _replaced(run: str, place: PlaceEntry) -> str:
    for theirs, ours in sorted(place.commands.items(), key=lambda one: -len(one[0])):
        if not theirs.startswith("etcdctl "):
            run = run.replace(theirs, ours)
        elif "etcdctl " in run:
            run = ours.join(_with_any_endpoints(theirs).split(run))
    return _SAVES.sub(rf"\g<0>{place.snapshots}/", run) if place.snapshots else run


@cache
def _with_any_endpoints(etcdctl: str) -> re.Pattern[str]:
    rest = _ENDPOINTS.sub("", etcdctl).removeprefix("etcdctl ")
    return re.compile(rf"{_BEGINS}etcdctl (?:--endpoints \S+ )?{re.escape(rest)}")


def _lacks(run: str, place: PlaceEntry) -> bool:
    if place.commands and _UNIT.search(run):
        return True
    if any(path in run for path in place.lacks if path.startswith("/")):
        return True
    programs = tuple(f"{program} " for program in place.lacks)
    parts = re.split("; | && ", _ENDPOINTS.sub("", run))
    return any(f"{part} ".startswith(programs) for part in parts)
