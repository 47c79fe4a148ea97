"""The answers to a text without a known trouble. Only some of them are an all-clear."""

import re
from typing import Final

from etcdscope.clients.etcd.logs.messages import recognise
from etcdscope.clients.etcd.logs.wrappings import ParsedLine
from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import UNKNOWN
from etcdscope.tools.explain.page import NOT_KNOWN, NOT_UNDERSTOOD, TROUBLE, ManualPage
from etcdscope.tools.explain.paste.ranking.successes import final_success
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine
from etcdscope.tools.explain.paste.reading.failures import mentions_failure
from etcdscope.tools.explain.paste.reading.narration import reports_outage
from etcdscope.tools.explain.paste.reading.unrelated_lines import is_about_other_work, is_whole_log

_ELSEWHERE = (
    Step("Read the log of the program that wrote it."),
    Step(
        "If that program uses etcd, check whether etcd is healthy.",
        "etcdctl endpoint status --cluster -w table 2>&1 | etcdscope explain",
    ),
)
_A_SENTENCE: Final = 5  # words
_ASK_ETCD: Final = (
    Step(
        "Check whether etcd itself is healthy.",
        "etcdctl endpoint status --cluster -w table 2>&1 | etcdscope explain",
    ),
    Step("Read what etcd itself wrote.", "journalctl -u etcd -n 200 | etcdscope explain"),
    Step("If it is healthy, query it from where that program runs.", "curl -v ENDPOINT/version"),
)
_SERVES: Final = regex("^ready to serve client requests")
_OF_METRICS: Final = regex(r"^(?:# HELP |\w++\{).*", re.MULTILINE)  # no word there reports
_CHOSEN: Final = 12  # so few lines somebody has picked for what they say
_END: Final = 20  # lines
_READ_FURTHER_BACK: Final = Step(
    "If nobody restarted it, read how the previous run ended.",
    "journalctl -u etcd -n 1000 | etcdscope explain",
)
_STARTING: Final = regex(
    r"^(?:starting an etcd server|etcd Version: |(?:re)?starting (?:local )?member|newRaft "
    r"|serving peer traffic|listening for peers on )"
)
_RUNNING: Final = regex(r"^published |^ready to serve client|^serving (?:\w+ )?client|compact")
_UNFINISHED: Final = (
    "etcd began to start, and the text ends before it serves. No line reports a failure: etcd"
    " still loads its data, waits for the other members, or was killed."
)
_ASK_AGAIN: Final = (
    Step("Wait a minute, and read the log again.", "journalctl -u etcd -n 500 | etcdscope explain"),
    Step("If it ends there again, see whether etcd still runs.", "systemctl status etcd"),
    Step("See whether the kernel has killed it for lack of memory.", "dmesg -T | grep -i oom"),
)
_FRAME: Final = regex(r"\.(?:go|s):\d++ \+0x[0-9a-f]")
_HEAD_OF_STACK: Final = regex(r"panic: |fatal error: |SIG[A-Z]{3,4}: ")
_WHOLE_LOG: Final = 50  # lines
# What a start script, a command or a person writes between etcd's lines.
_ERROR: Final = regex(
    r"\b(?:ERROR|FATAL)\b|^SIG\w+: |^\w+: (?:error|cannot) |\b(?:gone|lost)\b.*\?$"
)


def nothing_wrong(evidence: PastedText) -> ManualPage | None:
    """Return that a log of etcd has no trouble; None if etcd did not write it."""
    lines = [line.parsed for line in evidence.lines]
    shouts = any(_ERROR.search(line.raw) for line in evidence.lines if not line.parsed.level)
    if shouts or not any(map(_is_of_etcd, lines)) or any(map(_fails_unknown, lines)):
        return None
    # Errors that any program may have were left out, as nothing says that they are etcd's.
    if not evidence.concerns_etcd and any(mentions_failure(line.text) for line in lines):
        return None
    if evidence.total <= _CHOSEN and any(
        mentions_failure(one.text) for one in lines if not _is_of_etcd(one)
    ):
        return None
    if _ends_while_starting(evidence):
        return ManualPage("start-unfinished", TROUBLE, "unknown", _UNFINISHED, runbook=_ASK_AGAIN)
    these = f"these {count(evidence.total)} lines" if evidence.total > 1 else "this line"
    says = f"Nothing in {these} needs attention."
    runbook: tuple[Step, ...] = ()
    if any(evidence.total - line.number < _END for line in evidence.newest(_SERVES)):
        says += " They end with a start of etcd, and do not show why it started."
        runbook = (_READ_FURTHER_BACK,)
    return ManualPage("nothing-wrong", TROUBLE, "harmless", says, runbook=runbook)


