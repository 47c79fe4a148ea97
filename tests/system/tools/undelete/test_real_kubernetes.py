"""undelete under a real kube-apiserver and kube-controller-manager."""

import asyncio
import json
import os
import subprocess
from base64 import b64decode
from functools import partial
from hashlib import sha256

import pytest
import pytest_asyncio
from pyrage import x25519
from tests.deadline import HANG_S
from tests.system.e2e.commands import run, running
from tests.system.tools.undelete.control_plane import VERSION, control_plane
from tests.system.tools.undelete.specimens import SPECIMENS, content, create_specimens, stored_kinds
from tests.tools.undelete.running import (
    PATIENT,
    SECRET,
    compact,
    delete_prefix,
    kv,
    outside,
    reasons,
    revision_of,
    save,
    step,
    undelete,
)

from etcdscope.agent.sources.registry.selection import means_resource
from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

pytestmark = [
    pytest.mark.etcd,
    pytest.mark.slow,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.xdist_group("undelete-kubernetes"),
]
# Further kinds of objects, and further states of the cluster.
VARIANT = pytest.mark.sampled(4)
NAMESPACES = "/api/v1/namespaces"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
LABELS = {"app": "web"}
POD = {"containers": [{"name": "web", "image": "web:1"}]}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def plane(tmp_path_factory):
    async with control_plane(tmp_path_factory.mktemp("kubernetes")) as plane:
        yield plane


def api_flags(plane, user="operator"):
    """Without a user, return those of the administrator."""
    kubeconfig = plane.kubeconfig_of(user) if user else plane.kubeconfig
    return f"--kubeconfig={kubeconfig}", f"--encryption-config={plane.encryption_config}"


async def from_now(plane, *selection, user="operator"):
    revision = f"--from-revision={await revision_of(plane.lab)}"
    return (*selection, revision, "--yes", *flags_of(plane.lab), *api_flags(plane, user))


def recently(plane, *selection):
    return (*selection, "--since=10m", "--yes", *flags_of(plane.lab), *api_flags(plane))


async def program(name, version, folder, *words):
    argv = (await asyncio.to_thread(find, name, version)).argv
    environment = os.environ | {"HOME": str(folder)}
    options = {"env": environment, "capture_output": True, "text": True, "timeout": 2 * HANG_S}
    ran = await asyncio.to_thread(subprocess.run, [*argv, *map(str, words)], **options)
    assert ran.returncode == 0, ran.stderr
    return ran.stdout


async def create(plane, collection, name, metadata=None, **content):
    await plane.send("POST", collection, {"metadata": {"name": name, **(metadata or {})}} | content)
    return f"{collection}/{name}"


async def owned_by(plane, path, **more):
    owner = await plane.get(path)
    fields = owner | owner["metadata"]
    reference = {name: fields[name] for name in ("apiVersion", "kind", "name", "uid")}
    return {"ownerReferences": [reference | more]}


async def application(plane, namespace):
    """Create a namespace with typical objects and a CRD, and return their paths by role."""
    core, group = await create(plane, NAMESPACES, namespace), "/apis/example.com/v1"
    kind, plural = namespace.title(), f"{namespace}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    definition = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": kind, "plural": plural},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    crd = await create(plane, CRDS, f"{plural}.example.com", spec=definition)
    await plane.until(customs := f"{group}/namespaces/{namespace}/{plural}")
    content = {"apiVersion": "example.com/v1", "kind": kind, "spec": {"n": 2**60, "text": "größe"}}
    custom = await create(plane, customs, "main", **content)
    template = {"metadata": {"labels": LABELS}, "spec": POD}
    deployment = {"replicas": 2, "selector": {"matchLabels": LABELS}, "template": template}
    service = {"type": "NodePort", "selector": LABELS, "ports": [{"port": 80}]}
    deployments = f"/apis/apps/v1/namespaces/{namespace}/deployments"
    owner = await owned_by(plane, custom, controller=True)
    paths = {
        "namespace": core,
        "crd": crd,
        "custom": custom,
        "deployment": await create(plane, deployments, "web", spec=deployment),
        "service": await create(plane, f"{core}/services", "web", spec=service),
        "configmap": await create(plane, f"{core}/configmaps", "settings", data={"a": SECRET}),
        "secret": await create(plane, f"{core}/secrets", "db", owner, stringData={"a": SECRET}),
    }
    await plane.until(f"{core}/pods", lambda pods: len(pods["items"]) == 2)
    return paths


