"""What `backup confirm` concludes."""

from contextlib import suppress

import pytest
from tests.clients.kubernetes import recorded
from tests.clients.kubernetes.server import FakeKubernetes, Trouble, serving
from tests.clients.kubernetes.stacked import kubeconfig
from tests.core.detect.windows import NOW, window

from etcdscope.agent.sources.kubernetes.opened import Kubernetes
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings
from etcdscope.model.reading import TargetHealth
from etcdscope.model.signal import PROCESS_START
from etcdscope.model.signal_kubernetes import APISERVER_START, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.tools.backup.restoring.confirmation import restore_checks
from etcdscope.tools.backup.restoring.results import RestoreCheck
from etcdscope.tools.backup.restoring.text import confirmation_lines


def test_a_confirmed_restore_claims_nothing_about_controllers_and_kubelets():
    *_, conclusion = confirmation_lines([RestoreCheck(True, "API server cp-1 is ready.")])

    assert "Other clients were not checked." in str(conclusion)


@pytest.mark.parametrize(
    ("has_pods", "troubled", "holds"),
    [
        pytest.param(False, (), True, id="the only API server"),
        pytest.param(True, (), None, id="three that cannot be asked one by one"),
        pytest.param(True, (recorded.PODS, recorded.NODES), None, id="no lists so far"),
        pytest.param(False, (f"{recorded.SLICES}/kubernetes",), None, id="no endpoints so far"),
    ],
)
async def test_the_address_in_the_kubeconfig_confirms_only_a_single_api_server(
    has_pods, troubled, holds, tmp_path
):
    api = FakeKubernetes(troubles={path: Trouble(503) for path in troubled})
    if not has_pods:
        api.lists[recorded.PODS] = []
    async with serving(api):
        (ca := tmp_path / "ca.crt").write_text("none")
        settings = KubernetesSettings(kubeconfig=kubeconfig(tmp_path / "config", api.url, ca))
        async with Kubernetes(settings, lambda: NOW) as kubernetes:
            with suppress(KubernetesError):
                await kubernetes.find(5.0)
            ((endpoint, source),) = (
                one for one in kubernetes.sources().items() if one[0] != KUBERNETES
            )
            reading = await source.read(endpoint, NOW)
    signals = {one.signal: one.value for one in reading.observations if not one.key}
    seen = window(
        {"m1": {PROCESS_START: NOW - 60}, endpoint: signals | {APISERVER_START: NOW - 30}},
        targets=[TargetHealth(SourceName.APISERVER, endpoint, "", NOW, NOW)],
    )

    *_, server = restore_checks(seen, 1, {}, kubernetes=True)

    assert (server.holds, "has been restarted" in server.say) == (holds, True)
