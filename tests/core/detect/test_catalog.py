"""Walks the catalog: what must be true of every detector."""

import re
from string import Formatter

import pytest

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import Detector

BLANKS = frozenset(
    {
        "apiserver_url", "client_address", "client_host", "client_port", "endpoint", "endpoints",
        "far_member", "far_peer_port", "leader_url", "member", "member_id", "backup_directory",
        "client_scheme", "namespace", "node", "peer_address",
        "peer_host", "peer_port", "peer_scheme", "peer_url", "prefix", "resource", "revision",
        "repair", "same_id_urls",
    }
)  # fmt: skip

each = pytest.mark.parametrize("detector", [pytest.param(d, id=d.id) for d in DETECTORS])


def test_ids_are_unique() -> None:
    ids = [d.id for d in DETECTORS]

    assert sorted(set(ids)) == sorted(ids)


@each
def test_manual_says_what_must_be_known(detector: Detector) -> None:
    """One sentence, then what is measured, where, what it means; what it is not, what is next."""
    first, _, rest = detector.manual.partition("\n\n")
    topics = re.findall(r"^(\w+): +\S", rest, re.MULTILINE)

    assert first.endswith((".", ")."))
    assert topics[:3] == ["Signal", "Source", "Means"]
    assert topics[3:] in ([], ["Not"], ["Next"], ["Not", "Next"])


@each
def test_impact_and_runbook_are_there(detector: Detector) -> None:
    tells_only = detector.planned or detector.momentary or detector.family == "monitor"
    tells_only = tells_only or detector.id in {"kubernetes-unseen", "etcd-unseen", "changes-unread"}

    assert detector.impact
    assert detector.runbook or tells_only


@each
def test_runbook_has_only_blanks_that_can_be_filled(detector: Detector) -> None:
    texts = [text for step in detector.runbook for text in (step.say, step.run)]
    blanks = {name for text in texts for _, name, _, _ in Formatter().parse(text) if name}

    assert blanks <= BLANKS


@each
def test_times_make_sense(detector: Detector) -> None:
    assert detector.opens_after >= 0
    assert detector.closes_after >= 1


def test_no_impact_on_kubernetes_is_stated_twice():
    measured = [one for one in DETECTORS if one.kubernetes]

    assert [d.id for d in measured if " In Kubernetes" in (d.etcd_impact or d.impact)] == []
