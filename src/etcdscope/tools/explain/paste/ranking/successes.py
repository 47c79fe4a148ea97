"""Decides whether a program has got past a failure: it succeeded later, or went on without it.

Nearly every whole log begins with the errors of a start. etcd's own recoveries are in
``recency.py``, and those of a single problem are in the ``over`` of its entry.
"""

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Final, NamedTuple

from etcdscope.core.reference.entries import ErrorEntry, SituationEntry
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import FATAL_LEVELS
from etcdscope.tools.explain.paste.cleanup.prompts import HOST_PROMPT
from etcdscope.tools.explain.paste.ranking.ranks import (
    ACTIONABLE_RANK,
    PERSISTENT_RANK,
    RESOLVED_RANK,
    RankedProblem,
)
from etcdscope.tools.explain.paste.reading.chronology import (
    parse_timestamp,
    time_without_year,
    timestamp_format,
)
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine
from etcdscope.tools.explain.paste.reading.unrelated_lines import (
    is_whole_log,
    journal_tag,
    writer_of,
)


class _Success(NamedTuple):
    """A program's line of success, and the earlier lines that it ``ends``; by default all.

    It does not count if any line of the text matches ``unless``. ``format`` is that of the
    program's own lines, if it has one: its success says nothing about those of another program.
    ``of_start``: etcd has started, which also ends errors that would have kept it from starting.
    """

    line: re.Pattern[str]
    ends: re.Pattern[str] | None = None
    unless: re.Pattern[str] | None = None
    format: re.Pattern[str] | None = None
    of_start: bool = False

    def contradicts(self, line: SeenLine) -> bool:
        is_own = not self.format or self.format.search(line.raw)
        return bool(is_own and (not self.ends or self.ends.search(line.full_text)))

    def lines_in(self, paste: PastedText) -> list[SeenLine]:
        found = [line for line in paste.lines if self.line.search(line.full_text)]
        return [] if found and self.unless and paste.count_lines(self.unless) else found


class _Span(NamedTuple):
    """The seconds until a problem's last line, and from there to the end of the log."""

    lasted: float
    quiet: float


_TO_APISERVER: Final = regex(r":(?:[68]?443|7445)\b")
# A line of Python's logging, or of a traceback.
_PYTHON: Final = regex(
    r"\b(?:INFO|WARNING|ERROR)\b|(?i:patroni)|\.py\b|[a-z0-9](?:Error|Exception)\b|etcd\.Etcd"
)
# A check that passed, as in "waiting for etcd to be healthy: OK". The group is its subject.
_PASSED: Final = regex(
    r"^(\S++(?: \S++){2,12}?)(?<=:) (?:OK|ok|[Dd]one|[Pp]assed|[Ss]uccess(?:ful)?)$"
)
_ITEM: Final = regex(r"\s|[*\-] |$")
_TYPED: Final = regex(
    rf"(?:{HOST_PROMPT.pattern.removeprefix('(?m)')}|\$ )(?:sudo )?(?P<program>\S++)"
)
_INSTALLERS: Final = {
    "kubeadm": _Success(
        regex(
            r"has initialized successfully!|^This node has joined the cluster"
            r"|\] SUCCESS! (?:Your cluster|A control plane node)"
        )
    ),
    "minikube": _Success(regex(r"Done! kubectl is now configured")),
    "Ansible": _Success(
        regex(r"unreachable=0 ++failed=0"), unless=regex(r"(?:unreachable|failed)=[1-9]")
    ),
    "Helm": _Success(regex(r"^STATUS: deployed"), unless=regex(r"CrashLoopBackOff|\b[Ee]rror\b")),
    "RKE": _Success(regex(r"Finished building Kubernetes cluster successfully")),
    "OpenShift's installer": _Success(regex(r"Install complete!")),
}
_SUCCESSES: Final = {
    **_INSTALLERS,
    "k3s and RKE2": _Success(
        regex(r"^(?:k3s|rke2) is up and running"), regex(r":644[34]\b|^Waiting for ")
    ),
    # One member is enough for the API server, so its start says nothing about those on other hosts.
    "kube-apiserver": _Success(
        regex(r"^Serving securely on \S+:[68]?44[34]\b"),
        regex(r"(?:127\.0\.0\.1|localhost|\[::1\]):2379.{0,400}connection refused"),
    ),
    "kubelet": _Success(regex(r"Successfully registered node"), _TO_APISERVER),
    "informers": _Success(regex(r"Caches (?:are synced|populated)"), _TO_APISERVER),
    "controllers": _Success(
        regex(r"[Ss]uccessfully acquired lease"),
        regex(r"retrieving (?:resource|lease) lock|:(?:[68]?443|7445)\b"),
    ),
    "gRPC": _Success(
        regex(r"Channel Connectivity change to READY"), regex(r"^\[core\] .*connection refused")
    ),
    "OpenShift's operator": _Success(
        regex(
            r'(?:^| to ")(?:(?! to ").){0,400}'
            r'EtcdMembersAvailable: \d members are available(?!.{0,2000} to ")'
        ),
        regex(r"members are available|not fault tolerant|unhealthy"),
    ),
    "Patroni": _Success(regex(r"no action\. +[Ii] am "), format=_PYTHON),
    "Talos": _Success(
        regex(r"service\[etcd\]\(Running\): Health check successful"),
        regex(r"service\[etcd\]|controller failed.{0,400}(?i:etcd)"),
        of_start=True,
    ),
    "etcd of k3s and RKE2": _Success(
        regex(r"^(?:etcd data store connection OK|Connection to etcd is ready)"),
        regex(r"/server/(?:tls|db)/etcd/"),
        of_start=True,
    ),
}
# Clients retry, and the kubelet restarts a container, at least every five minutes.
_MIN_QUIET_SECONDS: Final = 900.0
# What etcd, k3s, Kubernetes, Talos and Linux log only as they start.
_STARTS: Final = regex(
    r"^(?:starting an etcd server|etcd Version: |Starting (?:k3s|rke2) v|Version: v1\.|FLAG: --"
    r'|"?Kubelet version|Generated self-signed cert)|\bcontroller starting|\bLinux version \d'
)
_MAX_START_SECONDS: Final = 180.0
_MIN_SETTLED_SECONDS: Final = 120.0  # gRPC's longest pause between two attempts
_ERROR: Final = regex(r"(?i)\b(?:error|fatal|panic|failed(?!=0)|refused|unable)\b")
_KLOG_TIME: Final = regex(r"[IWEF](\d\d)(\d\d) (\d\d:\d\d:\d\d)")
_TALOS_KERNEL_TIME: Final = regex(r"(?:\S++ )?\s*+\w++: ++\w++: \[\d{4}-(\d\d)-(\d\d)T([\d:]{8})")
_KLOG_JSON_TIME: Final = regex(r'\{"ts":(\d{10})')


