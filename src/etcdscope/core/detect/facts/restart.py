"""Answers "Would this member come back?" for `ok-to-stop`, `upgrade`, `audit` and the agent."""

from collections.abc import Iterator
from typing import Final

from etcdscope.core.detect.facts.hashes import confirmed_minority, latest_hash_comparison
from etcdscope.core.detect.facts.peer_certificates import (
    certificate_fault,
    peer_certificate_fault,
    peers_that_shut_out,
)
from etcdscope.model.cluster import Certificate, Member
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.restart import NEXT_START_ENDPOINT, RestartOutlook, RestartProblem
from etcdscope.model.signal import CERTIFICATE, DB_FILE_DELETED, NEXT_START, PROC_PID
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window, cached_per_window

_NEEDS_NO_RESTART: Final = "Replace the certificate first; etcd reads it without a restart."
_CAUSES: Final = {"has expired": "certificate-expired", "is not valid yet": ""}
_TLS_FAILURES: Final = (Failure.TLS_UNTRUSTED, Failure.TLS_REJECTED, Failure.TLS_EXPIRED)


@cached_per_window
def restart_outlook(window: Window, member: Member) -> RestartOutlook:
    """Return what the member would meet if it were restarted now.

    This joins the dry run of ``sources/next_start`` with what other detectors report already.
    """
    seen = window.typed_value(NEXT_START_ENDPOINT, NEXT_START, RestartOutlook, member.id)
    outlook = seen or RestartOutlook(unseen=(files_of(member.label),))
    known = [*_of_data(window, member), *_of_certificates(window, member)]
    explained = {(one.member, one.topic) for one in known}
    found = [
        _with_cause(window, one)
        for one in outlook.problems
        if (one.member, one.topic) not in explained
    ]
    poll = window.targets.get((SourceName.NEXT_START, NEXT_START_ENDPOINT))
    is_due = local_pid(window, member.id) and not window.through_pod(member.id)
    if not seen and (is_due or (poll and poll.failure)):
        summary = f"The next start of {member.label} could not be examined in time."
        found.append(RestartProblem(member.id, "settings", summary, "Try again.", certain=False))
    unseen = outlook.unseen
    has_tls = any(url.startswith("https:") for url in member.peer_urls)
    if has_tls and peer_certificate_fault(window, member) is None and not outlook.read:
        unseen += (f"the peer certificate of {member.label}",)
    problems = sorted((*known, *found), key=lambda one: (not one.certain, one.member != member.id))
    return RestartOutlook(tuple(problems), outlook.read, unseen)


def files_of(label: str) -> str:
    return f"the files of {label} (that needs root on its host)"


def local_pid(window: Window, member: str) -> int:
    """Return the member's process as etcdscope sees it, or 0 if it does not run here."""
    urls = (url for url, owner in window.endpoints.items() if owner == member)
    pids = (window.number(subject, PROC_PID) for subject in (member, *urls))
    return int(next((pid for pid in pids if pid is not None), 0))


@cached_per_window
def has_next_start(window: Window) -> bool:
    """Return whether there are files to read or handshakes to make."""
    urls = (url for one in window.members for url in (*one.peer_urls, *one.client_urls))
    is_local = any(local_pid(window, member.id) for member in window.members)
    return is_local or any(url.startswith("https:") for url in urls)


def awaits_next_start(window: Window) -> bool:
    """Return whether the dry run is due, and has not ended."""
    is_direct = not any(window.through_pod(member.id) for member in window.members)
    has_ended = (SourceName.NEXT_START, NEXT_START_ENDPOINT) in window.targets
    return is_direct and has_next_start(window) and not has_ended


def _of_data(window: Window, member: Member) -> Iterator[RestartProblem]:
    if window.number(member.id, DB_FILE_DELETED) == 1:
        yield RestartProblem(
            member.id,
            "data",
            f"The database file of {member.label} was deleted, and exists only while etcd runs.",
            "For the repair, run etcdscope check.",
            cause="db-file-deleted",
        )
    hashes = latest_hash_comparison(window)
    if hashes and member.id in confirmed_minority(window, hashes):
        yield RestartProblem(
            member.id,
            "data",
            f"The data of {member.label} differs from that of the other members, so it may refuse"
            " to start again.",
            "Replace the member.",
            cause="data-diverged",
        )


def _of_certificates(window: Window, member: Member) -> Iterator[RestartProblem]:
    """A member that returns must connect to whichever voter leads by then."""
    faults = [
        (one, "peer", peer_certificate_fault(window, one))
        for one in dict.fromkeys((member, *window.voters))
    ]
    served = window.typed_value(member.id, CERTIFICATE, Certificate, "client")
    if served and not served.self_signed:
        # With another name, only the clients that connect to that name fail.
        urls = member.client_urls if _fails_handshakes(window, member.id) else ()
        faults.append((member, "client", certificate_fault(served, urls, window.now)))
    for one, port, fault in faults:
        if fault:
            yield RestartProblem(
                one.id,
                "certificate",
                f"The {port} certificate of {one.label} {fault}. Open connections still work, but"
                " new ones fail.",
                _NEEDS_NO_RESTART,
                cause=_CAUSES.get(fault, "certificate-mismatched"),
            )


def _with_cause(window: Window, problem: RestartProblem) -> RestartProblem:
    """A certificate that fails connections already is no mere risk, and has its own incident."""
    fails_polls = problem.topic == "certificate" and _fails_handshakes(window, problem.member)
    is_about_tls = problem.topic in ("certificate", "authority")
    if fails_polls or (is_about_tls and peers_that_shut_out(window, problem.member)):
        return replace(problem, cause="certificate-mismatched")
    return problem


def _fails_handshakes(window: Window, member: str) -> bool:
    poll = window.targets_of(member).get(SourceName.STATUS)
    return bool(poll and poll.failure in _TLS_FAILURES)
