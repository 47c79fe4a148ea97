"""Runbooks with the commands of the place where etcd runs: a static pod, k3s, Talos and others."""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from itertools import groupby
from typing import TYPE_CHECKING, Final

from etcdscope.model.incident import Step
from etcdscope.model.repair import Recover, Rejoin

if TYPE_CHECKING:
    from etcdscope.reference.entries import OwnSteps

_REJOIN: Final = ("@keep-data", "@rejoin-remove", "@rejoin-add")
# Placeholders of places.toml for which an incident about a member has a value.
_BLANKS: Final[Mapping[str, str]] = {
    "https://NODE_IP:2380": "{peer_url}",
    "member add NODE": "member add {member}",
    "BROKEN_NODE_IP": "{peer_host}",
    "HEALTHY_NODE": "{healthy_node}",
    "MEMBER_ID": "{member_id}",
    "NODE": "{member_node}",
    "POD": "{member}",
}
_PLACEHOLDER: Final = re.compile(rf"\b(?:{'|'.join(map(re.escape, _BLANKS))})\b")
_ENDPOINTS: Final = re.compile(r"--endpoints (\{\w+\})")
_DATA_DIR: Final = (
    "DATA_DIR is etcd's data directory: see --data-dir in `ps -o args -C etcd`, or data-dir in the"
    " first lines of its log."
)


@cache
def fit_to(place: str, steps: tuple[Step, ...]) -> tuple[Step, ...]:
    """Return the steps as they are done there; blanks such as ``{member}`` stay."""
    return _with_data_dir_explained(_fitted(place, steps) if place else steps)


def _fitted(name: str, steps: tuple[Step, ...]) -> tuple[Step, ...]:
    # Only an incident needs these texts: `check` of a healthy cluster is faster without.
    from etcdscope.paste.place import fitted  # noqa: PLC0415
    from etcdscope.reference import places  # noqa: PLC0415

    place = places().get(name)
    done = fitted(_with_own_repairs(steps, place.replaces if place else {}), place)
    if any("{node}" in one.run for one in steps):
        return done
    # For a finding about the whole cluster {node} is one whose lease has ended, perhaps a worker.
    return tuple(Step(one.say, one.run.replace("{node}", "{member_node}")) for one in done)


def _with_own_repairs(steps: Sequence[Step], own: Mapping[str, "OwnSteps"]) -> Iterator[Step]:
    for kind, row in groupby(steps, type):
        written = tuple(row)
        if isinstance(first := written[0], Rejoin) and "rejoin-add" in own:
            yield from _rejoin(first, written, own)
        elif kind is Recover and "last-survivor" in own:
            yield Step("Choose the surviving voter with the highest term and index.")
            yield from _shared(["@last-survivor"], own)
        elif kind is Recover and "restore" in own:
            restore, *rest = _shared(["@restore"], own)
            yield Step(f"Only if a majority of disks is lost: {restore.say}", restore.run)
            yield from rest
        else:
            yield from written


def _rejoin(
    first: Rejoin, written: Sequence[Step], own: Mapping[str, "OwnSteps"]
) -> Iterator[Step]:
    """Yield the place's steps behind their condition: the first of them already stops etcd."""
    when = f"{first.when}, and " if first.when else ""
    yield Step(
        f"Only if {when}the other members are healthy and a majority, replace this member with the"
        " next steps. Never replace a cluster's only member."
    )
    asked = _ENDPOINTS.search(" ".join(one.run for one in written))
    for one in _shared(_REJOIN, own):
        run = one.run.replace("HEALTHY_ENDPOINT", asked[1] if asked else "{endpoints}")
        yield Step(one.say, _PLACEHOLDER.sub(lambda found: _BLANKS[found[0]], run))


def _shared(names: Sequence[str], own: Mapping[str, "OwnSteps"]) -> Iterator[Step]:
    from etcdscope.reference import steps  # noqa: PLC0415

    return map(_escaped, steps(names, own))


def _escaped(step: Step) -> Step:
    """Return a step whose braces are no blanks: OpenShift's command holds JSON."""
    return Step(*(text.replace("{", "{{").replace("}", "}}") for text in (step.say, step.run)))


def _with_data_dir_explained(steps: tuple[Step, ...]) -> tuple[Step, ...]:
    first = next((one for one in steps if "DATA_DIR" in one.run), None)
    if first is None or "DATA_DIR" in first.say:
        return steps
    return tuple(Step(f"{one.say} {_DATA_DIR}", one.run) if one is first else one for one in steps)
