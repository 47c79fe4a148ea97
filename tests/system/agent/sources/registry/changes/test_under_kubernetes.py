"""Writers and deleted namespaces under a real kube-apiserver and kube-controller-manager."""

import asyncio
import shlex
import time
from base64 import b64encode
from itertools import count

import pytest
import pytest_asyncio
from tests.agent.sources.registry.changes.running import agent, changes, counts, load_view
from tests.deadline import HANG_S
from tests.system.e2e.commands import run
from tests.system.tools.undelete.control_plane import control_plane
from tests.tools.undelete.running import SECRET, kv, revision_of, save, undelete

from etcdscope.agent.sources.kubernetes.apiserver import _NAMES
from etcdscope.agent.sources.sums import StreamingParser
from etcdscope.model.signal_kubernetes import APISERVER_FLOW_SECONDS, APISERVER_LISTED_OBJECTS
from etcdscope_lab.access import flags_of

pytestmark = [
    pytest.mark.etcd,
    pytest.mark.slow,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.xdist_group("changes-kubernetes"),
]
NAMESPACES = "/api/v1/namespaces"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def plane(tmp_path_factory):
    async with control_plane(tmp_path_factory.mktemp("kubernetes"), {"secrets": "aescbc"}) as plane:
        yield plane


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def served(plane, tmp_path_factory):
    """An agent for which any steady rewriting is a hotspot."""
    config = tmp_path_factory.mktemp("agent") / "config.toml"
    config.write_text(
        f"[clusters.default]\nendpoints = {list(plane.lab.endpoints)}\n"
        'protected-namespace = ["prod-*"]\n'
        "[clusters.default.limits.write-hotspot]\nrate = 2\nof_keys = 0.001\n"
    )
    async with agent(f"--config={config}", *flags_of(plane.lab)) as found:
        yield found


async def namespace(plane, name):
    await plane.send("POST", NAMESPACES, {"metadata": {"name": name}})
    await plane.until(f"{NAMESPACES}/{name}/configmaps/kube-root-ca.crt")
    await plane.until(f"{NAMESPACES}/{name}/serviceaccounts/default")
    return f"{NAMESPACES}/{name}"


async def define(plane, kind, within, **more):
    """Create a CRD, and return the path of its objects in a namespace."""
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": kind, "plural": plural},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema, **more}],
    }
    await plane.send("POST", CRDS, {"metadata": {"name": f"{plural}.example.com"}, "spec": spec})
    await plane.until(path := f"/apis/example.com/v1/namespaces/{within}/{plural}")
    return path


class Client:
    """Writes through the API server, and asks etcd how large each stored value is."""

    def __init__(self, plane, manager, collection, prefix, content):
        self.plane, self.manager, self.collection = plane, manager, collection
        self.prefix, self.content = prefix, content
        self.names, self.writes, self.bytes = set(), 0, 0

    async def write(self, name):
        body = {"metadata": {"name": name}} | self.content(self.writes)
        method, path = ("PATCH", f"/{name}") if name in self.names else ("POST", "")
        url = f"{self.collection}{path}?fieldManager={self.manager}"
        revision = (await self.plane.send(method, url, body))["metadata"]["resourceVersion"]
        key = f"{self.prefix}{name}".encode()
        (stored,) = (await kv(self.plane.lab, "Range", key=key, revision=int(revision))).kvs
        self.names.add(name)
        self.writes += 1
        self.bytes += len(stored.key) + len(stored.value)

    async def rewrite(self, objects, writes):
        for number in range(writes):
            await self.write(f"object-{number % objects}")

    @property
    def counts(self):
        return len(self.names), self.writes, self.bytes, 0