def succeeded_later(problem: RankedProblem, paste: PastedText) -> bool:
    """Return whether the program that logged the problem has reported success since."""
    if max(problem.rank, problem.former_rank) < ACTIONABLE_RANK:
        return False
    if any(writer_of(line) == "etcd" for line in problem.lines):
        return False
    if not _outlives_its_lines(problem):
        return _check_passed_later(problem, paste) or _followed_by(
            _SUCCESSES.values(), problem, paste
        )
    starts = (success for success in _SUCCESSES.values() if success.of_start)
    return _prevents_a_start(problem) and _followed_by(starts, problem, paste)


def _prevents_a_start(problem: RankedProblem) -> bool:
    """Of the lasting problems, an error that any program can get does so, but no alarm or risk."""
    entry = problem.entry
    return entry.common and not (isinstance(entry, SituationEntry) and entry.risk)


def _followed_by(successes: Iterable[_Success], problem: RankedProblem, paste: PastedText) -> bool:
    """Return whether one of these successes contradicts the problem, and comes after it."""
    tags = set(map(journal_tag, problem.lines))
    last = max(map(paste.last_number, problem.lines))
    return any(
        tags == {journal_tag(later)}
        and paste.follows(later, problem.lines)
        and _typed_program(last, paste) in ("", _typed_program(paste.last_number(later), paste))
        for success in successes
        if all(map(success.contradicts, problem.lines))
        for later in success.lines_in(paste)
    )


def _typed_program(number: int, paste: PastedText) -> str:
    """Return the program after the last shell prompt before a line, or "" if there is none."""
    earlier = (line.raw for line in reversed(paste.lines) if line.number < number)
    return next((typed["program"] for raw in earlier if (typed := _TYPED.match(raw))), "")


def _check_passed_later(problem: RankedProblem, paste: PastedText) -> bool:
    """Return whether each line is a result of a check that later passed under the same name."""
    for passed in paste.newest(_PASSED):
        subject = passed.full_text.rpartition(": ")[0] + ": "
        if paste.follows(passed, problem.lines) and all(
            _heading_of(line, paste).startswith(subject) for line in problem.lines
        ):
            return True
    return False


def _heading_of(line: SeenLine, paste: PastedText) -> str:
    """Return the line itself, or for an item of a list of errors the line that begins the list."""
    earlier = (one for one in reversed(paste.lines) if one.number <= line.number)
    return next((one.full_text for one in earlier if not _ITEM.match(one.raw)), "")


