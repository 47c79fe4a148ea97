"""Selects the root cause among the problems in a pasted text, and builds its runbook.

Each problem has an entry in the catalog in ``core/reference/``. A situation is an entry that can
match several lines together. A problem's rank is its priority: the problem with the highest rank is
reported first. In a runbook, a name that starts with @ refers to a step that several entries share.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, Literal, NamedTuple

from msgspec import Struct, field

from etcdscope.clients.etcd.logs.wrappings import CLIENT_PROGRAM, LEADING_TEXT_FIELD, parse
from etcdscope.core.reference import brief, places, situations, steps
from etcdscope.core.reference.entries import (
    Entry,
    ErrorEntry,
    MessageEntry,
    PlaceEntry,
    SituationEntry,
)
from etcdscope.core.runbooks.advice import CLUSTER_OF_ONE, UNKNOWN_CLUSTER, advise
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import duration
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import FATAL_LEVELS
from etcdscope.tools.explain.paste.cleanup.markup import strip_markup
from etcdscope.tools.explain.paste.cleanup.query_results import convert_query_results
from etcdscope.tools.explain.paste.cleanup.wrapped_lines import unwrap_candidates
from etcdscope.tools.explain.paste.excerpts import excerpt
from etcdscope.tools.explain.paste.matching.situations import Match, format_command, format_sentence
from etcdscope.tools.explain.paste.matching.transients import etcd_runs_after, hides_recoveries
from etcdscope.tools.explain.paste.outputs.cross_checks import CrossCheck, cross_check
from etcdscope.tools.explain.paste.outputs.quotas import uneven_quotas
from etcdscope.tools.explain.paste.outputs.rows import EtcdctlOutput
from etcdscope.tools.explain.paste.outputs.transcripts import (
    latest_outputs,
    mark_disarmed_alarms,
    outputs_in,
    without_placeholder_endpoints,
)
from etcdscope.tools.explain.paste.placeholders import values_in, with_values
from etcdscope.tools.explain.paste.platform import relocate_paths, resolve_platform
from etcdscope.tools.explain.paste.ranking.causality import cause_first
from etcdscope.tools.explain.paste.ranking.context import Reason, reason_in_context
from etcdscope.tools.explain.paste.ranking.doubts import Doubt, doubt_about
from etcdscope.tools.explain.paste.ranking.elections import exit_during_election
from etcdscope.tools.explain.paste.ranking.ranks import (
    ACTIONABLE_RANK,
    NOTABLE_RANK,
    PERSISTENT_RANK,
    RESOLVED_RANK,
    STARTUP_RANK,
    RankedProblem,
)
from etcdscope.tools.explain.paste.ranking.readings import best_reading
from etcdscope.tools.explain.paste.ranking.repairs import repair_after
from etcdscope.tools.explain.paste.ranking.successes import quiet_seconds
from etcdscope.tools.explain.paste.reading.evidence import HEAD_BYTES, PastedText, SeenLine
from etcdscope.tools.explain.paste.reading.failures import only_waits
from etcdscope.tools.explain.paste.reading.narration import (
    cluster_size,
    reports_majority_failure,
    strip_mentioned_errors,
)
from etcdscope.tools.explain.paste.reading.transfers import share_transfers
from etcdscope.tools.explain.paste.reading.unrelated_lines import (
    find_other_programs,
    is_about_other_work,
    is_whole_log,
)

# The ranks of unrecognized lines: a panic or fatal error, and any other serious line.
_UNKNOWN_FATAL_RANK: Final = 75
_UNKNOWN_RANK: Final = ACTIONABLE_RANK
_TIMED_OUT: Final = regex(r"timed out waiting|context (?:deadline exceeded|canceled)")
# These only report that etcd exited, which adds nothing once the reason is known.
_GENERIC_EXITS: Final = ("crashed", "crashed-in-database", "flags-refused", "service-failed")
_MAX_QUOTED_LINES, _MAX_OTHER_PROBLEMS = 4, 4
_MAX_OUTPUT_LINES: Final = 400  # a longer text is not searched for etcdctl output
_RESOLVED_PREFIX: Final = "It is over, as later lines show. Earlier: "
_QUIET_PREFIX: Final = "It seems to be over. Earlier: "
_IF_IT_RETURNS: Final = Step("Only if it comes back:", branch="alternative")
# A log cannot prove a cluster of one: the first member of a grown cluster lists only itself.
_ONLY_MEMBER: Final = (
    "This text shows a cluster of one, and the next steps are for that. But a first member may"
    " list only itself: if there are others, stop here, and follow the steps for several."
    " $ etcdscope explain {entry}"
)
_RUNS_AGAIN_CAVEAT: Final = (
    " Later lines show an etcd that runs: if that is this member, the problem is over.",
    "If the member that crashed runs again and is healthy, change nothing, and stop here.",
)
_FILTERED_CAVEAT: Final = " It may be over: this log has no info lines, which would show that."
_MAJORITY_CAVEAT: Final = (
    " If half or more of the members fail, the quorum is lost.",
    (
        "If half or more of the members fail, remove none, and keep the data of each. Follow the"
        " steps for a cluster without a healthy majority."
    ),
)
_PICKED_LINES: Final = 12
_READ_THE_REST: Final = Step(
    "Check what the rest of the line names, and read the lines before it in the same log. Go on"
    " only if it was a request to etcd that failed."
)
_LAST_RESORT: Final = ("# Only if it does not start any more:", "@data-keep-copy", "@restore")
_WITH_MAJORITY, _WITHOUT_MAJORITY = "@with-majority", "@without-majority"


class ShownLine(NamedTuple):
    """A line quoted as evidence. ``times`` is the number of similar lines."""

    text: str
    times: int = 1


class Diagnosis(Struct, frozen=True, kw_only=True):
    """The main problem in a text, with its causes, runbook, confidence and alternatives.

    ``says``: the explanation that is shown to the user.
    ``understood``: false if the most serious line is unrecognized.
    ``because``: the usual reasons for the problem, the most likely first.
    ``mistaken_for``: a different problem with which users often confuse this one.
    ``steps``: the runbook, which is empty if the entry has none.
    ``instead``: alternative diagnoses, each with a test that distinguishes it.
    ``others``: summaries of the further problems in the text, by name.
    ``unknown``: the serious lines that no entry explains.
    ``place``: the platform that runs etcd, such as kubeadm.
    ``members``: the cluster size, or 0 if unknown.
    ``truncated``: every matching line is truncated.
    ``is_old_noise``: the problem is harmless and precedes the last start.
    ``implied_platforms``: the platforms that the entry declares for the problem.
    ``is_tailored``: the text selects a variant of the entry, contradicts it, or shows a recovery.
    ``over``: later lines show a recovery, or the log has long gone on without the problem.
    """

    name: str
    says: str
    understood: bool = True
    harmless: bool = False
    because: tuple[str, ...] = ()
    mistaken_for: str = ""
    lines: tuple[ShownLine, ...] = ()
    steps: tuple[Step, ...] = ()
    written: tuple[Step, ...] = ()  # the steps before their procedures were expanded
    confidence: Literal["certain", "likely", "possible"] = "certain"
    instead: Mapping[str, str] = field(default_factory=dict)
    others: Mapping[str, str] = field(default_factory=dict)
    unknown: tuple[ShownLine, ...] = ()
    place: str = ""
    version: str = ""
    members: int = 0
    rank: int = 0
    truncated: bool = False
    is_old_noise: bool = False
    implied_platforms: tuple[str, ...] = ()
    is_tailored: bool = False
    over: bool = False


def diagnose(paste: PastedText) -> Diagnosis | None:
    """Diagnose a text. Return None if it has no problem and no unrecognized serious line."""
    if paste.has_several_logs:
        return _diagnose_member_logs(paste.parts) or _diagnose_split_cluster(paste)
    texts, text, outputs, is_etcd_log = [paste], "", [], paste.is_etcd_log
    if paste.total <= _MAX_OUTPUT_LINES:
        original = paste.head.decode(errors="replace")
        text = strip_mentioned_errors(convert_query_results(strip_markup(original)))
        text = without_placeholder_endpoints(mark_disarmed_alarms(text))
        outputs = outputs_in(text)
        if len(paste.head) < HEAD_BYTES:
            texts = [
                paste if candidate == original else PastedText.of(candidate, paste.runs_in)
                for candidate in unwrap_candidates(text)
            ]
    paste, problems, unknown = best_reading(texts)
    if not (is_etcd_log or paste.concerns_etcd or outputs):
        unknown = []
    if outputs:
        from etcdscope.tools.explain.paste.ranking.weighing import rank_with_outputs  # lazy import

        problems = rank_with_outputs(outputs, problems, paste)
    problems = cause_first(problems)
    unknown = [one for one in unknown if not (is_whole_log(paste) and is_about_other_work(one))]
    shown = tuple(_quote_lines(unknown, paste))
    unrelated = find_other_programs(paste) if unknown else {}
    weight = max(
        (_unknown_line_rank(line) for line in unknown if line.number not in unrelated), default=0
    )
    if unknown and (not problems or problems[0].rank < max(weight, STARTUP_RANK + 1)):
        return replace(_unrecognized_diagnosis(paste, shown, problems), rank=weight)
    if not outputs and (not problems or (problems[0].rank <= STARTUP_RANK and paste.total > 1)):
        return None
    if reason := reason_in_context(problems[0], text, latest_outputs(outputs)):
        problems = [reason.problem, *problems]
    if outputs:
        members = _count_voters(largest := max(outputs, key=_count_voters))
        listed = members and len(largest.rows)  # the only voter's learner may be removed
        diagnosis = replace(_build_diagnosis(problems, shown, paste, listed), members=members)
    else:
        diagnosis = _build_diagnosis(problems, shown, paste)
    return _adapt_to_input(diagnosis, problems[0], reason, paste, latest_outputs(outputs))


def _adapt_to_input(
    diagnosis: Diagnosis,
    main: RankedProblem,
    reason: Reason | None,
    paste: PastedText,
    outputs: Sequence[EtcdctlOutput],
) -> Diagnosis:
    """Weigh the diagnosis against the rest of the text, and fill in its commands' placeholders."""
    if reason:
        diagnosis = _apply_reason(diagnosis, reason)
    else:
        check = _find_cross_check(main, paste, outputs)
        if doubt := doubt_about(main, paste):
            diagnosis = _apply_doubt(diagnosis, doubt, paste)
        if check:
            diagnosis = _apply_cross_check(diagnosis, check)
    values = values_in(paste, outputs, main, diagnosis.place)
    return replace(diagnosis, steps=with_values(diagnosis.steps, values))