async def test_three_clients_are_counted_exactly_and_the_incident_names_the_loudest(
    plane, served, tmp_path
):
    agent_run, url = served
    team = await namespace(plane, "team-3")
    widgets = await define(plane, "Widget", "team-3")
    before = await revision_of(plane.lab)
    runaway = Client(
        plane,
        "runaway-operator",
        f"{team}/configmaps",
        "/registry/configmaps/team-3/",
        lambda n: {"data": {"state": f"{SECRET} {n} " * 500}},
    )
    controller = Client(
        plane,
        "widget-controller",
        widgets,
        "/registry/example.com/widgets/team-3/",
        lambda n: {"apiVersion": "example.com/v1", "kind": "Widget", "spec": {"n": n}},
    )
    rotator = Client(
        plane,
        "secret-rotator",
        f"{team}/secrets",
        "/registry/secrets/team-3/",
        lambda n: {"data": {"token": b64encode(f"{SECRET}{n}".encode()).decode()}},
    )
    await asyncio.gather(runaway.rewrite(5, 40), controller.rewrite(3, 20), rotator.rewrite(2, 10))

    selection = ("-n", "team-3", f"--from-revision={before}")
    live = await changes(*selection, *flags_of(plane.lab))
    stored = await changes(await save(plane.lab, tmp_path), *selection)
    shown = await load_view(url, namespace="team-3")

    expected = {
        ("runaway-operator", "configmaps in team-3"): runaway.counts,
        ("widget-controller", "widgets.example.com in team-3"): controller.counts,
        (None, "secrets in team-3 (encrypted)"): rotator.counts,
    }
    assert counts(live) == counts(stored) == expected
    assert counts(shown).items() >= expected.items()
    assert live["headline"].startswith("runaway-operator rew")
    assert "5 ConfigMaps in team-3" in live["headline"]
    assert "secrets/team-3/object" in str(live)
    assert "secrets/team-3/object" not in str(shown)

    def named():
        events = agent_run.events("opened", "changed", cause="write-hotspot")
        return [event for event in events if "runaway-operator rew" in event["summary"]]

    async def keep_rewriting():
        for number in count():
            await runaway.write(f"object-{number % 5}")
            await asyncio.sleep(0.05)

    rewriting = asyncio.create_task(keep_rewriting())
    try:
        await agent_run.until(named)
    finally:
        rewriting.cancel()
        await asyncio.wait([rewriting])
    assert "5 ConfigMaps in team-3" in named()[0]["summary"]
    keys = [one["value"] for one in named()[0]["evidence"] if one["signal"] == "key"]
    assert keys
    assert all(key.startswith("/registry/configmaps/team-3/object-") for key in keys)
    assert SECRET not in str(agent_run)


async def test_a_write_that_leaves_no_trace_in_the_object_is_not_blamed_on_its_last_manager(plane):
    path = f"{NAMESPACES}/default/configmaps"
    metadata = {"name": "shared", "labels": {"a": "b"}, "finalizers": ["example.com/hold"]}
    await plane.send(
        "POST", f"{path}?fieldManager=owner", {"metadata": metadata, "data": {"a": ""}}
    )
    before = await revision_of(plane.lab)

    removal = {"metadata": {"labels": None}}
    await plane.send("PATCH", f"{path}/shared?fieldManager=other", removal)
    await plane.send("DELETE", f"{path}/shared")
    selection = ("--resource=cm", "--name=shared", f"--from-revision={before}")
    found = await changes(*selection, *flags_of(plane.lab))

    assert [(row.get("writer"), row["writes"]) for row in found["rows"]] == [(None, 2)]


async def run_the_command_of(plane, note):
    (command,) = (step["run"] for step in note["runbook"] if "undelete" in step.get("run", ""))
    api = f"--kubeconfig={plane.kubeconfig}", f"--encryption-config={plane.encryption_config}"
    await undelete(*shlex.split(command)[2:], *api, "--yes")


async def test_the_notes_on_deletions_have_commands_that_bring_everything_back(plane, served):
    agent_run, _ = served
    names = ["prod-eu", *(f"shop-{number}" for number in range(29))]
    await asyncio.gather(*(namespace(plane, name) for name in names))
    shop = f"{NAMESPACES}/shop-7"
    custom = {"apiVersion": "example.com/v1", "spec": {"size": 3}}
    contents = {
        f"{shop}/configmaps": {"data": {"colour": "red"}},
        f"{shop}/secrets": {"data": {"password": b64encode(SECRET.encode()).decode()}},
        await define(plane, "Cart", "shop-7"): custom | {"kind": "Cart"},
        await define(plane, "Gadget", "shop-8"): custom | {"kind": "Gadget"},
    }
    objects = {}
    for collection, content in contents.items():
        for number in range(5):
            await plane.send("POST", collection, {"metadata": {"name": f"o{number}"}} | content)
            objects[f"{collection}/o{number}"] = content
    before = await revision_of(plane.lab)

    deleted = (shop, f"{NAMESPACES}/prod-eu", f"{CRDS}/gadgets.example.com")
    await asyncio.gather(*map(plane.delete, deleted))

    def notes():
        events = agent_run.events("opened")
        found = (one for one in events if one["cause"] in ("namespace-deleted", "crd-deleted"))
        return {one["subject"][one["subject"]["kind"]]: one for one in found}

    await agent_run.until(lambda: len(notes()) >= len(deleted))
    assert {name: (note["cause"], note["severity"]) for name, note in notes().items()} == {
        "shop-7": ("namespace-deleted", "info"),
        "prod-eu": ("namespace-deleted", "critical"),
        "gadgets.example.com": ("crd-deleted", "info"),
    }
    selection = ("-n", "shop-7", f"--from-revision={before}")
    (burst,) = (await changes(*selection, *flags_of(plane.lab)))["bursts"]
    assert burst["namespaces"] == ["shop-7"]
    assert f"Revision {burst['from_revision']} has its objects" in notes()["shop-7"]["summary"]
    assert [path for path in objects if await plane.get(path)] == []

    await run_the_command_of(plane, notes()["shop-7"])
    await run_the_command_of(plane, notes()["gadgets.example.com"])

    for path, content in objects.items():
        assert (await plane.get(path)).items() >= content.items()


