"""Reads what a person writes around a log: what they rule out, and what they say of the cluster."""

import re
from typing import Final

from etcdscope.model.regex import regex
from etcdscope.paste.reading.evidence import PastedText

# What somebody searched for is no finding, unless a count follows.
_SEARCHED: Final = regex(
    r"(\b[ez]?grep(?>(?: -[\w\-]++(?: \d++)?){0,6})) "
    r"""(?:'[^'\n]*+'|"[^"\n]*+"|[a-z]*+[A-Z:]\S*+)"""
    r"(?![^\n]{0,200}+\n *+(?:[\w./\-]++:)?[1-9]\d*+(?:\s|$))"
)
_OF_A_PROGRAM: Final = regex(r"[{=|\[\t]|\d\d:\d\d|^\W|^(?i:error|panic|fatal|failed)\b")
_CLAUSE: Final = r"(?:(?![,;.](?: |$)| but | just | only ).){0,200}"
# "There is no leader" denies no trouble: it takes a quotation, or a word for one.
_DENIED: Final = regex(
    r"\b(?:(?:^|is |are |see |found )no(?! leader| space| route)"
    r"|(?:not|[a-z]{2,4}n't) (?:see|get|find|have)(?: any| an?)?) "
    rf"""(?=['"`]|(?:\S++ ){{1,4}}(?:errors|alarms?|messages|warnings)\b){_CLAUSE}"""
    r"|\b(?:not|isn't) (?:out of (?:disk )?space|full)\b",
    re.IGNORECASE,
)
_PAST: Final = regex(
    r"^(?:last (?:week|month|year)|previously|(?:\w++ ){1,3}ago)\b.{0,20} had .{0,200}"
    r"\b(?<!not )(?:fixed|replaced|resolved|solved|repaired)\b[^.]*+\.",
    re.IGNORECASE,
)
_GOES_ON: Final = regex(r"(?i)\b(?:now|since|before|until|still|again|back|same|why)\b")
_MEMBER: Final = r"(?:master|member|control[- ]?plane|etcd)"
_ONE: Final = regex(
    rf"(?<!on a )\bsingle[- ](?:node|server|{_MEMBER})"
    r"(?:[,.:\n]|$| (?:cluster|etcd|setup|install|k[038]s|kube|rke|talos|openshift))|\bSNO\b"
    rf"|\b(?:my|our) only (?:node|server|{_MEMBER})\b(?! (?:left|that|with))"
    r"|\bno other members\b(?! \w)"
    rf"|\b(?:have|has|with) (?:1|one) {_MEMBER}(?: node)?(?: and|,| \+) \w++ workers?\b"
    r"|\bminikube (?:start|will|won|does|fails)",
    re.IGNORECASE,
)
_SEVERAL: Final = regex(
    rf"(?<![\w.\-])(?:[2-7]|two|three|five)[- ](?:{_MEMBER}|server|replica|node (?:etcd|cl))"
    r"|(?<!no )\bHA\b|\bthe other(?:s| two| masters| members)\b",
    re.IGNORECASE,
)
_GROWS: Final = regex(r"\b(?:add|join|second|scal|migrat|was\b|were\b)", re.IGNORECASE)
_POD: Final = regex(r"(?m)^(?:kube-system ++)?(etcd-\S++) ++[01]/1 ")
_MOST: Final = regex(
    r"\b(?:all(?! (?:the )?other)(?: \w++){0,3}"
    r"|(?:two|2) (?:out )?of(?: \w++)? (?:three|3)) (?:nodes|members|masters"
    r"|servers|pods) (?:(?:show|log|print) th(?:is|e same)|crash|fail)",
    re.IGNORECASE,
)
_OUTAGE: Final = regex(
    r"\b(?:is|are|went) (?:\w{1,12}ly )?(?:down|dead|unreachable|unavailable)\b"
    r"|kubectl (?:times out|hangs)"
)


def without_mentions(text: str) -> str:
    """Return the text without errors that somebody searched for, rules out or has repaired."""
    if "grep " in text:
        text = _SEARCHED.sub(lambda found: found[1] + " etcd" * ("etcd" in found[0]), text)
    lines = text.split("\n")
    if "\n" in text.strip():
        lines = [affirmed(one) if _is_sentence(one) else one for one in lines]
    return "\n".join(lines)


def affirmed(sentence: str) -> str:
    """Return a sentence without what it rules out or calls repaired; in doubt, all of it."""
    return sentence if _GOES_ON.search(sentence) else _PAST.sub("", _DENIED.sub("", sentence))


def cluster_size(text: PastedText) -> int:
    """Return the members by the log, and by the words beside it; 0 if unknown or contradictory.

    The first member of a grown cluster lists only itself, so words outweigh that.
    """
    if text.members > 1 or not (words := narrated(text)):
        return text.members
    if _SEVERAL.search(words) or len(set(_POD.findall(words))) > 1:
        return 0
    return 1 if _ONE.search(words) and not _GROWS.search(words) else text.members


def says_most_fail(text: PastedText) -> bool:
    """Return whether a person says that most members show the same."""
    return bool((words := narrated(text)) and _MOST.search(words))


def reports_outage(text: PastedText) -> bool:
    """Return whether a person says, beside lines of a log, that the cluster does not work."""
    words = narrated(text) if any(line.parsed.level for line in text.lines) else ""
    return bool(words and _OUTAGE.search(words))


def narrated(text: PastedText) -> str:
    """Return the lines that a person seems to have written."""
    return "\n".join(one.raw for one in text.lines if one.is_prose and _is_sentence(one.raw))


def _is_sentence(line: str) -> bool:
    return " " in line and not _OF_A_PROGRAM.search(line)