def _apply_reason(diagnosis: Diagnosis, reason: Reason) -> Diagnosis:
    return replace(
        diagnosis,
        says=reason.summary,
        steps=reason.first_steps + diagnosis.steps,
        because=(),
        confidence=reason.confidence,
        is_tailored=True,
    )


def _apply_doubt(diagnosis: Diagnosis, doubt: Doubt, paste: PastedText) -> Diagnosis:
    diagnosis = replace(diagnosis, confidence="possible")
    # A long log has harmless errors by chance, but a user picks a few lines for a reason.
    if doubt.is_partial and (paste.total <= _PICKED_LINES or not diagnosis.harmless):
        return replace(
            diagnosis,
            says=f"{doubt.sentence} If it concerns etcd: {diagnosis.says}",
            steps=(_READ_THE_REST, *diagnosis.steps),
            harmless=False,
            is_tailored=True,
        )
    never_mattered = diagnosis.harmless and not diagnosis.over
    says = diagnosis.says if never_mattered else f"{diagnosis.says} {doubt.sentence}"
    return replace(diagnosis, says=says)


def _find_cross_check(
    main: RankedProblem, paste: PastedText, outputs: Sequence[EtcdctlOutput]
) -> CrossCheck | None:
    if not outputs:
        return repair_after(main, paste) or exit_during_election(main, paste)
    if main.rank < ACTIONABLE_RANK:
        return None
    name, text = main.match.name, paste.head.decode(errors="replace")
    if name == "quota-reached" and (uneven := uneven_quotas(text, outputs)):
        return uneven
    return cross_check(name, "\n".join(line.full_text for line in main.lines), outputs)


