"""The Leases of the scheduler and the controller manager, as a watch brings them."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from tests.clients.kubernetes.recorded import CONTROLLER_LEASES, NODES, RECORDED_AT, stamp
from tests.clients.kubernetes.server import TOKEN, FakeKubernetes, serving
from tests.deadline import until

from etcdscope.agent.sources.kubernetes.controllers import ControllerLeases
from etcdscope.agent.sources.kubernetes.source import KubernetesSource
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.kubeconfig import Credentials
from etcdscope.model.signal_kubernetes import KUBE_CONTROLLERS, KUBE_DENIED, KUBERNETES

SCHEDULER, MANAGER = "kube-scheduler", "kube-controller-manager"


def lease(holder, renewed, acquired=-3600, name=SCHEDULER):
    spec = {
        "holderIdentity": holder,
        "leaseDurationSeconds": 60,
        "acquireTime": stamp(RECORDED_AT + acquired),
        "renewTime": stamp(RECORDED_AT + renewed),
    }
    return {"metadata": {"name": name, "namespace": "kube-system"}, "spec": spec}


@asynccontextmanager
async def connected(*leases, **options):
    api = FakeKubernetes(**options)
    api.lists[CONTROLLER_LEASES] = [*leases]
    async with serving(api), KubernetesClient(Credentials(server=api.url, token=TOKEN)) as client:
        yield api, client


@pytest.mark.parametrize(
    ("updates", "node", "change"),
    [
        pytest.param([("cp-1_a", 2)], "cp-1", None, id="a renewal"),
        pytest.param([("cp-2_b", 20, 20)], "cp-2", ("cp-1", 20), id="a successor"),
        pytest.param([("cp-1_b", 20, 20)], "cp-1", ("cp-1", 20), id="a new process on its node"),
        pytest.param([("", 1), ("cp-2_b", 3, 3)], "cp-2", ("cp-1", 3), id="given up in between"),
        pytest.param(
            [("cp-1_a", 4), ("cp_2_b", 20, 20), ("cp_2_b", 22, 20)],
            "cp_2",
            ("cp-1", 16),
            id="renewals before and after the change",
        ),
    ],
)
async def test_the_last_change_of_the_holder_is_remembered(updates, node, change):
    async with connected(lease("cp-1_a", 0)) as (api, client):
        watched = ControllerLeases(client, lambda: float("inf"))
        reflector = watched.reflectors[f"the lease of {SCHEDULER}"]
        running = asyncio.create_task(reflector.run())
        await until(lambda: api.watches(CONTROLLER_LEASES))
        for update in updates:
            await api.put(CONTROLLER_LEASES, lease(*update))
        last = stamp(RECORDED_AT + updates[-1][1])
        await until(lambda: any(one.spec.renew_time == last for one in reflector.items.values()))
        running.cancel()
        await asyncio.wait([running])

    (found,) = watched.leases()
    assert (found.name, found.node, found.duration) == (SCHEDULER, node, 60)
    assert ((found.former_node, round(found.taken - found.left)) if found.left else None) == change


@pytest.mark.slow
async def test_a_watch_that_brings_no_renewal_is_begun_anew_before_the_lease_expires():
    usual = lease("cp-1_a", 2)
    usual["spec"]["leaseDurationSeconds"] = 15
    async with connected(lease("cp-1_a", 0)) as (api, client):
        reflector = ControllerLeases(client, lambda: 0.0).reflectors[f"the lease of {SCHEDULER}"]
        running = asyncio.create_task(reflector.run())
        await until(lambda: api.watches(CONTROLLER_LEASES))
        await api.put(CONTROLLER_LEASES, usual)

        await until(lambda: api.watches(CONTROLLER_LEASES) == 2)
        running.cancel()
        await asyncio.wait([running])

    assert reflector.silent_seconds < 15


@pytest.mark.parametrize("skew", [-300, -20, 0, 20])
async def test_a_renewal_is_timed_by_its_arrival_whatever_the_clock_of_its_node_says(skew):
    now = RECORDED_AT
    async with connected(lease("cp-1_a", skew)) as (api, client):
        watched = ControllerLeases(client, lambda: now)
        reflector = watched.reflectors[f"the lease of {SCHEDULER}"]
        running = asyncio.create_task(reflector.run())
        await until(lambda: api.watches(CONTROLLER_LEASES))
        # The last renewal of cp-1 hangs for 12 s.
        for node, sent, arrived in ((1, 2, 2), (1, 4, 4), (1, 6, 6), (1, 8, 20), (2, 35, 35)):
            now, written = RECORDED_AT + arrived, stamp(RECORDED_AT + sent + skew)
            await api.put(CONTROLLER_LEASES, lease(f"cp-{node}_a", sent + skew, sent + skew))
            await until(
                lambda at=written: any(i.spec.renew_time == at for i in reflector.items.values())
            )
        running.cancel()
        await asyncio.wait([running])

    (found,) = watched.leases()
    assert (found.left - RECORDED_AT, found.taken - RECORDED_AT) == pytest.approx((8, 35), abs=1)


async def test_the_first_sight_of_a_lease_tells_when_it_was_taken():
    async with connected(lease("cp-1_a", 0, acquired=-30)) as (_, client):
        seen = await read(client)

    ((found,),) = (one.value for one in seen if one.signal is KUBE_CONTROLLERS)
    assert (found.left, found.taken) == (0, pytest.approx(RECORDED_AT - 30, abs=2))


async def read(client):
    source = KubernetesSource(client, lambda: RECORDED_AT)
    reading = await source.read(KUBERNETES, RECORDED_AT)
    await source.aclose()
    return reading.observations


@pytest.mark.parametrize(
    ("existing", "expected"),
    [
        pytest.param([MANAGER, "cert-manager", SCHEDULER], [[SCHEDULER, MANAGER]], id="kubeadm"),
        pytest.param(["cert-manager"], [], id="a control plane without elections"),
    ],
)
async def test_the_source_reports_only_these_two_leases(existing, expected):
    async with connected(*(lease("cp-1_a", 0, name=name) for name in existing)) as (_, client):
        seen = await read(client)

    reported = [one.value for one in seen if one.signal is KUBE_CONTROLLERS]
    assert [[one.name for one in leases] for leases in reported] == expected


async def test_openshift_has_the_lease_of_its_scheduler_in_another_namespace():
    async with connected(lease("cp-1_a", 0, name=MANAGER)) as (api, client):
        for node in api.lists[NODES]:
            node["status"]["nodeInfo"]["osImage"] = "Red Hat Enterprise Linux CoreOS 9.6"
        path = CONTROLLER_LEASES.replace("kube-system", "openshift-kube-scheduler")
        api.lists[path] = [lease("cp-2_b", 0)]
        seen = await read(client)

    (leases,) = (one.value for one in seen if one.signal is KUBE_CONTROLLERS)
    assert [(one.name, one.node) for one in leases] == [(SCHEDULER, "cp-2"), (MANAGER, "cp-1")]


async def test_leases_that_the_role_may_not_read_are_reported_as_denied():
    async with connected(lease("cp-1_a", 0), denied={"leases"}) as (_, client):
        seen = await read(client)

    denied = {one.key for one in seen if one.signal is KUBE_DENIED and one.value}
    assert f"the lease of {SCHEDULER}" in denied
    assert KUBE_CONTROLLERS not in {one.signal for one in seen}