async def contents(plane, paths):
    objects = {role: await plane.until(path) for role, path in paths.items()}
    return {role: (one.get("spec"), one.get("data")) for role, one in objects.items()}


async def test_a_deleted_namespace_returns_from_history_and_a_watch_sees_it(plane):
    paths = await application(plane, "shop")
    before, flags = await contents(plane, paths), await from_now(plane, "-n", "shop")
    await plane.delete(paths["namespace"])
    await plane.delete(paths["crd"])

    async with plane.http.get(f"{paths['namespace']}/secrets?watch=1") as watch:
        result = await undelete(*flags)
        async with asyncio.timeout(HANG_S):
            event = json.loads(await watch.content.readline())

    assert await contents(plane, paths) == before
    assert result["counts"]["created"] == len(paths), reasons(result, "created")
    assert (event["type"], event["object"]["data"]) == ("ADDED", before["secret"][1])
    owners = (await owned_by(plane, paths["custom"], controller=True))["ownerReferences"]
    assert event["object"]["metadata"]["ownerReferences"] == owners
    await plane.until(f"{paths['namespace']}/pods", lambda pods: len(pods["items"]) == 2)
    assert (await undelete(*flags))["status"] == "nothing-to-do"


async def test_a_namespace_returns_from_an_encrypted_backup_with_only_a_kubeconfig(plane, tmp_path):
    paths = await application(plane, "bank")
    before, identity = await contents(plane, paths), x25519.Identity.generate()
    (tmp_path / "key.txt").write_text(str(identity))
    packing = ("--compress", f"--encrypt-to={identity.to_public()}")
    backup = await save(plane.lab, tmp_path / "backups", *packing)
    await plane.delete(paths["namespace"])
    await compact(plane.lab)
    source = (f"--from-snapshot={backup}", f"--identity={tmp_path / 'key.txt'}")
    kubeconfig, encryption = api_flags(plane)

    without_keys = await undelete("-n", "bank", *source, kubeconfig, "--dry-run")
    await undelete("-n", "bank", *source, kubeconfig, encryption, "--yes")

    assert await contents(plane, paths) == before
    encrypted = ("secrets/bank/db", "configmaps/bank/settings", "example.com/banks/bank/main")
    assert set(reasons(without_keys, "rejected")) == {f"/registry/{key}" for key in encrypted}


@VARIANT
async def test_the_run_waits_for_a_terminating_namespace_with_the_values_in_hand(plane):
    core = await create(plane, NAMESPACES, "stuck")
    held = await create(plane, f"{core}/secrets", "a", {"finalizers": ["example.com/hold"]})
    await plane.send("DELETE", core)
    flags = await from_now(plane, "-n", "stuck", "--resource=secrets")

    impatient = await undelete(*flags, "--timeout=1s", code=2)
    async with running("undelete", *flags, **PATIENT) as patient:
        await patient.until(lambda: "Terminating" in str(patient))
        await plane.send("PATCH", held, {"metadata": {"finalizers": None}})
        await compact(plane.lab)
        await patient.until(lambda: patient.lines)

    assert "/registry/secrets/stuck/a" in reasons(impatient, "being-deleted")
    assert patient.lines[0]["status"] == "done", patient
    assert "already being deleted" in patient.lines[0]["warnings"][0]
    assert (await plane.get(core))["status"]["phase"] == "Active"
    assert "deletionTimestamp" not in (await plane.get(held))["metadata"]


async def test_the_garbage_collector_keeps_an_object_whose_owner_is_gone(plane):
    maps = f"{await create(plane, NAMESPACES, 'owners')}/configmaps"
    reference = await owned_by(plane, owner := await create(plane, maps, "owner"))
    child = await create(plane, maps, "child", reference)
    flags = await from_now(plane, "-n", "owners", "--name=child")
    await plane.delete(owner)
    await plane.until(child, lambda found: found is None)

    result = await undelete(*flags)

    await plane.until(await create(plane, maps, "control", reference), lambda found: found is None)
    assert "ownerReferences" not in (await plane.get(child))["metadata"]
    assert "owner" in reasons(result, "created")["/registry/configmaps/owners/child"]