def ended_well(evidence: PastedText) -> ManualPage | None:
    """Return the all-clear if the text ends with the success of an installer or of Patroni."""
    if not (program := final_success(evidence)):
        return None
    says = f"{program} reports success, and no later line reports an error."
    return ManualPage("nothing-wrong", TROUBLE, "harmless", says)


def as_remark(found: ManualPage, evidence: PastedText) -> ManualPage:
    """Return something harmless in a whole log behind what the log shows as a whole."""
    whole = nothing_wrong(evidence) if evidence.total >= _WHOLE_LOG else None
    if whole is None or NOT_KNOWN in found.facts:
        return found
    if _ends_while_starting(evidence):
        return replace(whole, facts={"Also seen": found.says})
    says = f"These {count(evidence.total)} lines show no failure. One remark: {found.says}"
    return replace(found, says=says, implied_platforms=(), is_tailored=True)


def with_outage(found: ManualPage, evidence: PastedText) -> ManualPage:
    """Return no all-clear to somebody who says that the cluster is down."""
    if not (found.clears_etcd and reports_outage(evidence)):
        return found
    says = f"These lines do not explain the outage that you describe. {found.says}"
    return replace(found, says=says, family="unknown", runbook=_ASK_ETCD, implied_platforms=())


def is_headless_stack(evidence: PastedText) -> bool:
    """Return whether it is a stack of Go without its reason, as the tail of a log often is."""
    text = evidence.head.decode(errors="replace")
    return len(_FRAME.findall(text)) > 1 and not _HEAD_OF_STACK.search(text)


def not_about_etcd(evidence: PastedText) -> ManualPage | None:
    """Return that a text never speaks of etcd; None if it does."""
    if evidence.concerns_etcd:
        return None
    says = "Nothing in this text is about etcd."
    return ManualPage("not-about-etcd", TROUBLE, "unknown", says, runbook=_ELSEWHERE)


def no_reason(evidence: PastedText) -> ManualPage | None:
    """Return how to go on from a text in which nothing is known; None for a few words."""
    text = evidence.head.decode(errors="replace")
    fails = len(text.split()) >= _A_SENTENCE and mentions_failure(_OF_METRICS.sub("", text))
    if is_whole_log(evidence) and any(not line.is_prose for line in evidence.lines):
        fails = any(map(_may_report_fault, evidence.lines))
    if fails and not evidence.concerns_etcd:
        return not_about_etcd(evidence)
    if fails:
        name = NOT_UNDERSTOOD
        says = "This text reports a problem with etcd, but no cause that etcdscope knows."
    elif evidence.total > 1:
        name = "no-known-trouble"
        says = f"These {count(evidence.total)} lines report no problem that etcdscope knows."
    else:
        return None
    return ManualPage(name, TROUBLE, "unknown", says, runbook=_ASK_ETCD)


def _may_report_fault(line: SeenLine) -> bool:
    is_routine = line.parsed.level in ("info", "debug") or is_about_other_work(line)
    is_of_interest = bool(line.parsed.level) or "etcd" in line.raw.lower()
    return is_of_interest and not is_routine and mentions_failure(line.full_text)


def _ends_while_starting(evidence: PastedText) -> bool:
    began, runs = (
        max((line.number for line in evidence.newest(sign)), default=0)
        for sign in (_STARTING, _RUNNING)
    )
    return began > runs and evidence.total > _CHOSEN


def _is_of_etcd(line: ParsedLine) -> bool:
    return bool(line.level) and recognise(line.text, line.fields)[0] != UNKNOWN


def _fails_unknown(line: ParsedLine) -> bool:
    """Return whether another program reports a failure that no entry explains."""
    return (
        line.level == "warn"
        and bool(line.program)
        and not _is_of_etcd(line)
        and mentions_failure(line.text)
    )
