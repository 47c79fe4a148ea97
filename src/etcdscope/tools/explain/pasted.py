"""The answer to a pasted text, as a page: what is wrong, why, what to do, how sure, what else."""

from typing import Final

from etcdscope.core.reference import brief, messages, places, situations
from etcdscope.core.runbooks.advice import advise
from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.page import NOT_KNOWN, RUNS_IN, TROUBLE, ManualPage
from etcdscope.tools.explain.paste.diagnosis import (
    Diagnosis,
    ShownLine,
    describe_situation,
    diagnose,
)
from etcdscope.tools.explain.paste.matching.questions import (
    extract_inline_question,
    extract_question,
    match_question,
)
from etcdscope.tools.explain.paste.matching.situations import format_sentence
from etcdscope.tools.explain.paste.ranking.candidates import OTHER_PROGRAM_FAILS
from etcdscope.tools.explain.paste.reading.evidence import PastedText
from etcdscope.tools.explain.uneventful import as_remark, is_headless_stack

_WELL: Final = ("all-healthy", "status-healthy", "metrics-well", "components-healthy")
_ALERT: Final = regex(r"\b(?:[Ee]tcd|Kube)[A-Z]")
_OF_REQUESTS: Final = regex(r"GRPC|HTTP")  # a harmless line is often why these fire
_WITHOUT_TEXT: Final = (
    "This is the general description, not a diagnosis. Give the log itself to `etcdscope explain`:"
    " it checks that this is your problem, fills in the values, and fits the commands to how your"
    " etcd runs."
)
_BY_WORDS: Final = (
    "This answer is based only on your description. For a diagnosis, give etcd's log to"
    " `etcdscope explain`, or run `etcdscope check`."
)
_CUT_OFF: Final = "Cut off"
_CUT: Final = (
    "Lines are truncated, and the missing end often contains the reason. Repeat `journalctl` or"
    " `systemctl status` with `--no-pager --full`, or pipe the log into `etcdscope explain`."
)
_BY_MESSAGE: Final = "Likely: the text shows what has happened, and does not prove why."
_SURE = {
    "certain": "Certain: the text says so itself.",
    "likely": "Likely: other causes can look the same.",
    "possible": "Possible: the text alone does not decide it.",
}


def pasted(evidence: PastedText) -> ManualPage | None:
    """Return the answer to a text; None if nothing in it is wrong or known."""
    found = diagnose(evidence)
    if not found and is_headless_stack(evidence):
        found = describe_situation("goroutine-dump-without-its-message", evidence)
    if found and found.is_old_noise:
        return as_remark(_page(found), evidence)
    return _page(found) if found else None


def situation_page(name: str) -> ManualPage:
    """Return the page of a situation that somebody asks for by its name."""
    found = describe_situation(name)
    return replace(
        _page(found), facts={"Note": _WITHOUT_TEXT}, written=found.written, confidence=""
    )


def question_page(evidence: PastedText) -> ManualPage | None:
    """Return the answer to a person's own words, with what else they may mean."""
    if not (names := match_question(extract_question(evidence))):
        return None
    page = _page(describe_situation(names[0], evidence))
    others = {name: format_sentence(brief(situations()[name]), {}) for name in names[1:3]}
    return replace(
        page,
        facts={**page.facts, "Sure": _BY_WORDS},
        instead={**page.instead, **others},
        confidence="",
    )


def with_question(found: ManualPage, evidence: PastedText) -> ManualPage:
    """Return that an output is fine, and the answer to a question that stands beside it."""
    page = question_page(PastedText.of(extract_inline_question(evidence), evidence.runs_in))
    return (
        replace(
            page,
            says=f"{found.says} To your question: {page.says}",
            implied_platforms=found.implied_platforms,
        )
        if page
        else found
    )


def false_alarm(found: ManualPage, text: str) -> ManualPage | None:
    """Return the page of an alert if the text also shows that all members are well."""
    if found.name not in _WELL:
        return None
    from etcdscope.tools.explain.alerts import alert_page

    alert = alert_page(text)
    if not alert or not (why := alert.facts.get("False alarm")):
        return None
    return replace(
        alert,
        says=f"{found.says} So the alert may be a false alarm. {why}",
        implied_platforms=found.implied_platforms,
    )


def with_alert(found: ManualPage, evidence: PastedText) -> ManualPage:
    """Return the answer to a log, and what an alert beside it means."""
    named = (line.raw for line in evidence.lines if line.is_prose and _ALERT.search(line.raw))
    if not (text := next(named, "")):
        return found
    from etcdscope.tools.explain.alerts import alert_page

    alert = alert_page(text)
    if alert and found.clears_etcd and not _OF_REQUESTS.search(alert.name):
        unexplained = f"{alert.says} The lines beside this alert do not show why it fires now."
        return replace(alert, says=unexplained, facts={"The lines": found.says, **alert.facts})
    fact = {"Alert": f"{alert.name}: {alert.says}"} if alert else {}
    return replace(found, facts={**found.facts, **fact})


def with_cut_lines(found: ManualPage, evidence: PastedText) -> ManualPage:
    """Ask for whole lines if the answer names no cause, and a truncated line may hold it."""
    entry = situations().get(found.name)
    is_open = found.family == "unknown" or (entry and entry.vague)
    if is_open and any(line.is_truncated for line in evidence.lines):
        return replace(found, facts={**found.facts, _CUT_OFF: _CUT})
    return found


def _page(found: Diagnosis) -> ManualPage:
    runbook = found.steps
    if not runbook and found.name in messages():
        runbook = advise(_borrowed(found.name), found.place)
    cause = situations()[found.name].cause if found.name in situations() else ""
    facts = {
        "Sure": _sure(found) if found.understood else "",
        _CUT_OFF: _CUT * found.truncated,
        "Also seen": "; ".join(found.others.values()),
        NOT_KNOWN: " ⏎ ".join(map(_counted, found.unknown)),
        RUNS_IN: places()[found.place].means if found.place else "",
        "etcd": found.version,
    }
    return ManualPage(
        found.name,
        TROUBLE,
        _family(found),
        found.says,
        {title: fact for title, fact in facts.items() if fact},
        runbook=runbook,
        because=found.because,
        isnt=found.mistaken_for,
        cause=cause,
        instead=found.instead,
        lines=tuple(map(_counted, found.lines)),
        implied_platforms=found.implied_platforms,
        is_tailored=found.is_tailored,
        confidence=found.confidence if found.understood else "",
        over=found.over,
    )


def _family(found: Diagnosis) -> str:
    if found.name == OTHER_PROGRAM_FAILS:
        return "other"
    return "harmless" if found.harmless else "etcd" if found.understood else "unknown"


def _sure(found: Diagnosis) -> str:
    if found.confidence == "likely" and not found.instead:
        return _BY_MESSAGE
    is_open = found.confidence == "certain" and len(found.because) > 1 and not found.harmless
    return _SURE[found.confidence] + " The listed reasons are only the usual ones." * is_open


def _borrowed(name: str) -> tuple[Step, ...]:
    """Return the first steps of the causes behind a message that has none of its own."""
    from etcdscope.tools.explain.messages import message_page

    page = message_page(name)
    return page.written if page else ()


def _counted(shown: ShownLine) -> str:
    return shown.text if shown.times == 1 else f"{shown.text}  ({count(shown.times)} such lines)"