def _apply_cross_check(diagnosis: Diagnosis, check: CrossCheck) -> Diagnosis:
    first = advise(check.steps, diagnosis.place)
    usual = tuple(step for step in diagnosis.steps if step not in first)
    if not check.contradicts:
        return replace(diagnosis, says=f"{diagnosis.says} {check.summary}", steps=first + usual)
    persists = (
        () if diagnosis.over else (Step("Only if the error persists:", branch="last-resort"),)
    )
    runbook = (*first, *persists, *usual)
    return replace(
        diagnosis,
        says=check.summary,
        steps=runbook,
        because=(),
        mistaken_for="",
        confidence=check.confidence,
        implied_platforms=(),
        is_tailored=True,
    )


def _diagnose_member_logs(logs: Mapping[str, PastedText]) -> Diagnosis | None:
    """Return the worst problem in several members' logs, with a summary of the other logs."""
    share_transfers(list(logs.values()))
    by_origin = {origin: diagnosis for origin, log in logs.items() if (diagnosis := diagnose(log))}
    if not by_origin:
        return None
    main = by_origin.pop(origin := max(by_origin, key=lambda name: _urgency(by_origin[name])))
    others = {
        name: f"in {name}: {other.says.removeprefix(_QUIET_PREFIX).partition('. ')[0].rstrip('.')}"
        + " (over)" * other.over
        for name, other in by_origin.items()
        if not other.harmless
    }
    summary = f"In {origin or 'the input'}: {main.says}"
    return replace(main, says=summary, others={**main.others, **others}, is_old_noise=False)


