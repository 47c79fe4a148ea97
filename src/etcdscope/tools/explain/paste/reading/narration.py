"""Reads the user's prose around a log, for ruled-out errors and facts about the cluster."""

import re
from typing import Final

from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.evidence import PastedText

# An error that the user searched for with grep is ignored, unless a nonzero match count follows.
_GREP_PATTERN: Final = regex(
    r"(\b[ez]?grep(?>(?: -[\w\-]++(?: \d++)?){0,6})) "
    r"""(?:'[^'\n]*+'|"[^"\n]*+"|[a-z]*+[A-Z:]\S*+)"""
    r"(?![^\n]{0,200}+\n *+(?:[\w./\-]++:)?[1-9]\d*+(?:\s|$))"
)
_PROGRAM_OUTPUT: Final = regex(r"[{=|\[\t]|\d\d:\d\d|^\W|^(?i:error|panic|fatal|failed)\b")
_CLAUSE: Final = r"(?:(?![,;.](?: |$)| but | just | only ).){0,200}"
# "There is no leader" reports a problem. A negation needs a quotation, or a word like "errors".
_NEGATION: Final = regex(
    r"\b(?:(?:^|is |are |see |found )no(?! leader| space| route)"
    r"|(?:not|[a-z]{2,4}n't) (?:see|get|find|have)(?: any| an?)?) "
    rf"""(?=['"`]|(?:\S++ ){{1,4}}(?:errors|alarms?|messages|warnings)\b){_CLAUSE}"""
    r"|\b(?:not|isn't) (?:out of (?:disk )?space|full)\b",
    re.IGNORECASE,
)
_ALREADY_FIXED: Final = regex(
    r"^(?:last (?:week|month|year)|previously|(?:\w++ ){1,3}ago)\b.{0,20} had .{0,200}"
    r"\b(?<!not )(?:fixed|replaced|resolved|solved|repaired)\b[^.]*+\.",
    re.IGNORECASE,
)
_ONGOING: Final = regex(r"(?i)\b(?:now|since|before|until|still|again|back|same|why)\b")
_MEMBER: Final = r"(?:master|member|control[- ]?plane|etcd)"
_SINGLE_MEMBER: Final = regex(
    rf"(?<!on a )\bsingle[- ](?:node|server|{_MEMBER})"
    r"(?:[,.:\n]|$| (?:cluster|etcd|setup|install|k[038]s|kube|rke|talos|openshift))|\bSNO\b"
    rf"|\b(?:my|our) only (?:node|server|{_MEMBER})\b(?! (?:left|that|with))"
    r"|\bno other members\b(?! \w)"
    rf"|\b(?:have|has|with) (?:1|one) {_MEMBER}(?: node)?(?: and|,| \+) \w++ workers?\b"
    r"|\bminikube (?:start|will|won|does|fails)",
    re.IGNORECASE,
)
_SEVERAL_MEMBERS: Final = regex(
    rf"(?<![\w.\-])(?:[2-7]|two|three|five)[- ](?:{_MEMBER}|server|replica|node (?:etcd|cl))"
    r"|(?<!no )\bHA\b|\bthe other(?:s| two| masters| members)\b",
    re.IGNORECASE,
)
_SIZE_CHANGE: Final = regex(r"\b(?:add|join|second|scal|migrat|was\b|were\b)", re.IGNORECASE)
_POD: Final = regex(r"(?m)^(?:kube-system ++)?(etcd-\S++) ++[01]/1 ")
_MAJORITY_FAILS: Final = regex(
    r"\b(?:all(?! (?:the )?other)(?: \w++){0,3}"
    r"|(?:two|2) (?:out )?of(?: \w++)? (?:three|3)) (?:nodes|members|masters"
    r"|servers|pods) (?:(?:show|log|print) th(?:is|e same)|crash|fail)",
    re.IGNORECASE,
)
_OUTAGE: Final = regex(
    r"\b(?:is|are|went) (?:\w{1,12}ly )?(?:down|dead|unreachable|unavailable)\b"
    r"|kubectl (?:times out|hangs)"
)


def strip_mentioned_errors(text: str) -> str:
    """Remove the errors that the user only searched for, ruled out or has already fixed."""
    if "grep " in text:
        text = _GREP_PATTERN.sub(lambda match: match[1] + " etcd" * ("etcd" in match[0]), text)
    lines = text.split("\n")
    if "\n" in text.strip():
        lines = [strip_negations(line) if _is_sentence(line) else line for line in lines]
    return "\n".join(lines)


def strip_negations(sentence: str) -> str:
    """Remove the clauses about ruled-out or fixed errors, unless the problem may be ongoing."""
    return (
        sentence
        if _ONGOING.search(sentence)
        else _ALREADY_FIXED.sub("", _NEGATION.sub("", sentence))
    )


def cluster_size(text: PastedText) -> int:
    """Return the cluster size from the log and the prose, or 0 if unknown or contradictory.

    A cluster's first member lists only itself even after others have joined, so the user's prose
    overrides a logged size of one.
    """
    if text.members > 1 or not (prose := user_prose(text)):
        return text.members
    if _SEVERAL_MEMBERS.search(prose) or len(set(_POD.findall(prose))) > 1:
        return 0
    return 1 if _SINGLE_MEMBER.search(prose) and not _SIZE_CHANGE.search(prose) else text.members


def reports_majority_failure(text: PastedText) -> bool:
    """Return whether the user writes that most members fail in the same way."""
    return bool((prose := user_prose(text)) and _MAJORITY_FAILS.search(prose))


def reports_outage(text: PastedText) -> bool:
    """Return whether the user writes, next to log lines, that the cluster is down."""
    prose = user_prose(text) if any(line.parsed.level for line in text.lines) else ""
    return bool(prose and _OUTAGE.search(prose))


def user_prose(text: PastedText) -> str:
    """Return the lines that a person seems to have written."""
    return "\n".join(line.raw for line in text.lines if line.is_prose and _is_sentence(line.raw))


def _is_sentence(line: str) -> bool:
    return " " in line and not _PROGRAM_OUTPUT.search(line)
