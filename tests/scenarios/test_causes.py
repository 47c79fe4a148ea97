"""Every cause of the catalogue is reported by a scenario; what has none yet is listed, and why."""

import re
from collections import Counter

from tests.scenarios.story import pinned
from tests.simulation.scenario import SCENARIOS, read

from etcdscope.core.detect.catalog import DETECTORS

EFFECTS = re.compile(r"\(explains ([^)]+)\)$")
# The simulated cluster gives these no signature yet; each has its table test. It may only shrink.
WITHOUT_A_SCENARIO = {
    "certificate-mismatched": "certificates are looked at, not simulated",
    "restart-would-fail": "the same; bench/restarts restarts real members",
    "identity-changed": "the same",
    "member-id-duplicate": "two processes with one id are not simulated",
    "clusters-separate": "the same",
    "password-withheld": "scenarios have no users",
    "tls-off": "a note after a quarter of an hour: too long for a scenario",
    "auth-off": "a note after a quarter of an hour: too long for a scenario",
    "log-unreadable": "the log of a scenario is always read",
    "registry-uncounted": "the keys of a scenario are always counted",
    "namespace-deleted": "watches are not simulated; test_under_kubernetes.py has an API server",
    "crd-deleted": "the same",
    "changes-unread": "the same",
}
REPORTS = [
    one
    for path in SCENARIOS.glob("*.txt")
    for one in pinned(read(path).expected)
    if one.kind in ("opened", "changed", "blind-spot")
]


def test_every_cause_has_a_scenario_or_a_reason_why_not() -> None:
    listed = (effects for one in REPORTS for effects in EFFECTS.findall(one.what))
    reported = {one.cause for one in REPORTS}.union(*(effects.split(", ") for effects in listed))

    assert {d.id for d in DETECTORS} - reported == set(WITHOUT_A_SCENARIO)


def test_one_scenario_pins_the_sentence_of_each_cause() -> None:
    sentences = Counter(one.cause for one in REPORTS if one.sentence)

    assert {one.cause: sentences[one.cause] for one in REPORTS if sentences[one.cause] != 1} == {}