def _urgency(diagnosis: Diagnosis) -> tuple[bool, int, bool]:
    goes_on = diagnosis.rank >= ACTIONABLE_RANK and not diagnosis.over
    return goes_on, diagnosis.rank, diagnosis.confidence != "possible"


def _diagnose_split_cluster(paste: PastedText) -> Diagnosis | None:
    """Report healthy members that have each formed their own single-member cluster."""
    alone = {name for log in paste.parts.values() if log.members == 1 for name in log.names}
    match = Match("several-clusters", (), {"count": str(len(alone))})
    problems = [RankedProblem(situations()[match.name].rank, match, [])]
    return _build_diagnosis(problems, (), paste) if len(alone) > 1 else None


def describe_situation(name: str, words: PastedText | None = None) -> Diagnosis:
    """Describe a situation by name. Its values appear as placeholders, such as HOST.

    ``words`` is the user's question, which may name the platform.
    """
    problem = RankedProblem(situations()[name].rank, Match(name, ()), [])
    return _build_diagnosis([problem], (), words or PastedText())


def _unknown_line_rank(unknown: SeenLine) -> int:
    """Return the rank with which an unrecognized line competes against known problems."""
    # Kubernetes or another client wrote it, not etcd.
    if unknown.parsed.program in ("klog", CLIENT_PROGRAM):
        return 0
    if _TIMED_OUT.search(unknown.full_text):  # the cause of a timeout is more informative
        return _UNKNOWN_RANK
    return _UNKNOWN_FATAL_RANK if unknown.parsed.level in FATAL_LEVELS else _UNKNOWN_RANK


def _count_voters(output: EtcdctlOutput) -> int:
    """Return the number of voters in an output, or 0 if only one may have been queried."""
    voters = sum(row.get("is_learner") != "true" for row in output.rows)
    return voters if (output.kind == "members" or voters > 1) and not output.truncated else 0


def _build_diagnosis(
    problems: list[RankedProblem],
    unknown: tuple[ShownLine, ...],
    paste: PastedText,
    members: int = 0,
) -> Diagnosis:
    main, members = problems[0], members or cluster_size(paste)
    name = resolve_platform(paste)[0]
    entry, values = main.resolve_entry()
    values = {**values, "entry": main.match.name}
    written, fill = _runbook(entry, places().get(name), members), partial(_fill_step, values=values)
    runbook = relocate_paths(advise(written, name, _cluster(entry, members), filled=fill), paste)
    resolved = main.rank == RESOLVED_RANK
    quiet = _quiet_seconds(problems, paste)
    caveat, first = ("", _IF_IT_RETURNS) if resolved else _caveat(main, paste)
    runbook = (first, *runbook) if first and runbook else runbook
    return Diagnosis(
        name=main.match.name,
        says=_add_recency(main, format_sentence(entry.means, values), quiet)
        + _harmless_note(main)
        + caveat,
        harmless=main.rank < ACTIONABLE_RANK,
        because=entry.because,
        mistaken_for=entry.is_not,
        lines=tuple(_quote_lines(main.lines, paste, main)),
        steps=tuple(runbook),
        written=tuple(map(fill, written)),
        confidence=_confidence(main, is_quiet=bool(quiet)),
        over=resolved or bool(quiet),
        instead={} if resolved else entry.instead,
        others=dict(_secondary_problems(main, problems[1:])),
        unknown=unknown,
        place=name,
        version=paste.version,
        members=members,
        rank=main.weight,
        truncated=bool(main.lines) and all(line.is_truncated for line in main.lines),
        is_old_noise=_is_old_noise(main, paste),
        implied_platforms=() if resolved else entry.platforms,
        is_tailored=resolved or entry is not main.entry,
    )


