"""Gives a new object what a POST cannot: field managers, and a default account's settings."""

import json
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from google.protobuf.message import DecodeError

from etcdscope.model.incident import Step
from etcdscope.tools.undelete.kubernetes.api import ObjectApi
from etcdscope.tools.undelete.kubernetes.policy import is_plain_default_account
from etcdscope.tools.undelete.kubernetes.protobuf import Field, Fields, Schema, decode
from etcdscope.tools.undelete.kubernetes.stored import StoredObject
from etcdscope.tools.undelete.next_steps import command_line

_MANAGER: Final[Schema] = {
    1: Field("manager"),
    2: Field("operation"),
    3: Field("apiVersion"),
    4: Field("time", {1: Field("seconds", int)}),
    6: Field("fieldsType"),
    7: Field("fieldsV1", {1: Field("raw", bytes)}),
    8: Field("subresource"),
}


async def restore_field_managers(api: ObjectApi, old: StoredObject, new: StoredObject) -> bool:
    """Return False if the next server-side apply, such as Helm 4's, will conflict with ours."""
    entries = old.section("metadata").get("managedFields") or ()
    if old.is_protobuf and not any(b"Apply" in entry for entry in entries):
        return True
    try:
        managers = list(map(_as_json, entries)) if old.is_protobuf else entries
        managers = [one for one in managers if not one.get("subresource")]
    except (DecodeError, LookupError, ValueError, AttributeError, OverflowError):
        return False
    if all(one.get("operation") != "Apply" for one in managers):
        return True
    patch = [
        {"op": "test", "path": "/metadata/uid", "value": new.head.metadata.uid},
        {"op": "add", "path": "/metadata/managedFields", "value": managers},
    ]
    return await api.patch(old, "json", patch)


def _as_json(entry: bytes) -> Fields:
    fields = {name: value for name, value in decode(entry, _MANAGER).items() if name and value}
    if time := fields.get("time"):
        at = datetime.fromtimestamp(time.get("seconds", 0), UTC)
        fields["time"] = f"{at:%Y-%m-%dT%H:%M:%SZ}"
    return fields | {"fieldsV1": json.loads(fields["fieldsV1"]["raw"])}


def is_empty_successor(old: StoredObject, now: StoredObject) -> bool:
    """Return whether Kubernetes has replaced a default service account that had settings."""
    return now.head.metadata.uid != old.head.metadata.uid and (
        is_plain_default_account(now) and not is_plain_default_account(old)
    )


async def add_account_settings(api: ObjectApi, old: StoredObject) -> bool:
    """Return whether the account was still empty, and has the old settings now."""
    now = await api.current(old)
    if now is None or not is_empty_successor(old, now):
        return False
    metadata = {name: old.section("metadata", name) for name in ("labels", "annotations")}
    unchanged = {"resourceVersion": now.head.metadata.resource_version}
    return await api.patch(
        old, "merge", _account_settings(old) | {"metadata": metadata | unchanged}
    )


def account_steps(account: StoredObject, kubectl_flags: Sequence[str]) -> list[Step]:
    """Return the command that gives an empty account its settings. Annotations may be secret."""
    if not (settings := _account_settings(account)):
        return []
    namespace = account.head.metadata.namespace
    kubectl = ("kubectl", *kubectl_flags, f"--namespace={namespace}")
    patch = ("patch", "serviceaccount", "default", "--type=merge", "-p", json.dumps(settings))
    say = (
        f"Give the service account default of {namespace} its settings, which takes the permission"
        " to patch it. Pods that were created before do not get them."
    )
    return [Step(say, command_line((*kubectl, *patch)))]


def _account_settings(account: StoredObject) -> Fields:
    settings: Fields = {}
    if secrets := account.fields.get("imagePullSecrets"):
        settings["imagePullSecrets"] = [{"name": one.get("name", "")} for one in secrets]
    if (mount := account.fields.get("automountServiceAccountToken")) is not None:
        settings["automountServiceAccountToken"] = bool(mount)
    return settings
