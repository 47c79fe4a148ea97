"""The role of a step comes from its markers, whatever its wording."""

import re

import pytest

from etcdscope.core.reference import places, step, steps
from etcdscope.core.reference.tables import TABLES, table
from etcdscope.core.runbooks.advice import advise
from etcdscope.tools.explain.relevance import KUBERNETES, platforms_in, relevant_steps
from etcdscope.tools.explain.summary import is_heading


@pytest.mark.parametrize(
    ("pasted", "expected"),
    [
        ("", ["On Talos, wait.", "Restart."]),
        ("kubeadm", ["On Talos, wait.", "Restart. Drain first."]),
        ("k3s", ["On Talos, wait.", "Restart. Drain first (or cordon).", "Check."]),
        ("kubectl", ["On Talos, wait.", "Restart. Drain first (or cordon).", "Check."]),
    ],
)
def test_only_marked_text_is_left_out_for_other_platforms(pasted, expected):
    written = (
        "On Talos, wait.",
        "Restart.<remark kubernetes> Drain first<remark k3s> (or cordon)</remark>.</remark>",
        "<only k3s> Check.",
    )

    relevant = relevant_steps(advise(steps(written)), platforms_in(pasted))

    assert [found.say for found in relevant] == expected


def test_a_heading_is_marked_and_needs_no_colon():
    runbook = advise(steps(["# Then", "Note this:", "# Finally $ @disarm"]))

    assert [is_heading(found) for found in runbook] == [True, False, True, False]


def test_an_alternative_command_is_dropped_where_the_platform_has_its_own():
    written = steps(["Read it. $ journalctl -u etcd -n 50<remark>   # or docker logs</remark>"])

    assert advise(written, "systemd")[-1].run.endswith("   # or docker logs")
    assert "docker" not in advise(written, "k3s")[-1].run


def test_an_unclosed_remark_is_refused():
    with pytest.raises(ValueError, match="lacks its </remark>"):
        step("Restart.<remark k3s> Drain first.")


def test_markers_name_known_platforms():
    text = "".join(table(name).decode() for name in TABLES)
    named = set(" ".join(re.findall(r"<(?:only|remark) ([^>]*)>", text)).split())

    assert named - places().keys() == {KUBERNETES}