def _caveat(problem: RankedProblem, paste: PastedText) -> tuple[str, Step | None]:
    """Return a caveat based on the rest of the text, and a step to put first in the runbook."""
    if not (
        problem.is_destructive and any(line.parsed.level in FATAL_LEVELS for line in problem.lines)
    ):
        can_resolve = problem.entry.over or problem.rank >= PERSISTENT_RANK
        return _FILTERED_CAVEAT if can_resolve and hides_recoveries(paste) else "", None
    logs = (log for log in paste.parts.values() if log.lines)
    if sum(
        log.lines[-1].parsed.level in FATAL_LEVELS for log in logs
    ) > 1 or reports_majority_failure(paste):
        caveat, first = _MAJORITY_CAVEAT
    elif etcd_runs_after(problem.lines, paste):
        caveat, first = _RUNS_AGAIN_CAVEAT
    else:
        return "", None
    return caveat, Step(first)


def _is_old_noise(problem: RankedProblem, paste: PastedText) -> bool:
    never_mattered = problem.rank < ACTIONABLE_RANK and problem.rank != RESOLVED_RANK
    before_last_start = all(line.number < paste.start_line_number for line in problem.lines)
    return never_mattered and bool(problem.lines and paste.start_line_number) and before_last_start


def _confidence(
    problem: RankedProblem, *, is_quiet: bool
) -> Literal["certain", "likely", "possible"]:
    confidence = problem.entry.sure if isinstance(problem.entry, SituationEntry) else "likely"
    # Certainty needs the failure's own text.
    entry = problem.entry
    has_other_proof = isinstance(entry, SituationEntry) and (
        entry.also or entry.check or not entry.lines
    )
    inferred = problem.lines and all(
        line.ending_was_guessed or (only_waits(line) and not has_other_proof)
        for line in problem.lines
    )
    return "likely" if (inferred or is_quiet) and confidence == "certain" else confidence


def _quiet_seconds(problems: list[RankedProblem], paste: PastedText) -> float:
    """Return for how long the main problem has been absent, unless a notable one goes on."""
    main, *others = problems
    if main.rank < ACTIONABLE_RANK or not (quiet := quiet_seconds(main, paste)):
        return 0.0
    notable = (other for other in others if other.rank >= NOTABLE_RANK)
    return quiet if all(other.age or quiet_seconds(other, paste) for other in notable) else 0.0


def _add_recency(problem: RankedProblem, summary: str, quiet: float) -> str:
    if age := quiet or problem.age:
        ago = f"The last such line is {duration(age)} before the end of the log."
        return f"{_QUIET_PREFIX if quiet else ''}{summary} {ago}"
    return _RESOLVED_PREFIX * (problem.rank == RESOLVED_RANK) + summary


def _harmless_note(problem: RankedProblem) -> str:
    entry = problem.entry
    if problem.rank >= ACTIONABLE_RANK:
        return ""
    if isinstance(entry, MessageEntry) and entry.harmless:
        return f" Harmless, {entry.harmless.removesuffix('.')}."
    everyday = isinstance(entry, ErrorEntry) and entry.normal and entry.said_by == "etcd"
    return " Healthy clusters give this error every day." * everyday


