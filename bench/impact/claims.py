"""Finds what a text claims about clients. The patterns follow etcdscope's wording, not its code."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Final


class Topic(StrEnum):
    STOPPED = "stopped"
    OUTAGE_LENGTH = "outage length"
    HANGING = "hanging"
    SOME_FAILING = "some failing"
    SLOW = "slow"
    SOME_SLOW = "some slow"
    LEADERSHIP = "leadership"
    NO_WRITE = "no write"
    SHARE = "share"
    LATENCY = "latency"
    HUNG = "hung"
    OVER_AFTER = "over after"
    NO_RENEWAL = "no renewal"
    UNAFFECTED = "unaffected"
    ONLY_A_RISK = "only a risk"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Claim:
    """``who``: nodes or members. ``seconds``: the stated length, if there is one."""

    topic: Topic
    sentence: str
    present: bool = False
    of_etcd: bool = False
    who: tuple[str, ...] = ()
    programs: tuple[str, ...] = ()
    seconds: float | None = None
    latency_s: float = 0.0
    share: float = 0.0


_UNITS: Final = {"ms": 0.001, "s": 1, "min": 60, "h": 3_600, "d": 86_400}
_AMOUNT: Final = r"\d+(?:\.\d+)? (?:ms|s|min|h|d)\b"
_LEN: Final = rf"(?P<length>{_AMOUNT}(?: {_AMOUNT})?)"
_SERVICE: Final = r"(?P<service>Kubernetes|etcd)"
# An API server without a pod is named by its address, and is the only one.
_ADDRESS: Final = r"[\d.]+:\d+"
_NAME: Final = r"(?:cp-|m)\d"
_WHO: Final = rf"(?P<who>(?:API servers? )?(?:{_ADDRESS}|{_NAME})(?:(?:, | and ){_NAME})*)"
_THROUGH: Final = rf"(?: through {_WHO})?"
_IS: Final = r"(?:(?P<now>is|are)|was|were)"
_HAS: Final = r"(?:(?P<now>has|have) )?"
_CONTROLLER: Final = r"the (?:scheduler|controller manager)"
_PROGRAMS: Final = {"scheduler": "kube-scheduler", "controller manager": "kube-controller-manager"}

# Each match takes its words out of the sentence, so the longer of two patterns comes first.
_PATTERNS: Final = (
    (Topic.OUTAGE_LENGTH, rf"{_SERVICE} (?P<now>has) been unable to save changes for {_LEN}"),
    (Topic.OUTAGE_LENGTH, rf"{_SERVICE} could not save changes for {_LEN}(?=.*(?P<now>goes on))?"),
    (Topic.OUTAGE_LENGTH, rf"the outage lasted {_LEN}"),
    (Topic.OUTAGE_LENGTH, rf"{_SERVICE} was available for .* observed, unavailable: {_LEN}"),
    (Topic.OUTAGE_LENGTH, rf"(?P<unavailable>unavailable): {_LEN}"),
    (Topic.STOPPED, rf"{_SERVICE} (?:(?P<now>cannot)|could not) save changes"),
    (Topic.STOPPED, r"clients (?P<now>are) still not served"),
    (Topic.HANGING, rf"writes to {_SERVICE} {_IS} hanging"),
    (Topic.SOME_FAILING, rf"(?:some )?requests to {_SERVICE} {_IS} failing"),
    (Topic.SHARE, rf"(?P<most>most) (?:\w+ and )?(?:writes|requests) (?:in|of) etcd {_IS} failing"),
    (Topic.SOME_SLOW, rf"some requests to {_SERVICE} {_IS} slow"),
    (Topic.SLOW, rf"{_SERVICE} {_IS} slow to save changes"),
    (
        Topic.LEADERSHIP,
        (
            rf"(?P<programs>{_CONTROLLER}(?: and {_CONTROLLER})?) lost (?:its|their) leadership"
            rf"(?: \d+ times)?(?:, and (?:was|were) replaced)?"
        ),
    ),
    (
        Topic.NO_WRITE,
        (
            rf"{_WHO} {_HAS}(?:served no request|completed no write|did not serve clients)"
            rf" for (?:at least )?{_LEN}"
        ),
    ),
    (
        Topic.SHARE,
        rf"(?P<share>\d+) % of the (?:writes|requests){_THROUGH} {_HAS}failed for {_LEN}",
    ),
    (
        Topic.LATENCY,
        (
            rf"(?:writes|requests){_THROUGH} {_HAS}typically (?:taken|took) (?P<latency>{_AMOUNT})"
            rf" or more for {_LEN}"
        ),
    ),
    (Topic.HUNG, rf"writes{_THROUGH} {_HAS}hung for (?:up to )?{_LEN}"),
    (Topic.NO_RENEWAL, rf"(?:none of \d+ node leases was|no node lease) renewed for {_LEN}"),
    (Topic.OVER_AFTER, rf"over after:? {_LEN}"),
    (
        Topic.UNAFFECTED,
        r"(?:clients|pods and deployments|requests|writes) (?:(?P<now>are)|were) not affected",
    ),
    (Topic.UNAFFECTED, rf"{_SERVICE} (?P<now>is) healthy again"),
    (Topic.ONLY_A_RISK, rf"{_SERVICE} (?P<now>is) (?:one failure away from|at risk of) an outage"),
    (Topic.ONLY_A_RISK, rf"{_SERVICE} (?P<now>can) survive fewer failures|etcd may lose a member"),
)
_COMPILED: Final = [(topic, re.compile(text, re.IGNORECASE)) for topic, text in _PATTERNS]
_ABOUT_USERS: Final = re.compile(
    r"\b(clients?|requests?|writes?|reads?|logins?|watches|leases?|changes|deploy\w*|pods|outages?"
    r"|(un)?availab\w+|API servers?|controllers?|scheduler|Kubernetes)\b",
    re.IGNORECASE,
)
_RISK: Final = re.compile(r"\b(can|could(?! not)|may|might|probably|if|when|once)\b", re.IGNORECASE)
# The sentence that follows belongs to the one before it.
_CONTINUED: Final = re.compile(r"\. (The last one goes on|Unavailable:)")


def claims(text: str) -> Iterator[Claim]:
    """Yield each claim, and an UNKNOWN one for each other clause about users that is no risk."""
    for sentence in re.split(r"(?<=\.)\s+|\n|\s\|\s", _CONTINUED.sub(r", \1", text)):
        rest = sentence
        for topic, pattern in _COMPILED:
            for match in pattern.finditer(rest):
                yield _claim(topic, sentence.strip(), match.groupdict())
            rest = pattern.sub("", rest)
        rest = re.sub(r", in \d+ outages", "", rest)
        clauses = re.split(r"[:;] ", rest)
        if any(_ABOUT_USERS.search(one) and not _RISK.search(one) for one in clauses):
            yield Claim(Topic.UNKNOWN, sentence.strip())


def _claim(topic: Topic, sentence: str, found: dict[str, str | None]) -> Claim:
    def part(name: str) -> str:
        return found.get(name) or ""

    return Claim(
        topic,
        sentence,
        present=bool(part("now")) or topic is Topic.ONLY_A_RISK,
        of_etcd=part("service") == "etcd" or bool(part("unavailable")),
        who=tuple(re.findall(_NAME, part("who"))),
        programs=tuple(name for words, name in _PROGRAMS.items() if words in part("programs")),
        seconds=_seconds(part("length")) if part("length") else None,
        latency_s=_seconds(part("latency")),
        share=0.5 if part("most") else float(part("share") or 0) / 100,
    )


def _seconds(text: str) -> float:
    amounts = (amount.split() for amount in re.findall(_AMOUNT, text))
    return sum(float(number) * _UNITS[unit] for number, unit in amounts)