async def test_the_api_server_has_the_metrics_that_name_heavy_reads(plane):
    events = f"{NAMESPACES}/default/events"  # the watch cache has none
    event = {"metadata": {"name": "listed"}, "involvedObject": {"namespace": "default"}}
    await plane.send("POST", events, event)
    await plane.get(events)
    parser = StreamingParser(_NAMES)

    for line in (await plane.get("/metrics")).encode().splitlines():
        parser.take(line)

    found = {(one.signal, one.key) for one in parser.observations()}
    assert (APISERVER_LISTED_OBJECTS, "/events") in found
    assert (APISERVER_FLOW_SECONDS, "exempt") in found


async def test_the_text_begins_with_the_answer(plane):
    ran = await run("registry", "changes", "--since=10m", *flags_of(plane.lab))

    assert ran.code == 0, ran.told
    assert ran.out.splitlines()[0].endswith("of the bytes written.")


@pytest.mark.parametrize(("field", "attributed"), [(None, 8), ("replicas", 8), ("size", 1)])
async def test_repeated_scaling_never_counts_for_another_writer(plane, field, attributed):
    """Without a field it is a Deployment, whose controller writes within the same second."""
    name = f"scaled-{field}".lower()
    await namespace(plane, name)
    if field:
        scale = {"specReplicasPath": f".spec.{field}", "statusReplicasPath": ".status.replicas"}
        path = await define(plane, f"By{field}", name, subresources={"scale": scale})
        content = {"apiVersion": "example.com/v1", "kind": f"By{field}", "spec": {field: 0, "a": 1}}
    else:
        path, labels = f"/apis/apps/v1/namespaces/{name}/deployments", {"app": "web"}
        pod = {
            "metadata": {"labels": labels},
            "spec": {"containers": [{"name": "a", "image": "a"}]},
        }
        content = {"spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": pod}}
    before = await revision_of(plane.lab)
    await plane.send("POST", f"{path}?fieldManager=helm", {"metadata": {"name": "web"}} | content)

    for number in range(8):
        patch = {"spec": {"replicas": 1 + number % 2}}
        await plane.send("PATCH", f"{path}/web/scale?fieldManager=autoscaler", patch)

    found = await changes("-n", name, f"--from-revision={before}", *flags_of(plane.lab))
    writes = {row.get("writer"): row["writes"] for row in found["rows"]}
    assert (writes["autoscaler"], writes["helm"]) == (attributed, 1)


async def test_a_period_of_the_load_view_has_only_its_own_writers(plane, served):
    _, url = served
    path = f"{await namespace(plane, 'periods')}/configmaps"

    async def create(manager, number):
        for name in range(number):
            body = {"metadata": {"name": f"{manager}-{name}"}, "data": {"state": "x" * 2000}}
            await plane.send("POST", f"{path}?fieldManager={manager}", body)

    await create("earlier-job", 8)
    since = int(time.time()) + 2  # objects have whole seconds
    await asyncio.sleep(since - time.time())
    await create("later-job", 3)
    async with asyncio.timeout(HANG_S):
        while (shown := await load_view(url, namespace="periods", since=since))["writes"] < 3:
            pass  # the route answers once a second
    whole = await load_view(url, namespace="periods", last=600)

    assert [(row["writer"], row["writes"]) for row in shown["rows"]] == [("later-job", 3)]
    assert "created 3 ConfigMaps in periods within " in shown["headline"]
    assert whole["headline"].startswith("earlier-job ")
    assert "created 8 ConfigMaps in periods within " in whole["headline"]
    assert "unknown times" not in shown["headline"] + whole["headline"]
