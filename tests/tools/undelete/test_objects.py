"""Decrypting, decoding and planning, with values that kube-apiserver 1.34 stored."""

import asyncio
import json
from base64 import b64decode
from pathlib import Path

import pytest
import yaml
from tests.tools.undelete.running import SECRET

from etcdscope.agent.sources.registry.object_marks import marks_of
from etcdscope.agent.sources.registry.selection import selects
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.changes.selection import KeySelection
from etcdscope.model.records import replace
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes.comparison import differences
from etcdscope.tools.undelete.kubernetes.edits import make_new
from etcdscope.tools.undelete.kubernetes.encryption import decrypt, load_keys
from etcdscope.tools.undelete.kubernetes.old_objects import OldObjects
from etcdscope.tools.undelete.kubernetes.planner import ObjectPlanner
from etcdscope.tools.undelete.kubernetes.rejections import rejection_of
from etcdscope.tools.undelete.kubernetes.stored import parse_object
from etcdscope.tools.undelete.kubernetes.versions import ServedVersions
from etcdscope.tools.undelete.old_keys import OldKey, OldKeys, is_object
from etcdscope.tools.undelete.results import KeyState
from etcdscope.tools.undelete.target import Ledger

RECORDED = Path(__file__).parents[2] / "recorded" / "undelete"
CONFIGURATION = RECORDED / "encryption.yaml"
KEYS = load_keys(CONFIGURATION)
VALUES = {
    key.encode(): b64decode(value)
    for key, value in json.loads((RECORDED / "values.json").read_text()).items()
}
ENCRYPTED = {
    "aescbc": (b"/registry/secrets/shop/db", SECRET),
    "aesgcm": (b"/registry/configmaps/shop/settings", SECRET),
    "secretbox": (b"/registry/example.com/shops/shop/main", "größe"),
}


def load(key, values=VALUES):
    return parse_object(decrypt(key, values[key], KEYS))


def plan(values=VALUES, **selection):
    old = {k: OldKey(k, 9, len(v), False, is_object(k, v), 0, 0) for k, v in values.items()}
    planner = ObjectPlanner(KeySelection(**selection), old, lambda k: load(k, values), (), Ledger())
    planner.decide(old)
    return [group.action.what.split()[0] for group in planner.groups()], planner.ledger


def as_json(kind, name, owner="", **content):
    owners = [{"apiVersion": "v1", "kind": kind, "name": owner, "uid": owner}] if owner else []
    metadata = {"name": name, "uid": name, "ownerReferences": owners}
    return json.dumps({"apiVersion": "v1", "kind": kind, "metadata": metadata} | content).encode()


@pytest.mark.parametrize("provider", ENCRYPTED)
def test_only_the_right_key_decrypts_a_value(provider):
    key, content = ENCRYPTED[provider]
    wrong = tuple(replace(one, secret=bytes(32)) for one in KEYS)

    assert content.encode() in decrypt(key, VALUES[key], wrong + KEYS)
    with pytest.raises(KeyRejectedError, match=f"needs the {provider} key key1"):
        decrypt(key, VALUES[key], wrong)
    for length in range(8, 70):
        with pytest.raises(KeyRejectedError):
            load(key, {key: VALUES[key][:length]})


@pytest.mark.parametrize("keys", [None, KEYS])
def test_kms_is_named_as_the_obstacle(keys):
    with pytest.raises(KeyRejectedError, match="KMS plugin"):
        decrypt(b"/registry/secrets/a/b", b"k8s:enc:kms:v2:vault:...", keys)


def test_a_configuration_may_be_json_and_have_kms_beside_its_keys(tmp_path):
    document = yaml.safe_load(CONFIGURATION.read_text())
    document["resources"][0]["providers"] += [{"kms": {"name": "vault"}}, {"identity": None}]
    (path := tmp_path / "encryption.json").write_text(json.dumps(document, indent="\t"))

    assert load_keys(path) == KEYS


@pytest.mark.parametrize(
    "text",
    ["", "%s", "secret: [%s", "resources: [providers: [aescbc: {keys: [{name: a, secret: %s}]}]]"],
)
def test_a_wrong_configuration_is_refused_without_a_quotation(tmp_path, text):
    (path := tmp_path / "encryption.yaml").write_text(text.replace("%s", SECRET))

    with pytest.raises(SettingsError, match="--encryption-config") as raised:
        load_keys(path)

    assert SECRET not in str(raised.value)


def test_a_key_may_be_named_by_its_date(tmp_path):
    (path := tmp_path / "a.yaml").write_text(
        CONFIGURATION.read_text().replace("key1", "2026-12-01")
    )

    assert load_keys(path) == tuple(replace(one, name="2026-12-01") for one in KEYS)


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        ("apiVersion", "```yaml\napiVersion", "Line 1 is a Markdown fence"),
        ("      keys:", "\tkeys:", "Line 6 has a tab"),
        ("name: key1", "name:\xa0key1", "Line 7 has a non-breaking space"),
        ("      keys:", "      \xa0keys:", "Line 6 has a non-breaking space"),
        ("  - ", "\xa0\xa0- ", "Line 5 has a non-breaking space"),
    ],
)
def test_a_character_from_a_web_page_is_named(tmp_path, old, new, cause):
    (path := tmp_path / "a.yaml").write_text(CONFIGURATION.read_text().replace(old, new))

    with pytest.raises(SettingsError, match=cause):
        load_keys(path)