def final_success(paste: PastedText) -> str:
    """Return the program whose overall success no error follows, or "" if there is none."""
    errors = (
        line for line in paste.lines if _ERROR.search(f"{line.parsed.level} {line.full_text}")
    )
    last_error = max(map(paste.last_number, errors), default=0)
    for program, success in _SUCCESSES.items():
        if not success.ends and any(
            paste.last_number(line) > last_error for line in success.lines_in(paste)
        ):
            return program
    return ""


def quiet_seconds(problem: RankedProblem, paste: PastedText) -> float:
    """Return for how long a log has gone on without a problem, or 0 if it may well go on.

    A problem that has come and gone for an hour must stay away for an hour.
    """
    if not (problem.lines and is_whole_log(paste) and _is_logged_each_time(problem)):
        return 0.0
    first = min(problem.lines, key=lambda line: line.number)
    if not (span := _span_from(first, problem, paste)):
        return 0.0
    return span.quiet if span.quiet >= max(_MIN_QUIET_SECONDS, span.lasted) else 0.0


def belongs_to_start(problem: RankedProblem, paste: PastedText) -> bool:
    """Return whether a whole log has the problem only while its program starts or installs."""
    if not (problem.lines and is_whole_log(paste)) or any(map(_is_fatal, problem.lines)):
        return False
    entry = problem.entry
    is_serious = max(problem.rank, problem.former_rank) >= PERSISTENT_RANK
    is_retried = entry.common and not any(writer_of(line) == "etcd" for line in problem.lines)
    if (is_serious and not is_retried) or (isinstance(entry, SituationEntry) and entry.risk):
        return False
    is_resolved = problem.rank == RESOLVED_RANK
    if is_resolved and _installed_later(problem, paste):
        return True
    first = min(line.number for line in problem.lines)
    starts = [one for one in paste.lines if one.number < first and _STARTS.search(one.full_text)]
    span = _span_from(starts[-1], problem, paste) if starts else None
    if not (span and 0 <= span.lasted <= _MAX_START_SECONDS):
        return False
    would_recur = is_retried or _is_logged_each_time(problem)
    return is_resolved or (would_recur and span.quiet >= _MIN_SETTLED_SECONDS)


def _installed_later(problem: RankedProblem, paste: PastedText) -> bool:
    return any(
        paste.follows(later, problem.lines)
        for success in _INSTALLERS.values()
        for later in success.lines_in(paste)
    )


def _span_from(first: SeenLine, problem: RankedProblem, paste: PastedText) -> _Span | None:
    """Return None if the timestamps are missing or cannot be compared."""
    began = _time(first.raw)
    ended = _time(paste.last_text(max(problem.lines, key=paste.last_number)))
    now = next(filter(None, (_time(line.raw) for line in reversed(paste.lines))), None)
    if not (began and ended and now) or len(set(map(timestamp_format, (began, ended, now)))) > 1:
        return None
    return _Span((ended - began).total_seconds(), (now - ended).total_seconds())


def _outlives_its_lines(problem: RankedProblem) -> bool:
    """An alarm stays, and so does a risk such as a certificate that expires soon."""
    entry = problem.entry
    return problem.rank >= PERSISTENT_RANK or (isinstance(entry, SituationEntry) and entry.risk)


def _is_logged_each_time(problem: RankedProblem) -> bool:
    """Silence says nothing after a crash, or about a state that is logged only as it begins."""
    entry = problem.entry
    if _outlives_its_lines(problem) or any(map(_is_fatal, problem.lines)):
        return False
    if isinstance(entry, SituationEntry) and entry.cause in ("leader-changed", "wal-fsync-slow"):
        return True
    is_of_client = isinstance(entry, ErrorEntry) or all(
        line.parsed.program == "klog" or "grpc: " in line.full_text for line in problem.lines
    )
    return is_of_client or entry.common or entry.course in ("waits", "stalls", "passes", "repeats")


def _is_fatal(line: SeenLine) -> bool:
    return line.parsed.level in FATAL_LEVELS


def _time(line: str) -> datetime | None:
    """Also read the timestamps of Kubernetes and of `talosctl dmesg`."""
    if unix := _KLOG_JSON_TIME.match(line):
        return datetime.fromtimestamp(int(unix[1]), UTC)
    if stamp := _KLOG_TIME.match(line) or _TALOS_KERNEL_TIME.match(line):
        return time_without_year(int(stamp[1]), stamp[2], stamp[3])
    return parse_timestamp(line.encode())
