"""Printed commands connect in the way in which the user did."""

from pathlib import Path

import pytest

from etcdscope.etcd.settings import Security
from etcdscope.kubernetes.kubeconfig import KubernetesSettings
from etcdscope.model.incident import Step
from etcdscope.runbooks.connection import DirectConnection, DiscoveredConnection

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
        ({}, "etcdscope backup save . --endpoints a:2379", "etcdscope backup save --kubernetes ."),
        (
            {},
            "etcdscope undelete --namespace shop --from-revision 5 --endpoints a:2379",
            "etcdscope undelete --kubernetes --namespace shop --from-revision 5",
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


@pytest.mark.parametrize(
    ("security", "flags"),
    [
        (
            Security(Path("/my ca"), Path("c.crt"), Path("c.key")),
            "--cacert '/my ca' --cert c.crt --key c.key",
        ),
        (Security(user="root", password="secret"), "--user root"),
        (
            Security(user="root", password="secret", password_file=Path("/p")),
            "--user root --password-file /p",
        ),
        (Security(token="secret", insecure_skip_tls_verify=True), "--insecure-skip-tls-verify"),
    ],
)
@pytest.mark.parametrize(
    "command",
    [
        "etcdscope fix --member m4 --endpoints https://a:2379{}",
        "etcdscope backup save . --endpoints https://a:2379,https://b:2379{}",
        "etcdscope undelete --endpoints https://a:2379{} --prefix /a",
        "etcdscope explain nospace",
        "etcdctl --endpoints https://a:2379 defrag",
    ],
)
def test_a_direct_command_repeats_certificates_and_user_but_no_secret(command, security, flags):
    step = DirectConnection(security.flags).repeated_in(Step("Run it.", command.format("")))

    assert step.run == command.format(f" {flags}")
