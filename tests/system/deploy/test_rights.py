"""The rights in `deploy/` are those that the agent uses: none is missing, none is too many."""

import json
import re
from collections import defaultdict
from dataclasses import fields
from itertools import product
from pathlib import Path
from typing import NamedTuple

import pytest
from tests.clients.kubernetes.authorizer import request_of
from tests.clients.kubernetes.recorded import PODS, RECORDED_AT, healthy
from tests.clients.kubernetes.stacked import kubernetes
from tests.deadline import until
from tests.system.deploy.objects import (
    CHART,
    KUSTOMIZE,
    ROOT,
    Object,
    chart,
    kustomized,
    named,
    objects_in,
    pod,
    rules_by_account,
)
from tests.system.deploy.test_chart_values import ONE, with_jobs

from etcdscope.agent.sources.kubernetes import kubelet
from etcdscope.agent.sources.kubernetes.list_clients import ListClientsSource
from etcdscope.agent.sources.kubernetes.opened import Kubernetes
from etcdscope.cli.configuration.tables import key_of
from etcdscope.cli.flags.access import Cluster
from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings
from etcdscope.model.signal_kubernetes import APISERVER_PREFIX, KUBERNETES
from etcdscope.model.usage import LISTS_ENDPOINT

# So long after the recording no lease is renewed, and one is read by itself.
LATER = 20.0


class Right(NamedTuple):
    """One verb on one kind, in one namespace or ("") in all; or on a path."""

    what: str
    namespace: str
    verb: str


Rights = dict[Right, set[str]]  # → the names to which it is held, none for all


def needed(asked: list[str]) -> Rights:
    """Return what Kubernetes' authorizer wants for these requests."""
    found: Rights = defaultdict(set)
    for one in asked:
        verb, resource, group, namespace, name = request_of(one)
        what = resource if resource.startswith("/") else f"{resource}.{group}"
        found[Right(what, namespace, verb)] |= {name} - {""}
    return found


def given(account: str = "etcdscope", objects: list[Object] | None = None) -> Rights:
    """Return what the roles allow an account; by default those of the base."""
    rights: Rights = {}
    for namespace, rule in rules_by_account(objects or objects_in(KUSTOMIZE / "base"))[account]:
        resources = product(rule.get("apiGroups", ()), rule.get("resources", ()))
        kinds = [f"{resource}.{group}" for group, resource in resources]
        for what, verb in product([*kinds, *rule.get("nonResourceURLs", ())], rule["verbs"]):
            rights[Right(what, namespace, verb)] = set(rule.get("resourceNames", ()))
    return rights


async def requests(folder: Path, *, managed: bool) -> list[str]:
    """Return all that the sources ask of an API server; ``managed``: it shows no static pods."""
    async with kubernetes(folder, None) as (api, kubeconfig):
        if managed:
            api.lists[PODS].clear()
        async with Kubernetes(
            KubernetesSettings(kubeconfig=kubeconfig), lambda: RECORDED_AT
        ) as opened:
            await opened.find(5.0)
            await opened.sources()[KUBERNETES].read(KUBERNETES, RECORDED_AT + LATER)
            for _ in range(2):  # API servers that do not answer at their own address, then this one
                for at, source in opened.sources().items():
                    if at.startswith(APISERVER_PREFIX):
                        await source.read(at, RECORDED_AT)
            lists = ListClientsSource(opened.client, lambda: [opened.server])
            await lists.read(LISTS_ENDPOINT, RECORDED_AT)
            await until(lambda: sum(one.startswith("watch:") for one in api.asked) >= 8)
    # The authorizer takes a name also from the field selector of a list or a watch.
    by_name = (f"{'' if ':' in what else 'list:'}{what}/{name}" for what, name in api.selected)
    return [*api.asked, *by_name]


