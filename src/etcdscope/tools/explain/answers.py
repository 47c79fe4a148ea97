"""Chooses the answer to any text: the command line and the page's search both ask here."""

from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcdscope.inputs.text import without_marks
from etcdscope.model.records import replace
from etcdscope.tools.explain import explain, mentioned
from etcdscope.tools.explain.page import NOT_UNDERSTOOD, RUNS_IN, TROUBLE, ManualPage
from etcdscope.tools.explain.relevance import KUBERNETES, platforms_in
from etcdscope.tools.explain.summary import PROBLEM_KINDS

if TYPE_CHECKING:
    from etcdscope.tools.explain.paste.reading.evidence import PastedText

# More words are no name, but a text.
_FEW_WORDS: Final = 12
# Who pastes an alert or a metric beside such an output asks about that.
_UNREMARKABLE: Final = ("all-healthy", "status-healthy", "members-listed", "no-alarm")
_LINES_FOR_PLATFORM: Final = 500
_OF_THIS_HOST: Final = " This was detected on this host; for another etcd, add --runs-in."


def answer_text(text: str, runs_in: str = "", host: Path | None = None) -> ManualPage | None:
    """Return the answer to a name, a sentence or some lines; None if a few words are unknown.

    ``runs_in``: a place of places.toml, whatever the text shows. ``host``: the root of the files
    that decide the place if the text shows none.
    """
    text = without_marks(text)
    name, flag, place = text.rpartition(" --runs-in ")  # the page's search has no flags
    if flag and _is_place(place):
        text, runs_in = name, runs_in or place
    # JSON has few spaces, however long it is.
    is_log = any(sign in text for sign in ("\n", '"level":', '{"', "panic: "))
    page = explain(text) if not is_log and len(text.split()) <= _FEW_WORDS else None
    if page and page.kind == "cause" and not runs_in:
        return page
    otherwise = _place_of(host)
    if page and not (page.kind == TROUBLE and (runs_in or otherwise)):
        return _with_platforms(_with_commands(page, runs_in, otherwise), text, runs_in or otherwise)
    from etcdscope.tools.explain.paste.reading.origins import split_by_origin

    return answer_pasted(split_by_origin(text), runs_in, host)


def answer_pasted(
    evidence: "PastedText", runs_in: str = "", host: Path | None = None
) -> ManualPage | None:
    """Return the trouble that a text shows, else what it mentions, else how to go on."""
    from etcdscope.tools.explain.documents import document_page
    from etcdscope.tools.explain.paste.platform import detect_platform
    from etcdscope.tools.explain.pasted import with_cut_lines

    shown, guessed = (runs_in, False) if runs_in else detect_platform(evidence)
    otherwise = _place_of(host)
    for text in (evidence, *evidence.parts.values()):
        text.runs_in = shown or otherwise
    if (found := document_page(evidence) or _chosen(evidence)) is None:
        return None
    found = replace(with_cut_lines(found, evidence), read=tuple(evidence.sections))
    return for_platform(found, evidence, shown, otherwise, guessed=guessed)


def for_platform(
    found: ManualPage, evidence: "PastedText", shown: str, otherwise: str = "", *, guessed: bool
) -> ManualPage:
    """Fit an answer to the platform that the text has ``shown``, or else to that of this host."""
    from etcdscope.tools.explain.placing import as_guess, with_unit

    lines = "\n".join(one.raw for one in evidence.lines[:_LINES_FOR_PLATFORM])
    found = _with_platforms(_with_commands(found, shown, otherwise), lines, shown or otherwise)
    return as_guess(found) if guessed else with_unit(found, (one.raw for one in evidence.lines))


def _with_platforms(page: ManualPage, text: str, place: str) -> ManualPage:
    if page.kind not in PROBLEM_KINDS:
        return page
    # An alert says nothing about the platform, but most of them come from Kubernetes' rules.
    assumed = KUBERNETES if page.kind == "alert" or place == "external" else ""
    subject = " ".join((page.name, page.family, *page.implied_platforms))
    # A problem that only occurs in Kubernetes begins with one of its tools.
    tool = next((step.run.split()[0] for step in page.runbook if step.run), "")
    tool = tool if tool.endswith("ctl") else ""
    found = platforms_in(f"{text} {place} {assumed} {subject} {tool}")
    return replace(page, platforms=tuple(sorted(found)))


def _is_place(name: str) -> bool:
    from etcdscope.core.reference import places

    return name in places()


def _place_of(host: Path | None) -> str:
    from etcdscope.tools.explain.placing import place_of_host

    return place_of_host(host) if host else ""


def _with_commands(page: ManualPage, known: str, otherwise: str) -> ManualPage:
    from etcdscope.tools.explain.placing import placed

    page = placed(page, known or otherwise)
    if otherwise and not known and RUNS_IN in page.facts:
        return replace(page, facts={**page.facts, RUNS_IN: page.facts[RUNS_IN] + _OF_THIS_HOST})
    return page


def _chosen(evidence: "PastedText") -> ManualPage | None:
    from etcdscope.tools.explain.configuration import configuration_page
    from etcdscope.tools.explain.pasted import (
        false_alarm,
        pasted,
        question_page,
        with_alert,
        with_question,
    )
    from etcdscope.tools.explain.uneventful import (
        ended_well,
        no_reason,
        not_about_etcd,
        nothing_wrong,
        with_outage,
    )

    found = pasted(evidence) or configuration_page(evidence) or ended_well(evidence)
    text = evidence.head[:2000].decode(errors="replace")
    if found and found.name != NOT_UNDERSTOOD:
        if found.name not in _UNREMARKABLE:
            return false_alarm(found, text) or with_alert(with_outage(found, evidence), evidence)
        return false_alarm(found, text) or mentioned(text) or with_question(found, evidence)
    is_log = any(line.parsed.level for line in evidence.lines)
    if is_log and not found and (well := nothing_wrong(evidence)):
        return with_alert(with_outage(well, evidence), evidence)
    if is_log:
        return found or mentioned(text) or not_about_etcd(evidence) or no_reason(evidence)
    # A name or a query. Of a longer text, such as a mail, only the alert or the metric counts.
    if len(text.split()) <= _FEW_WORDS:
        found = explain(text) or _mistyped(text) or found
        return found or question_page(evidence) or no_reason(evidence)
    found = mentioned(text) or found or question_page(evidence)
    return found or not_about_etcd(evidence) or no_reason(evidence)


def _mistyped(text: str) -> ManualPage | None:
    from etcdscope.tools.explain.paste.cleanup.truncation import correct_typos

    page = explain(meant := correct_typos(text))
    return page and replace(page, facts={"Read as": meant, **page.facts})
