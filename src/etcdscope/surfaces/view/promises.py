"""etcd's four promises (simple, secure, fast, reliable), and whether this cluster keeps them."""

from collections.abc import Sequence

from etcdscope.detect.facts.silence import seconds_since_response
from etcdscope.diagnose.step import State
from etcdscope.model.cluster import tolerance
from etcdscope.model.commands.bench import BenchRecord
from etcdscope.model.incident import Incident, Level, Verdict
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import host_of, is_loopback
from etcdscope.model.text.formatting import day, duration, join_with_and
from etcdscope.model.timeseries.window import Window
from etcdscope.surfaces.members import down_members
from etcdscope.surfaces.view.members import certificate_ends
from etcdscope.surfaces.view.shapes import PromiseObject

DAY = 86_400.0
OVERDUE_SECONDS = 1.1
# Causes that break the promise of security.
_INSECURE = frozenset({"certificate-expired", "certificate-mismatched"})


def promises(
    state: State, bench: BenchRecord | None = None, *, observed: bool = True
) -> tuple[PromiseObject, ...]:
    """Return the promises. None is kept while the cluster is critical, unknown or incomplete."""
    verdict = state.verdict
    if verdict is None or not verdict.members or not observed:
        return tuple(
            PromiseObject(id=name, kept="unknown", say="No current data.")
            for name in ("simple", "secure", "fast", "reliable")
        )
    down = down_members(verdict)
    silent = sorted(m.name for m in verdict.members if not m.reachable or m.id in down)
    judged = (
        _simple(state.window, verdict, silent),
        _secure(state.window, verdict, state.incidents),
        _fast(verdict, bench),
        _reliable(verdict),
    )
    if verdict.level is Level.CRITICAL:
        say = "Not evaluated during a critical incident."
    elif verdict.level is Level.UNKNOWN:
        say = "Not evaluated while the state of the cluster is unknown."
    elif silent or any(_is_overdue(state.window, m.id) for m in verdict.members):
        say = "Not evaluated while a member does not respond."
    else:
        return judged
    return tuple(replace(p, kept="unknown", say=say) if p.kept == "yes" else p for p in judged)


def _is_overdue(window: Window, member: str) -> bool:
    """Return whether the member has missed two polls, which shows before its incident opens."""
    seconds = seconds_since_response(window, member) or 0.0
    return seconds > OVERDUE_SECONDS and not window.through_pod(member)


def _simple(window: Window, verdict: Verdict, silent: Sequence[str]) -> PromiseObject:
    if silent:
        verb = "does" if len(silent) == 1 else "do"
        return PromiseObject(
            id="simple", kept="no", say=f"{join_with_and(silent)} {verb} not respond."
        )
    if window.interval:
        return PromiseObject(id="simple", kept="yes", say="Prometheus reaches all members.")
    slowest = max((m.answer_seconds or 0.0 for m in verdict.members), default=0.0)
    say = f"All members respond within {duration(slowest)}."
    return PromiseObject(id="simple", kept="yes", say=say)


def _secure(window: Window, verdict: Verdict, incidents: tuple[Incident, ...]) -> PromiseObject:
    bad = next((i for i in incidents if i.cause in _INSECURE), None)
    if bad:
        return PromiseObject(id="secure", kept="no", say=f"{bad.summary}.")
    if window.interval:
        say = "Metrics do not show whether clients use TLS."
        return PromiseObject(id="secure", kept="unknown", say=say)
    plain = [m for m in verdict.members if not m.endpoint.startswith("https://")]
    if plain and all(is_loopback(host_of(m.endpoint)) for m in verdict.members):
        say = "No TLS, but all members are on loopback addresses."
        return PromiseObject(id="secure", kept="unknown", say=say)
    if plain:
        say = f"No TLS for clients of {join_with_and(sorted(m.name for m in plain))}."
        return PromiseObject(id="secure", kept="no", say=say)
    ends = [end for member in verdict.members for end in certificate_ends(window, member.id)]
    if not ends:
        say = "TLS on all members. Their certificates are not checked yet."
        return PromiseObject(id="secure", kept="unknown", say=say)
    days = (min(ends) - window.now) / DAY
    say = f"TLS on all members. The first certificate expires in {days:.0f} days."
    return PromiseObject(id="secure", kept="yes" if days > 0 else "no", say=say)


def _fast(verdict: Verdict, bench: BenchRecord | None) -> PromiseObject:
    if bench is None or bench.cluster_id != verdict.cluster:
        say = "Not measured. Run etcdscope bench --agent URL."
        return PromiseObject(id="fast", kept="unknown", say=say)
    say = f"{bench.summary} Measured on {day(bench.at)}."
    if bench.verdict == "inconclusive" or (
        bench.verdict == "pass" and verdict.level is not Level.OK
    ):
        return PromiseObject(id="fast", kept="unknown", say=say)
    return PromiseObject(id="fast", kept="yes" if bench.verdict == "pass" else "no", say=say)


def _reliable(verdict: Verdict) -> PromiseObject:
    if verdict.level is Level.CRITICAL:
        return PromiseObject(id="reliable", kept="no", say="A critical incident is open.")
    if verdict.margin is None:
        say = "The number of healthy voters is unknown."
        return PromiseObject(id="reliable", kept="unknown", say=say)
    normal, margin = tolerance(verdict.voters), verdict.margin
    if margin <= 0:
        say = "One more failure loses quorum." if margin == 0 else "The quorum is lost."
        return PromiseObject(id="reliable", kept="no", say=say)
    say = f"Tolerates the failure of {margin} voter{'' if margin == 1 else 's'}"
    if margin < normal:
        return PromiseObject(id="reliable", kept="no", say=f"{say} instead of {normal}.")
    return PromiseObject(id="reliable", kept="yes", say=f"{say}.")