@VARIANT
async def test_a_service_gets_other_addresses_only_on_request(plane):
    services = f"{await create(plane, NAMESPACES, 'addresses')}/services"
    path = await create(plane, services, "old", spec={"type": "NodePort", "ports": [{"port": 80}]})
    spec, flags = (await plane.get(path))["spec"], await from_now(plane, "-n", "addresses")
    await plane.delete(path)
    await create(plane, services, "new", spec=spec)

    refused = await undelete(*flags, code=2)
    moved = await undelete(*flags, "--reassign-addresses")

    key = "/registry/services/specs/addresses/old"
    assert "--reassign-addresses" in reasons(refused, "rejected")[key]
    assert "new cluster IP" in reasons(moved, "created")[key]
    assert "new node port" in reasons(moved, "created")[key]
    assert (await plane.get(path))["spec"]["ports"][0]["port"] == 80


async def test_a_value_that_the_api_server_quotes_is_not_printed(plane):
    maps = f"{await create(plane, NAMESPACES, 'quoted')}/configmaps"
    path = await create(plane, maps, "a", data={"quoted": SECRET})
    flags = await from_now(plane, "-n", "quoted")
    await plane.delete(path)
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"]}
    check = {"expression": "!has(object.data) || !has(object.data.quoted)"}
    policy = {
        "matchConstraints": {"resourceRules": [rule | {"resources": ["configmaps"]}]},
        "validations": [check | {"messageExpression": "'bad: ' + object.data.quoted"}],
    }
    admission = "/apis/admissionregistration.k8s.io/v1/validatingadmission"
    await create(plane, f"{admission}policies", "quoting", spec=policy)
    binding = {"policyName": "quoting", "validationActions": ["Deny"]}
    await create(plane, f"{admission}policybindings", "quoting", spec=binding)
    probe = {"metadata": {"name": "probe"}, "data": {"quoted": SECRET}}
    async with asyncio.timeout(HANG_S):
        while True:
            async with plane.http.post(f"{maps}?dryRun=All", json=probe) as answer:
                if f"bad: {SECRET}" in await answer.text():
                    break
            await asyncio.sleep(0.2)

    planned = await undelete(*flags, "--dry-run")
    result = await undelete(*flags, code=2)

    assert "policy quoting denies" in reasons(planned, "missing")["/registry/configmaps/quoted/a"]
    assert "policy quoting denies" in reasons(result, "rejected")["/registry/configmaps/quoted/a"]


@VARIANT
async def test_objects_with_side_effects_return_only_by_name_and_volumes_bind_again(plane):
    core = await create(plane, NAMESPACES, "effects")
    await plane.until(f"{core}/serviceaccounts/default")
    modes, size = {"accessModes": ["ReadWriteOnce"]}, {"storage": "1Gi"}
    volume = modes | {"capacity": size, "csi": {"driver": "example.com", "volumeHandle": "1"}}
    claim = modes | {"resources": {"requests": size}}
    job = {"template": {"spec": POD | {"restartPolicy": "Never"}}}
    paths = [
        await create(plane, "/api/v1/persistentvolumes", "once", spec=volume),
        await create(plane, f"{core}/persistentvolumeclaims", "once", spec=claim),
        await create(plane, "/apis/batch/v1/namespaces/effects/jobs", "once", spec=job),
        await create(plane, f"{core}/pods", "once", spec=POD),
    ]
    await plane.until(paths[1], lambda found: found["status"]["phase"] == "Bound")
    flags = await from_now(plane, "--name=once")
    for path in reversed(paths):
        await plane.delete(path)

    unnamed = await undelete(*flags)
    named = await undelete(*flags, "--resource=pv,pvc,jobs.batch,Pod")

    assert (unnamed["counts"]["skipped"], named["counts"]["created"]) == (4, 4)
    for path in paths[:2]:
        await plane.until(path, lambda found: found["status"]["phase"] == "Bound")


