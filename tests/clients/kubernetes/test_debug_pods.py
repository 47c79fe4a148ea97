"""Pods of our own: created only when all is permitted, and gone at the end."""

from collections.abc import AsyncIterator

import pytest
from tests.clients.kubernetes.recorded import PODS
from tests.clients.kubernetes.server import TOKEN, FakeKubernetes, Trouble, serving

from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.debug_pods import debug_pods
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import Credentials
from etcdscope.model.knowledge.rbac import missing_rule

pytestmark = pytest.mark.system
FILES = ("/pki/ca.crt", "/pki/client.crt", "/pki/client.key")


@pytest.fixture
async def api() -> AsyncIterator[FakeKubernetes]:
    async with serving(FakeKubernetes()) as served:
        yield served


async def ask(api: FakeKubernetes) -> tuple[str, ...]:
    """Return the nodes whose pods run, while they do."""
    async with (
        KubernetesClient(Credentials(server=api.url, token=TOKEN)) as client,
        debug_pods(client, ("cp-1", "cp-2"), FILES, "etcd:3.6", "kube-system") as pods,
    ):
        assert all(one in api.lists[PODS] for one in api.created)
        return tuple(pods)


def left(api: FakeKubernetes) -> list[str]:
    names = [pod["metadata"]["name"] for pod in api.lists[PODS]]
    return [name for name in names if name.startswith("etcdscope")]


async def test_they_reach_etcd_and_nothing_else(api: FakeKubernetes) -> None:
    assert await ask(api) == ("cp-1", "cp-2")

    assert not left(api)
    spec = api.created[0]["spec"]
    assert {v["hostPath"]["path"] for v in spec["volumes"]} == {*FILES}
    assert all(mount["readOnly"] for mount in spec["containers"][0]["volumeMounts"])
    assert spec["automountServiceAccountToken"] is False
    assert spec["activeDeadlineSeconds"] > 0


async def test_what_an_earlier_run_left_behind_is_deleted(api: FakeKubernetes) -> None:
    api.lists[PODS].append(
        {
            "metadata": {
                "name": "etcdscope-old",
                "labels": {"app.kubernetes.io/managed-by": "etcdscope"},
            },
            "spec": {},
            "status": {"phase": "Failed"},
        }
    )
    await ask(api)

    assert not left(api)


@pytest.mark.parametrize("verb", ["create", "delete"])
async def test_without_a_right_nothing_is_created(api: FakeKubernetes, verb: str) -> None:
    api.denied = {f"{verb} pods"}

    with pytest.raises(KubernetesError) as caught:
        await ask(api)
    assert "verbs: [create, delete]" in missing_rule(caught.value.detail)
    assert not api.created


async def test_an_image_that_cannot_be_pulled_is_named(api: FakeKubernetes) -> None:
    api.waiting = "ImagePullBackOff"

    with pytest.raises(KubernetesError) as caught:
        await ask(api)
    assert "cp-1: ImagePullBackOff" in caught.value.detail
    assert "--debug-pod-image" in caught.value.detail
    assert not left(api)


async def test_a_pod_that_cannot_be_deleted_is_named(
    api: FakeKubernetes, caplog: pytest.LogCaptureFixture
) -> None:
    async with (
        KubernetesClient(Credentials(server=api.url, token=TOKEN)) as client,
        debug_pods(client, ("cp-1",), FILES, "etcd:3.6", "kube-system"),
    ):
        api.troubles["*"] = Trouble(status=503)

    (name,) = left(api)
    assert f"kubectl delete pod -n kube-system {name}" in caplog.text
