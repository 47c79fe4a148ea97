"""What must hold for every verdict, of the agent and of a `check` that starts at any moment."""

import re
from collections.abc import Iterator

from tests.simulation.truth import Fault, Kind

from etcdscope.model.incident import Level, Verdict

Violations = Iterator[tuple[str, str]]

# With these faults a member serves no client.
UNSERVING = (
    Kind.CRASHED,
    Kind.STOPPED,
    Kind.FROZEN,
    Kind.HOST_LOST,
    Kind.ISOLATED,
    Kind.HUNG_DISK,
)
OUTAGE = "No member completes requests"
# If no member answers the agent, its own network may be at fault.
UNSEEN_OUTAGE = re.compile("No etcd member answers|Quorum lost")
OF_ALL_MEMBERS = re.compile(
    f"{OUTAGE}|Most requests fail|[Rr]equests through every member|Quorum lost|none has a leader"
)
ABSENCE = re.compile(r"\b(m\d) is (?:down|frozen)\b")
FAILS_CLIENTS = ("badly", "not at all")


def contradictions(verdict: Verdict) -> Violations:
    """Mark, words, rows and margin must say the same."""
    said = f"{verdict.level}: {verdict.sentence}"
    voters = [member for member in verdict.members if not member.is_learner]
    failing = [member.name for member in voters if member.serves in FAILS_CLIENTS]
    bad_signs = [sign.name for sign in verdict.vital_signs if sign.state == "bad"]
    if verdict.level is Level.OK and (failing or bad_signs):
        yield "ok-despite", f"{[*failing, *bad_signs]} is bad: {said}"
    if verdict.sentence.startswith("Healthy") and verdict.level is not Level.OK:
        yield "healthy-but-not-ok", said
    if verdict.sentence.startswith(OUTAGE):
        serving = [member.name for member in voters if member.serves in ("well", "badly")]
        if serving or verdict.level is not Level.CRITICAL or (verdict.margin or 0) >= 0:
            yield "outage-contradicted", f"Margin {verdict.margin}, {serving} serve: {said}"
    reachable = {member.name for member in verdict.members if member.reachable}
    present, _, _ = verdict.sentence.partition("Before:")
    if both := reachable.intersection(ABSENCE.findall(present)):
        yield "absent-but-reachable", f"The row of {both} is reachable: {said}"
    is_starting = verdict.sentence.startswith("Connecting")
    unnamed = [name for name in failing if not _mentions(verdict, name)]
    if unnamed and not OF_ALL_MEMBERS.search(verdict.sentence) and not is_starting:
        yield "failing-not-named", f"{unnamed} does not serve: {said}"
    lost = sum(member.serves == "not at all" for member in voters)
    someone_serves = any(member.serves == "well" for member in voters)
    if someone_serves and (verdict.margin or 0) > max(len(voters) - lost - verdict.quorum, 0):
        yield "margin-too-high", f"Margin {verdict.margin} although {lost} do not serve: {said}"


def understatements(verdict: Verdict, fault: Fault) -> Violations:
    """The level must follow from what clients get during a fault that has lasted."""
    said = f"During {fault}: {verdict.level}: {verdict.sentence}"
    if fault.kind is Kind.NO_QUORUM:
        says_so = verdict.sentence.startswith(OUTAGE) or UNSEEN_OUTAGE.match(verdict.sentence)
        if verdict.level is not Level.CRITICAL or not says_so:
            yield "outage-not-said", said
        return
    voters = {member.name for member in verdict.members if not member.is_learner}
    if fault.kind not in UNSERVING or not voters.issuperset(fault.member_names):
        return
    # Without a leader, a member that still responds may look like all others.
    is_hidden = fault.kind in (Kind.ISOLATED, Kind.HUNG_DISK) and verdict.sentence.startswith(
        OUTAGE
    )
    if verdict.level not in (Level.WARNING, Level.CRITICAL):
        yield f"level-too-low {fault.kind}", said
    elif not is_hidden and not all(_mentions(verdict, name) for name in fault.member_names):
        yield f"member-not-named {fault.kind}", said


def _mentions(verdict: Verdict, name: str) -> bool:
    return re.search(rf"\b{re.escape(name)}\b", verdict.sentence) is not None