@VARIANT
async def test_crds_and_api_services_are_converted_from_their_storage_version(plane):
    def version(name, field):
        schema = {"type": "object", "properties": {field: {"type": "string"}}}
        return {
            "name": name,
            "served": True,
            "storage": name == "v1",
            "schema": {"openAPIV3Schema": schema},
            "subresources": {"status": {}},
            "selectableFields": [{"jsonPath": f".{field}"}],
            "additionalPrinterColumns": [{"name": "A", "type": "string", "jsonPath": f".{field}"}],
        }

    client = {"service": {"namespace": "default", "name": "absent"}}
    webhook = {"clientConfig": client, "conversionReviewVersions": ["v1"]}
    paths = {}
    for kind, field in (("Equal", "a"), ("Different", "b")):
        spec = {
            "group": "example.org",
            "scope": "Cluster",
            "names": {"kind": kind, "plural": f"{kind.lower()}s"},
            "versions": [version("v1", "a"), version("v2", field)],
            "conversion": {"strategy": "Webhook", "webhook": webhook},
        }
        paths[kind] = await create(plane, CRDS, f"{kind.lower()}s.example.org", spec=spec)
    spec = {"group": "a.test", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
    services = "/apis/apiregistration.k8s.io/v1/apiservices"
    paths["service"] = await create(plane, services, "v1.a.test", spec=spec)
    before, flags = await contents(plane, paths), await from_now(plane, "--resource=crd,apiservice")
    for path in paths.values():
        await plane.delete(path)

    await undelete(*flags)

    assert await contents(plane, paths) == before
    await plane.delete(paths["service"])  # nothing serves it, which would block namespace deletion


async def test_every_kind_comes_back_equal_or_the_plan_says_why_not(plane, tmp_path):
    kinds = await stored_kinds(plane)
    assert {one["kind"] for one in SPECIMENS} == {*kinds, "Specimen"}
    paths = await create_specimens(plane, kinds)
    core = f"{NAMESPACES}/specimen"
    debugger = {"spec": {"ephemeralContainers": [{"name": "debug", "image": "sh"}]}}
    await plane.send("PATCH", f"{core}/pods/specimen/ephemeralcontainers", debugger)
    await plane.until(claim := f"{core}/persistentvolumeclaims/specimen", is_bound)
    await plane.until(next(p for p in paths if "aggregated" in p), lambda role: role["rules"])
    before = {path: content(await plane.get(path)) for path in paths}
    names = ",".join({path.rpartition("/")[2] for path in paths})
    resources = ",".join(["specimens", *(one["name"] for one in kinds.values())])
    flags = await from_now(plane, f"--name={names}", f"--resource={resources}", user="creator")
    present = await undelete(*flags)
    cluster_scoped = [path for path in reversed(paths) if "/namespaces/specimen/" not in path]
    # In this order, the APIService that nothing serves does not block the namespace, and the
    # controller does not apply the aggregated role again.
    for path in cluster_scoped:
        await plane.send("DELETE", path)
    for path in cluster_scoped:
        await plane.until(path, lambda found: found is None)

    planned = await undelete(*flags, "--dry-run")
    exported = await undelete(*flags, f"--export={tmp_path}")
    result = await undelete(*flags)

    after = {path: await plane.get(path) for path in paths}
    again = await undelete(*flags)
    await plane.delete(cluster_scoped[0])
    assert (present["status"], again["status"]) == ("nothing-to-do", "nothing-to-do")
    lost = {path for path in paths if after[path] is None}
    addresses = "/apis/networking.k8s.io/v1/ipaddresses"
    assert lost == {f"{core}/events/specimen", f"{core}/secrets/token", f"{addresses}/192.0.2.7"}
    assert reasons(planned, "missing").keys() == reasons(result, "created").keys()
    assert len(reasons(result, "created")) >= len(paths) - len(lost)
    assert {"/registry/secrets/specimen/token", "/registry/ipaddresses/192.0.2.7"} <= set(
        reasons(planned, "skipped")
    )
    assert "ephemeral" in reasons(planned, "missing")["/registry/pods/specimen/specimen"]
    pairs = {path: (before[path], content(after[path])) for path in set(paths) - lost}
    changed = {path: pair for path, pair in pairs.items() if pair[0] != pair[1]}
    assert not changed, changed
    assert sum("file" in one for one in exported["keys"]) == result["counts"]["created"]
    await plane.until(claim, is_bound)
    makers = {"ReplicaSet", "StatefulSet", "Job"}
    await plane.until(f"{core}/pods", lambda pods: makers <= owner_kinds(pods["items"]))


def is_bound(found):
    return found and found["status"]["phase"] == "Bound"


def owner_kinds(objects):
    return {
        owner["kind"] for one in objects for owner in one["metadata"].get("ownerReferences", ())
    }


async def test_every_name_that_kubectl_has_for_a_resource_selects_it(plane):
    for kind, resource in (await stored_kinds(plane)).items():
        group = resource["root"].split("/")[2]
        is_like_custom = kind in ("CustomResourceDefinition", "APIService")
        stored = f"{resource['name']}.{group}" if is_like_custom else resource["name"]
        for word in (kind, resource["singularName"], *resource.get("shortNames", ())):
            assert means_resource(word, stored), word


async def test_an_object_and_its_dependent_return_with_their_last_values(plane):
    core = await create(plane, NAMESPACES, "latest")
    owner = await create(plane, f"{core}/configmaps", "settings", data={"a": "outdated"})
    metadata = await owned_by(plane, owner)
    secret = await create(plane, f"{core}/secrets", "db", metadata, stringData={"a": "outdated"})
    flags = await from_now(plane, "-n", "latest", "--name=settings")
    await plane.send("PATCH", owner, {"data": {"a": SECRET}})
    await plane.send("PATCH", secret, {"stringData": {"a": SECRET}})
    await plane.delete(secret)
    await plane.delete(owner)

    await undelete(*flags)

    assert (await plane.get(owner))["data"] == {"a": SECRET}
    assert b64decode((await plane.get(secret))["data"]["a"]).decode() == SECRET


@VARIANT
async def test_since_finds_the_moment_after_a_rotation_and_names_what_was_created_anew(plane):
    core = await create(plane, NAMESPACES, "rotated")
    account = f"{core}/serviceaccounts/default"
    await plane.until(account)
    await plane.send("PATCH", account, {"imagePullSecrets": [{"name": "registry"}]})
    secret = await create(plane, f"{core}/secrets", "db", stringData={"a": "outdated"})
    await create(plane, f"{core}/secrets", "gitops", stringData={"a": SECRET})
    await plane.delete(await create(plane, f"{core}/configmaps", "junk"))
    await plane.delete(await create(plane, f"{core}/pods", "routine", spec=POD))
    await plane.send("PATCH", secret, {"stringData": {"a": SECRET}})
    await plane.delete(core)
    await create(plane, NAMESPACES, "rotated")
    await create(plane, f"{core}/secrets", "gitops", stringData={"a": "generated"})
    await plane.until(account)

    result = await undelete(*recently(plane, "-n", "rotated"), code=2)

    assert b64decode((await plane.get(secret))["data"]["a"]).decode() == SECRET
    assert await plane.get(f"{core}/configmaps/junk") is None
    assert (await plane.get(account))["imagePullSecrets"] == [{"name": "registry"}]
    assert list(reasons(result, "exists")) == ["/registry/secrets/rotated/gitops"]
    assert "/registry/namespaces/rotated" in reasons(result, "identical")
    junk, accident = result["deletions"]
    assert (junk["keys"], accident["from_revision"]) == (1, result["revision"])
    assert junk["time"] <= accident["time"]


@VARIANT
async def test_without_the_permission_to_patch_the_command_is_printed(plane, tmp_path):
    core = await create(plane, NAMESPACES, "unpatched")
    await plane.until(account := f"{core}/serviceaccounts/default")
    await plane.send("PATCH", account, {"imagePullSecrets": [{"name": "registry"}]})
    flags = await from_now(plane, "-n", "unpatched", user="creator")
    await plane.send("DELETE", account)
    await plane.until(account, lambda found: found and "imagePullSecrets" not in found)

    result = await undelete(*flags, code=2)
    admin = f"--kubeconfig={plane.kubeconfig}"
    await program("kubectl", VERSION, tmp_path, *step(result, "kubectl"), admin)

    assert (await undelete(*flags))["status"] == "nothing-to-do"


@VARIANT
async def test_overwritten_objects_are_exported_as_files_that_kubectl_applies(plane, tmp_path):
    paths = await application(plane, "typo")
    before, flags = await contents(plane, paths), await from_now(plane, "-n", "typo")
    changes = {
        "configmap": {"data": {"a": "wrong"}},
        "secret": {"stringData": {"a": "wrong"}},
        "custom": {"spec": {"n": 1}},
        "deployment": {"spec": {"replicas": 1}},
        "service": {"spec": {"selector": {"app": "wrong"}}},
    }
    for role, change in changes.items():
        await plane.send("PATCH", paths[role], change)

    refused = await undelete(*flags, code=2)
    await undelete(*step(refused, "--export")[1:-1], tmp_path / "old")
    admin = f"--kubeconfig={plane.kubeconfig}"
    await program("kubectl", VERSION, tmp_path, admin, "replace", "-f", tmp_path / "old")

    assert refused["counts"]["exists"] == len(changes)
    assert await contents(plane, paths) == before


@VARIANT
async def test_what_the_garbage_collector_took_returns_with_its_owner(plane, tmp_path):
    paths = await application(plane, "gadget")
    before = await contents(plane, paths)
    snapshot = f"--from-snapshot={await save(plane.lab, tmp_path)}"
    await plane.delete(paths["custom"])
    # The garbage collector finds a new kind within 30 s, and only while its CRD exists.
    await plane.until(paths["secret"], lambda found: found is None)
    await plane.delete(paths["crd"])

    result = await undelete("--resource=gadgets.example.com", snapshot, *api_flags(plane), "--yes")

    assert await contents(plane, paths) == before
    assert result["counts"]["created"] == 3


@VARIANT
async def test_claims_return_before_their_stateful_set_and_bind_to_retained_volumes(
    plane, tmp_path
):
    core = await create(plane, NAMESPACES, "stateful")
    modes = {"accessModes": ["ReadWriteOnce"], "storageClassName": "kept"}
    for name in ("kept-0", "kept-1"):
        source = {"csi": {"driver": "example.com", "volumeHandle": name}}
        spec = modes | source | {"capacity": {"storage": "1Gi"}}
        await create(plane, "/api/v1/persistentvolumes", name, spec=spec)
    claim = modes | {"resources": {"requests": {"storage": "1Gi"}}}
    spec = {
        "replicas": 2,
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": LABELS},
        "template": {"metadata": {"labels": LABELS}, "spec": POD},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
    }
    await create(plane, "/apis/apps/v1/namespaces/stateful/statefulsets", "db", spec=spec)
    claims = {n: f"{core}/persistentvolumeclaims/data-db-{n}" for n in range(2)}

    async def bound_and_owned():
        for path in claims.values():
            await plane.until(path, lambda found: is_bound(found) and owner_kinds([found]))
        return await contents(plane, claims)

    before, flags = await bound_and_owned(), await from_now(plane, "-n", "stateful")
    await plane.delete(core)

    result = await undelete(*flags, code=2)
    unrepaired = await undelete(*flags, code=2)
    for volume in ("kept-0", "kept-1"):
        await program("kubectl", VERSION, tmp_path, *step(result, volume))

    order = [one["say"].split()[1] for one in result["plan"]]
    assert order == ["namespaces", "persistentvolumeclaims", "statefulsets"]
    assert len(unrepaired["next_steps"]) == 2
    assert await bound_and_owned() == before
    assert (await undelete(*flags))["status"] == "nothing-to-do"


@VARIANT
async def test_a_helm_release_can_be_upgraded_again(plane, tmp_path):
    (templates := tmp_path / "blog" / "templates").mkdir(parents=True)
    (templates.parent / "Chart.yaml").write_text("{apiVersion: v2, name: blog, version: 1.0.0}")
    for kind, version, rest in (
        ("ConfigMap", "v1", "data: {a: '{{ .Values.a }}'}"),
        ("Service", "v1", "spec: {selector: {a: b}, ports: [{port: 80}]}"),
        ("ClusterRole", "rbac.authorization.k8s.io/v1", "rules: []"),
    ):
        text = f"apiVersion: {version}\nkind: {kind}\nmetadata: {{name: blog}}\n{rest}"
        (templates / f"{kind}.yaml").write_text(text)
    core = await create(plane, NAMESPACES, "blog")
    helm = partial(program, "helm", "4", tmp_path, f"--kubeconfig={plane.kubeconfig}", "-n=blog")
    await helm("install", "blog", templates.parent, "--set=a=first")
    await helm("uninstall", "blog")

    result = await undelete(*recently(plane, "-n", "blog"))
    await undelete(*step(result, "clusterroles")[1:], "--yes")
    status = json.loads(await helm("status", "blog", "-o=json"))["info"]["status"]
    await helm("upgrade", "--install", "blog", templates.parent, "--set=a=second")

    assert (status, outside(result)) == ("deployed", ["/registry/clusterroles/blog"])
    assert (await plane.get(f"{core}/configmaps/blog"))["data"] == {"a": "second"}


async def test_another_uid_of_kube_system_overrules_equal_member_ids(plane, tmp_path):
    core = await create(plane, NAMESPACES, "staging")
    secret = await create(plane, f"{core}/secrets", "db", stringData={"a": SECRET})
    path = tmp_path / await save(plane.lab, tmp_path)
    uid = (await plane.get(f"{NAMESPACES}/kube-system"))["metadata"]["uid"].encode()
    twin = path.read_bytes()[:-32].replace(uid, uid[::-1])
    path.write_bytes(twin + sha256(twin).digest())
    await plane.delete(secret)
    flags = (f"--from-snapshot={path}", "--yes", *flags_of(plane.lab), *api_flags(plane))

    result = await undelete("-n", "staging", *flags, code=2)

    assert "another cluster" in result["summary"]
    assert await plane.get(secret) is None


async def test_the_api_server_of_another_cluster_gets_nothing(plane):
    async with Lab.start(LabSpec(members=1, network="loopback")) as other:
        value = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "foreign"}}
        await kv(
            other, "Put", key=b"/registry/namespaces/foreign", value=json.dumps(value).encode()
        )
        revision = f"--from-revision={await delete_prefix(other, b'/registry/')}"
        flags = (*flags_of(other), *api_flags(plane))

        result = await undelete("-n", "foreign", revision, *flags, "--yes", code=2)

    assert "does not use this etcd" in result["summary"]
    assert await plane.get(f"{NAMESPACES}/foreign") is None


