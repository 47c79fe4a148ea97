"""Pages of Prometheus alerts: found by name, or by the text that a pager shows."""

import re
from functools import cache

from etcdscope.core.reference import alerts, brief
from etcdscope.model.records import replace
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.page import ManualPage, entry_page

_OWN = regex(r"\bEtcd((?:[A-Z][a-z]+)+)\b")
_ANY_NAME = regex(r"(?:^(?=\w++$)|(?i:alert(?:name)?|firing(?::\d++)?)\W{1,5})([A-Za-z\d]{8,80})\b")
_WORD = regex(r"(?i:etcd|grpc)|[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_ANOTHER_PROGRAM = regex(r"backup|snapshot|restor|operator|exporter|druid|job|downgrade")
_SEVERITY = regex(r"_?(?:warning|critical)$")  # copies of a rule are often named so


def alert_page(said: str) -> ManualPage | None:
    """Return the page of the alert that a text names or quotes; neither case nor spaces matter."""
    low, lines = " ".join(said.lower().split()), said.lower().splitlines()
    fires = _named(low) or dict.fromkeys(filter(None, map(_quoted, (low, *lines))), True)
    if not fires:
        return _own(said) or _similar(said)
    first, *others = sorted(fires, key=lambda name: (not fires[name], -alerts()[name].rank))
    page = _page(first)
    beside = {
        f"Alert {at}": f"{name}{'' if fires[name] else ' (resolved)'}: {brief(alerts()[name])}."
        for at, name in enumerate(others, 2)
    }
    begin = f"Of these {len(fires)} alerts, begin with this one. " * bool(others)
    return replace(page, says=begin + page.says, facts={**beside, **page.facts})


def _named(low: str) -> dict[str, bool]:
    """Return the alerts of a text, and whether each fires. Alertmanager says that before a name."""
    fires, state = dict[str, bool](), ""
    for word in re.findall(r"\w+", low):
        if word in ("firing", "resolved") and (state or not fires):
            state = word
        elif name := _names().get(word) or _names().get(_SEVERITY.sub("", word)):
            fires[name] = fires.get(name, False) or state != "resolved"
    return fires


def _own(said: str) -> ManualPage | None:
    """Return the cause behind an alert of `etcdscope rules`: EtcdMemberDown is member-down."""
    for name in _OWN.findall(said):
        from etcdscope.tools.explain.causes import cause_page

        words = re.sub(r"(?<=[a-z])(?=[A-Z])", "-", name).lower()
        if found := cause_page(words) or cause_page(f"etcd-{words}"):
            return found
    return None


def _similar(said: str) -> ManualPage | None:
    """Return the common rule that a team's own alert resembles by its name."""
    for name in _ANY_NAME.findall(said.strip()):
        words = " ".join(_WORD.findall(name)).lower()
        if "etcd" not in words or name.islower() or _ANOTHER_PROGRAM.search(words):
            continue
        fitting = [
            (len(found[0]), known)
            for known, alert in alerts().items()
            if alert.like and (found := re.search(rf"\b(?:{alert.like})", words))
        ]
        if fitting:
            page = _page(max(fitting)[1])
            guess = (
                f"{name} is not a well-known rule. This rule has a similar name, so compare"
                " the two."
            )
            return replace(page, says=f"{guess} {page.says}")
    return None


def _quoted(low: str) -> str | None:
    inside = [text for text in _texts() if _holds(low, text)]
    return _texts()[max(inside, key=len)] if inside else None


def _holds(low: str, text: str) -> bool:
    """Return whether a text contains another one, in which %s stands for any value."""
    at = 0
    for piece in text.split("%s"):
        found = low.find(piece, at)
        if found < 0:
            return False
        at = found + len(piece)
    return True


@cache
def _names() -> dict[str, str]:
    return {n.lower(): name for name, one in alerts().items() for n in (name, *one.also)}


@cache
def _texts() -> dict[str, str]:
    return {text.lower(): name for name, one in alerts().items() for text in one.texts}


def _page(name: str) -> ManualPage:
    alert = alerts()[name]
    facts = {
        "Fires": alert.fires,
        "False alarm": alert.false_alarm,
        "Also called": ", ".join(alert.also),
        "Checked in": alert.source,
    }
    return entry_page(alert, name, "alert", alert.rules, facts)
