"""Printed commands connect in the way in which the user did, and have no secret."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from etcdscope.agent.sources.kubernetes.discovery import DiscoveredEtcd
from etcdscope.agent.wiring.access import EtcdRoute
from etcdscope.agent.wiring.connection import connection_of, credentials_of
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access, Security, access_from
from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings
from etcdscope.core.detect.families.database.backups import backup_stale
from etcdscope.core.runbooks.connection import UsedConnection
from etcdscope.core.runbooks.incidents import fit_to
from etcdscope.model.timeseries.window import Window

FIX = "etcdscope fix --endpoints https://a:2379,https://b:2379"
UNDELETE = "etcdscope undelete --prefix /registry/ --kubernetes --endpoints https://a:2379"
PLUGIN = {"program": "kubectl etcdscope"}
ACCESS = Access(("https://a:2379",))


@pytest.mark.parametrize(
    ("given", "written", "printed"),
    [
        (PLUGIN, FIX, "kubectl etcdscope fix"),
        (PLUGIN | {"context": "a b"}, FIX, "kubectl etcdscope fix --context 'a b'"),
        ({}, FIX, "etcdscope fix --kubernetes"),
        ({}, "etcdscope check --endpoints a:2379", "etcdscope check --kubernetes"),
        ({"namespace": "n"}, FIX, "etcdscope fix --kubernetes --namespace n"),
        (
            {"kubeconfig": Path("/k")},
            "etcdscope registry --kubernetes",
            "etcdscope registry --kubeconfig /k",
        ),
        (
            {},
            "etcdscope registry changes --endpoints a:2379",
            "etcdscope registry changes --kubernetes",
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
        ({"context": "c"}, "kubectl get nodes", "kubectl --context c get nodes"),
        ({"context": "c"}, "kubectl get nodes   # on m1", "kubectl get nodes   # on m1"),
    ],
)
def test_a_command_repeats_the_kubernetes_flags(given, written, printed):
    route = EtcdRoute(ACCESS, found=DiscoveredEtcd())

    assert (
        connection_of(
            route, Settings(access=ACCESS, kubernetes=KubernetesSettings(**given)), {}
        ).repeated_in(written)
        == printed
    )


def test_on_a_control_plane_node_a_command_finds_the_certificates_again():
    connection = connection_of(
        EtcdRoute(ACCESS, local=DiscoveredEtcd()), Settings(access=ACCESS), {}
    )

    assert connection.repeated_in(FIX) == "etcdscope fix"


@pytest.mark.parametrize(
    ("written", "printed"),
    [
        ("kubectl get nodes", "kubectl --kubeconfig /k get nodes"),
        (UNDELETE, f"{UNDELETE} --kubeconfig /k"),
        (FIX, FIX),
    ],
)
def test_a_new_shell_gets_the_exported_kubeconfig(written, printed):
    connection = connection_of(
        EtcdRoute(ACCESS),
        Settings(access=ACCESS, kubernetes=KubernetesSettings()),
        {"KUBECONFIG": "/k"},
    )

    assert connection.repeated_in(written) == printed


@pytest.mark.parametrize(
    ("security", "flags"),
    [
        (
            Security(Path("/my ca"), Path("c.crt"), Path("c.key")),
            "--cacert '/my ca' --cert {0}/c.crt --key {0}/c.key",
        ),
        (Security(user="root", password="secret"), "--user root"),
        (
            Security(user="root", password="secret", password_file=Path("p")),
            "--user root --password-file {0}/p",
        ),
        (Security(user="root", password="secret", password_file=Path("/dev/null")), "--user root"),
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
    ],
)
def test_a_direct_command_repeats_certificates_and_user_but_no_secret(
    command, security, flags, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    Path("p").write_text("secret")
    connection = UsedConnection(credentials=credentials_of(security, {}))

    printed = connection.repeated_in(command.format(""))

    assert printed == command.format(f" {flags.format(tmp_path)}")


@pytest.mark.parametrize("variable", ["KUBERNETES_SERVICE_HOST", "CREDENTIALS_DIRECTORY"])
def test_the_readers_variables_override_files_that_only_the_agent_has(variable):
    credentials = credentials_of(Security(Path("/run/ca")), {variable: "set"})

    assert credentials.flags == " --cacert ${ETCDCTL_CACERT:-/run/ca}"


def test_curl_gets_the_certificates():
    connection = UsedConnection(credentials=credentials_of(Security(Path("/ca")), {}))

    printed = connection.repeated_in("curl -s https://a:2379/metrics")

    assert printed == "curl -s --cacert /ca https://a:2379/metrics"


def test_the_printed_user_keeps_the_password_of_the_exported_one():
    access, notices = access_from({"user": "root"}, {"ETCDCTL_USER": "root:secret"})

    assert (access.security.user, access.security.password, notices) == ("root", "secret", ())


def test_kubectl_gets_the_context_that_was_current():
    kubernetes = SimpleNamespace(client=SimpleNamespace(context="prod"))
    settings = Settings(access=ACCESS, kubernetes=KubernetesSettings())

    connection = connection_of(EtcdRoute(ACCESS, kubernetes), settings, {})

    assert connection.repeated_in("kubectl get nodes") == "kubectl --context prod get nodes"
    assert connection.repeated_in("helm history a") == "helm --kube-context prod history a"


def test_a_command_that_prints_steps_repeats_the_platform():
    connection = connection_of(EtcdRoute(ACCESS), Settings(access=ACCESS, runs_in="k3s"), {})

    assert connection.repeated_in(FIX) == f"{FIX} --runs-in k3s"
    assert connection.repeated_in(UNDELETE) == UNDELETE


def test_a_missing_backup_is_saved_where_the_agent_looks_for_it(tmp_path):
    (directory := tmp_path / "my backups").mkdir()
    settings = Settings(access=ACCESS, backups=(directory,))
    written = backup_stale.runbook_variants["files"]

    save, _ = fit_to(Window(), written, {}, (), connection_of(EtcdRoute(ACCESS), settings, {}))

    assert save.run == f"etcdscope backup save '{directory}' --endpoints https://a:2379"