@VARIANT
async def test_objects_return_after_all_of_the_registry_was_deleted(tmp_path):
    async with control_plane(tmp_path) as plane:
        paths = await application(plane, "shop")
        before, flags = (
            await contents(plane, paths),
            await from_now(plane, "--prefix=/registry/", user=None),
        )
        await delete_prefix(plane.lab, b"/registry/")

        first = (await run("undelete", *flags, "--json", **PATIENT)).json
        await plane.restart_apiserver()
        await undelete(*flags)

        # Only the node port has to wait, until the API server has rebuilt its record of them.
        for key, reason in reasons(first, "rejected").items():
            assert (key, "Restart it" in reason) == ("/registry/services/specs/shop/web", True)
        assert "/registry/deployments/shop/web" in reasons(first, "created")
        assert await contents(plane, paths) == before
        assert await plane.get("/apis/rbac.authorization.k8s.io/v1/clusterroles/cluster-admin")


@VARIANT
@pytest.mark.parametrize("selection", [(), ("--resource=deployments", "--name=web")])
async def test_a_paused_deployment_gets_the_pods_that_it_had(plane, selection):
    name = f"paused-{len(selection)}"
    core, apps = await create(plane, NAMESPACES, name), f"/apis/apps/v1/namespaces/{name}"

    def with_image(image):
        pod = {"containers": [{"name": "web", "image": image}]}
        return {"template": {"metadata": {"labels": LABELS}, "spec": pod}}

    def images(pods):
        return [one["spec"]["containers"][0]["image"] for one in pods["items"]]

    spec = {"replicas": 2, "selector": {"matchLabels": LABELS}, "strategy": {"type": "Recreate"}}
    web = await create(plane, f"{apps}/deployments", "web", spec=spec | with_image("old"))
    await plane.until(f"{core}/pods", lambda pods: images(pods) == ["old"] * 2)
    await plane.send("PATCH", web, {"spec": with_image("running")})
    await plane.until(f"{core}/pods", lambda pods: images(pods) == ["running"] * 2)
    await plane.send("PATCH", web, {"spec": {"paused": True} | with_image("not-rolled-out")})
    flags = await from_now(plane, "-n", name, *selection)
    await plane.delete(web)
    await plane.until(f"{apps}/replicasets", lambda found: not found["items"])
    await plane.until(f"{core}/pods", lambda pods: not pods["items"])

    result = await undelete(*flags)

    assert result["counts"]["created"] == 3, reasons(result, "created")
    restored = await plane.until(web, lambda one: one["status"].get("replicas") == 2)
    assert restored["spec"]["paused"]
    assert images(await plane.get(f"{core}/pods")) == ["running"] * 2
