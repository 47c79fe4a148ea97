"""The benchmark of repairs finds its steps in the runbooks, without a cluster."""

import pytest
from bench.kubeadm.repairs import between
from bench.kubeadm.troubles import TROUBLES, Trouble

from etcdscope.tools.explain.answers import answer_text


@pytest.mark.parametrize("trouble", [one for one in TROUBLES if one.follow], ids=lambda t: t.id)
def test_the_steps_that_it_follows_have_commands(trouble: Trouble) -> None:
    for part in trouble.follow:
        page = answer_text(trouble.cause, "kubeadm")

        assert page
        assert any(step.run for step in between(page.runbook, part.first, part.last or part.first))
