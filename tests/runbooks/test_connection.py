"""Printed commands connect in the way in which the user did."""

from pathlib import Path

import pytest

from etcdscope.kubernetes.kubeconfig import KubernetesSettings
from etcdscope.model.incident import Step
from etcdscope.runbooks.connection import DiscoveredConnection

FIX = "etcdscope fix --endpoints https://a:2379,https://b:2379"
UNDELETE = "etcdscope undelete --prefix /registry/ --kubernetes --endpoints https://a:2379"
PLUGIN = {"program": "kubectl etcdscope"}


@pytest.mark.parametrize(
    ("given", "written", "printed"),
    [
        (PLUGIN, FIX, "kubectl etcdscope fix"),
        (PLUGIN | {"context": "a b"}, FIX, "kubectl etcdscope fix --context 'a b'"),
        ({}, FIX, "etcdscope fix --kubernetes"),
        ({"namespace": "n"}, FIX, "etcdscope fix --kubernetes --namespace n"),
        (
            {"kubeconfig": Path("/k")},
            "etcdscope registry --kubernetes",
            "etcdscope registry --kubeconfig /k",
        ),
        (
            {"context": "c", "namespace": "n"},
            UNDELETE,
            "etcdscope undelete --context c --prefix /registry/",
        ),
        (PLUGIN, "etcdscope registry diff 24h now", "etcdscope registry diff 24h now"),
        (PLUGIN, "etcdctl --endpoints a defrag", "etcdctl --endpoints a defrag"),
    ],
)
def test_a_command_repeats_the_kubernetes_flags(given, written, printed):
    settings = KubernetesSettings(**given)
    connection = DiscoveredConnection(settings.program, settings.flags, settings.namespace)

    assert connection.repeated_in(Step("Run it.", written)).run == printed


def test_on_a_control_plane_node_a_command_finds_the_certificates_again():
    step = DiscoveredConnection().repeated_in(Step("Run it.", FIX, offers_fix=True))

    assert (step.run, step.offers_fix) == ("etcdscope fix", True)