@pytest.mark.parametrize(
    ("old", "now", "strictly", "for_a_new_object"),
    [
        ({"spec": {"a": 1}, "status": {"b": 1}}, {"spec": {"a": 1}}, False, False),
        ({"spec": {"a": [1]}}, {"spec": {"a": [0, 1], "b": 2}}, True, False),
        ({"spec": {"a": [1, 2]}}, {"spec": {"a": [2, 1]}}, True, True),
        ({"spec": {"a": False}}, {"spec": {}}, True, True),
    ],
)
def test_only_a_new_object_may_have_more_than_the_old_one(old, now, strictly, for_a_new_object):
    def differ(**options):
        pair = (parse_object(as_json("Widget", "a", **content)) for content in (old, now))
        return bool(differences(*pair, has_status=True, **options))

    assert (differ(), differ(allow_additions=True)) == (strictly, for_a_new_object)


@pytest.mark.parametrize("key", VALUES)
def test_each_object_shows_when_it_was_written(key):
    marks = marks_of(decrypt(key, VALUES[key], KEYS))

    assert 1.7e9 < marks.not_before < 1.9e9
    assert marks_of(decrypt(key, VALUES[key], KEYS)[:30]).not_before == 0


def test_a_kind_that_is_not_served_is_rejected_with_the_remedy():
    class NothingServed:
        async def served(self, *_):
            return None

    stored = parse_object(as_json("Thing", "a", apiVersion="a.k8s.io/v1alpha1"))
    versions = ServedVersions(NothingServed(), OldObjects(OldKeys(1, bytes), None))

    with pytest.raises(KeyRejectedError, match=r"--runtime-config a\.k8s\.io/v1alpha1=true"):
        asyncio.run(versions.adapt(stored))


@pytest.mark.parametrize("key", VALUES)
def test_a_request_has_every_stored_field_except_the_old_identity(key):
    stored, expected = load(key), load(key).fields
    del expected["metadata"]["uid"]
    expected["metadata"].pop("resourceVersion", None)

    make_new(stored)

    assert parse_object(stored.request()[1]).fields == expected


def test_a_namespace_is_planned_in_order_and_without_what_controllers_create():
    resources, ledger = plan(namespaces={"shop"})

    assert resources == [
        "namespaces",
        "customresourcedefinitions.apiextensions.k8s.io",
        "configmaps",
        "services",
        "shops.example.com",
        "secrets",  # behind its owner
        "deployments",
    ]
    assert len(ledger.keys_in(KeyState.SKIPPED)) == len(VALUES) - len(resources)


def test_a_pod_of_a_controller_needs_both_its_resource_and_its_name():
    name = next(load(key).head.metadata.name for key in VALUES if b"/pods/" in key)

    assert plan(resources={"pods"})[0] == plan(names={name})[0] == []
    assert plan(resources={"pods"}, names={name})[0] == ["namespaces", "pods"]


@pytest.mark.parametrize(("spec", "is_planned"), [({}, True), ({"selector": {"a": "b"}}, False)])
def test_endpoints_return_only_if_no_selector_creates_them(spec, is_planned):
    values = {
        b"/registry/services/specs/a/db": as_json("Service", "db", spec=spec),
        b"/registry/services/endpoints/a/db": as_json("Endpoints", "db"),
    }

    assert ("endpoints" in plan(values)[0]) is is_planned


def test_objects_that_own_each_other_are_both_planned():
    values = {
        b"/registry/configmaps/x/a": as_json("ConfigMap", "a", owner="b"),
        b"/registry/configmaps/x/b": as_json("ConfigMap", "b", owner="a"),
    }

    assert plan(values)[1].keys_in(KeyState.MISSING) == list(values)


def test_a_plan_that_leaves_out_secrets_gets_a_warning():
    unreadable = VALUES | {b"/registry/secrets/shop/db": b"k8s:enc:kms:v2:vault:..."}

    (added,) = set(plan(unreadable)[1].warnings) - set(plan()[1].warnings)

    assert "Secrets are rejected" in added


def test_a_misspelled_resource_gets_a_warning():
    assert "--resource secretz matches no" in plan(resources={"secretz"})[1].warnings[0]


@pytest.mark.parametrize(
    ("word", "path", "expected"),
    [
        ("svc", "services/specs/a/b", True),
        ("services", "services/endpoints/a/b", False),
        ("services.serving.knative.dev", "services/specs/a/b", False),
        ("Ingress", "ingress/a/b", True),
        ("networkpolicy.networking.k8s.io", "networkpolicies/a/b", True),
        ("deployments.apps", "deployments/a/b", True),
        ("deployments.v1.apps", "deployments/a/b", True),
        ("nodes", "minions/b", True),
        ("widgets", "example.com/widgets/a/b", True),
        ("widgets.example.org", "example.com/widgets/a/b", False),
        ("crd", "apiextensions.k8s.io/customresourcedefinitions/b", True),
    ],
)
def test_resources_are_named_as_in_kubectl(word, path, expected):
    assert selects(KeySelection(resources={word}), f"/registry/{path}".encode()) is expected


@pytest.mark.parametrize(
    ("status", "says"),
    [
        ({"message": f'admission webhook "a.io" denied the request: {SECRET}'}, "webhook a.io"),
        ({"details": {"causes": [{"field": f"data[{SECRET}]", "message": SECRET}]}}, "accept data"),
        ({"message": SECRET, "reason": SECRET, "details": {"causes": [{"field": SECRET}]}}, "422"),
        (SECRET, "422"),
    ],
)
def test_a_rejection_repeats_no_value(status, says):
    sentence = rejection_of(422, json.dumps(status).encode()).sentence

    assert says in sentence
    assert SECRET not in sentence