def _runbook(entry: Entry, platform: PlaceEntry | None, members: int) -> tuple[Step, ...]:
    texts = [*entry.steps]
    if isinstance(entry, SituationEntry):
        with_majority, alone = entry.several if members != 1 else (), entry.alone
        # Offer both branches, and let the user choose the one that applies.
        texts += (
            (_WITH_MAJORITY, *with_majority, _WITHOUT_MAJORITY, *alone)
            if with_majority and alone
            else with_majority + alone
        )
        if members == 1 and entry.several and alone:
            texts.insert(len(entry.steps), _ONLY_MEMBER)
    if members == 1 and _WITH_MAJORITY in texts:
        rest = (
            texts[texts.index(_WITHOUT_MAJORITY) :] if _WITHOUT_MAJORITY in texts else _LAST_RESORT
        )
        before = (
            text for text in texts[: texts.index(_WITH_MAJORITY)] if text != "@others-healthy"
        )
        texts = [
            *before,
            _ONLY_MEMBER,
            *("@no-other-data" if text == _WITHOUT_MAJORITY else text for text in rest),
        ]
    return steps(texts, platform.replaces if platform else {})


def _cluster(entry: Entry, members: int) -> ClusterState:
    # A member that formed its own cluster must still be removed from the original cluster.
    has_foreign_cluster_id = isinstance(entry, SituationEntry) and entry.check == "stranger"
    return CLUSTER_OF_ONE if members == 1 and not has_foreign_cluster_id else UNKNOWN_CLUSTER


def _fill_step(step: Step, values: Mapping[str, str]) -> Step:
    return replace(
        step, say=format_sentence(step.say, values), run=format_command(step.run, values)
    )


def _secondary_problems(
    main: RankedProblem, rest: list[RankedProblem]
) -> Iterator[tuple[str, str]]:
    """Yield the name and a one-sentence summary of each secondary problem."""
    shown = {line.signature for line in main.lines}
    notable = list[RankedProblem]()
    for problem in rest:
        if problem.match.name in _GENERIC_EXITS and main.rank >= _UNKNOWN_FATAL_RANK:
            continue
        signatures = {line.signature for line in problem.lines}
        if (problem.rank >= NOTABLE_RANK or _is_warning(problem)) and not (
            signatures and signatures <= shown
        ):
            notable.append(problem)
            shown |= signatures
    for problem in notable[:_MAX_OTHER_PROBLEMS]:
        entry, values = problem.resolve_entry()
        name = problem.match.name
        yield (
            name,
            format_sentence(brief(entry), values)
            + f" (etcdscope explain {name})" * (" " not in name),
        )


def _is_warning(problem: RankedProblem) -> bool:
    """Return whether a minor problem has a remedy and is not a symptom of another one."""
    entry = problem.entry
    if isinstance(entry, MessageEntry):
        return entry.for_clients and bool(entry.steps) and not entry.harmless
    return isinstance(entry, SituationEntry) and entry.risk and problem.rank != RESOLVED_RANK


def _unrecognized_diagnosis(
    paste: PastedText, unknown: tuple[ShownLine, ...], problems: list[RankedProblem]
) -> Diagnosis:
    return Diagnosis(
        name="not-understood",
        says="etcdscope does not know the most serious message in this text.",
        understood=False,
        lines=unknown,
        steps=advise(steps(("@cluster-status", "@read-the-log")), resolve_platform(paste)[0]),
        confidence="possible",
        others=dict(_secondary_problems(RankedProblem(0, Match("", ()), []), problems)),
        place=resolve_platform(paste)[0],
        version=paste.version,
        members=paste.members,
    )


def _quote_lines(
    lines: Iterable[SeenLine], paste: PastedText, problem: RankedProblem | None = None
) -> Iterator[ShownLine]:
    """Yield one line for each of the first few signatures."""
    seen = dict[bytes, SeenLine]()
    for line in lines:
        seen.setdefault(line.signature, line)
    for line in list(seen.values())[:_MAX_QUOTED_LINES]:
        parsed = parse(line.raw)  # the original text, without normalized socket errors
        fields = {
            name: value for name, value in parsed.fields.items() if name != LEADING_TEXT_FIELD
        }
        text = " ".join(parsed._replace(fields=fields).full_text.split())
        stamp = parsed.stamp or parsed.syslog_stamp
        full_line = " ".join(filter(None, (stamp, parsed.level, text)))
        shortened = (
            excerpt(full_line, problem.match.name, problem.entry) if problem else excerpt(full_line)
        )
        yield ShownLine(shortened, paste.count(line))