@pytest.mark.system
async def test_rights_are_those_that_are_used(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    own = await requests(tmp_path_factory.mktemp("own"), managed=False)
    managed = await requests(tmp_path_factory.mktemp("managed"), managed=True)
    used, allowed = needed(own + managed), given()

    assert used.keys() == allowed.keys()
    for right, names in allowed.items():
        assert not names or used[right] == names, right


def test_the_token_for_kubelets_only_reads_their_metrics() -> None:
    written = objects_in(KUSTOMIZE / "base")
    mounts = pod(written)["containers"][0]["volumeMounts"]
    (name,) = (one["name"] for one in mounts if one["mountPath"] == str(kubelet.KUBELET_ACCOUNT))
    (volume,) = (one for one in pod(written)["volumes"] if one["name"] == name)
    secret = named(written, "Secret", volume["secret"]["secretName"])
    account = secret["metadata"]["annotations"]["kubernetes.io/service-account.name"]

    # A kubelet authorizes /metrics/… as this subresource of its node (pkg/kubelet/server/auth.go).
    assert [*given(account)] == [Right(f"nodes/{kubelet.PATH.split('/')[1]}.", "", "get")]


@pytest.mark.etcd
async def test_the_cronjobs_may_only_discover_etcd(tmp_path: Path) -> None:
    async with kubernetes(tmp_path, None) as (api, kubeconfig):
        api.lists = healthy(RECORDED_AT)
        settings = KubernetesSettings(kubeconfig=kubeconfig)
        async with Kubernetes(settings, lambda: RECORDED_AT) as opened:
            assert (await opened.find(5.0)).endpoints
            await until(lambda: sum(one.startswith("watch:") for one in api.asked) >= 2)

    assert needed(api.asked) == given("etcdscope-jobs", chart(with_jobs(ONE)).objects)


@pytest.mark.etcd
def test_an_agent_without_kubernetes_gets_no_rights_and_no_token() -> None:
    direct = chart(with_jobs({"config": {"clusters": {"prod": {"endpoints": ["a:2379"]}}}}))

    for objects in (direct.objects, kustomized(KUSTOMIZE / "overlays" / "fleet")):
        assert rules_by_account(objects) == {}
        assert not pod(objects)["automountServiceAccountToken"]
        assert "kubelet" not in json.dumps(
            [one for one in objects if one["kind"] != "NetworkPolicy"]
        )


@pytest.mark.etcd
def test_the_chart_knows_every_setting_that_uses_the_pods_account() -> None:
    names = (one.name for one in fields(Cluster) if Cluster(**{one.name: "x"}).uses_kubernetes)
    keys = {*map(key_of, names)} - {"kubeconfig", "context"}  # these bring their own credentials
    (listed,) = re.findall(r"pick \. (.*?)\)", (CHART / "templates/_access.tpl").read_text())
    by_flag = {"config": {"clusters": {"prod": {}}}, "extraArgs": ["--in-cluster"]}

    assert {*listed.replace('"', "").split()} == keys
    assert given("etcdscope", chart(by_flag).objects) == given()


def test_rights_change_nothing_and_show_no_secret() -> None:
    for right in given() | given("etcdscope-kubelet"):
        assert right.verb in {"get", "list", "watch"}
        assert "*" not in right.what
        assert right.what not in {"secrets.", "configmaps.", "nodes/proxy."}


def test_manual_lists_the_same_rights() -> None:
    """The table of docs/kubernetes.md is what who writes roles by hand goes by."""
    manual = (ROOT / "docs" / "kubernetes.md").read_text()
    rows = [line.strip("|").split("|") for line in manual.splitlines() if line.count("|") == 7]
    reported = {
        Right(f"{what}.{'' if '(core)' in group else _words(group)[0]}", _in(scope), verb.strip())
        if "URL" not in scope
        else Right(what, "", "get")
        for scope, group, resources, verbs, *_ in rows[2:]
        for what in _words(resources)[: None if "URL" in scope else 1]
        for verb in verbs.split(",")
    }

    assert reported == given().keys() | given("etcdscope-kubelet").keys()


def _in(scope: str) -> str:
    return _words(scope)[0] if "`" in scope else ""


def _words(cell: str) -> list[str]:
    return re.findall(r"`([^`]+)`", cell)
