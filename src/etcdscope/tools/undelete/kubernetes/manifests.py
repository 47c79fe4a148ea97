"""Turns a stored object into JSON that kubectl can compare and apply.

The schemas of protobuf objects are not known here. The API server converts them in a dry run.
"""

import json
from base64 import b64encode
from contextlib import suppress
from copy import deepcopy
from typing import Final
from urllib.parse import quote

from google.protobuf.message import DecodeError

from etcdscope.agent.sources.registry.selection import ObjectName
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes import edits
from etcdscope.tools.undelete.kubernetes.api import ObjectApi
from etcdscope.tools.undelete.kubernetes.protobuf import Field, Fields, Schema, decode
from etcdscope.tools.undelete.kubernetes.rejections import Rejection
from etcdscope.tools.undelete.kubernetes.stored import StoredObject
from etcdscope.tools.undelete.target import ExportedFile

_BYTES_ENTRY: Final[Schema] = {1: Field("key"), 2: Field("value", bytes)}
_LOCAL_SCHEMAS: Final[dict[str, Schema]] = {
    "v1/Secret": {
        2: Field("data", _BYTES_ENTRY, True),
        3: Field("type"),
        5: Field("immutable", int),
    },
    "v1/ConfigMap": {
        2: Field("data", dict),
        3: Field("binaryData", _BYTES_ENTRY, True),
        4: Field("immutable", int),
    },
}
_KEPT_METADATA: Final = ("name", "namespace", "labels", "annotations")
# An object that exists, or whose namespace does not, is converted under another name.
_SPARE_NAME, _SPARE_NAMESPACE = "etcdscope-export", "default"


async def manifest(api: ObjectApi, name: ObjectName, stored: StoredObject) -> ExportedFile:
    """The file has no owner references, since their UIDs may be dead."""
    stem = "_".join(quote(part, safe="") for part in name if part)
    edits.make_new(stored)
    try:
        fields = await _as_json(api, stored)
    except KeyRejectedError as error:
        remark = (
            f"Its file is protobuf, which auger can decode, since it was not converted. {error}"
        )
        return ExportedFile(f"{stem}.pb", stored.request()[1], remark)
    metadata = stored.section("metadata")
    head = {
        "apiVersion": stored.head.api_version,
        "kind": stored.head.kind,
        "metadata": {key: metadata[key] for key in _KEPT_METADATA if metadata.get(key)},
    }
    content = {key: value for key, value in fields.items() if key not in head}
    return ExportedFile(f"{stem}.json", f"{json.dumps(head | content, indent=2)}\n".encode())


async def _as_json(api: ObjectApi, stored: StoredObject) -> Fields:
    if not stored.is_protobuf:
        return stored.fields
    if schema := _LOCAL_SCHEMAS.get(stored.head.type):
        with suppress(DecodeError):
            content = decode(stored.content(), schema)
            return {name: _json_value(value) for name, value in content.items() if name}
    fields = await _converted(api, deepcopy(stored))
    fields.pop("status", None)
    if stored.head.type == "v1/Service":
        _copy_addresses(stored.section("spec"), fields["spec"])
    elif stored.head.type == "batch/v1/Job":
        edits.make_new(StoredObject(stored.head, fields, is_protobuf=False))
    return fields


def _json_value(value: object) -> object:
    if isinstance(value, list):
        return {one.get("key", ""): b64encode(one.get("value", b"")).decode() for one in value}
    return bool(value) if isinstance(value, int) else value


async def _converted(api: ObjectApi, copy: StoredObject) -> Fields:
    head, metadata = copy.head, copy.section("metadata")
    namespace = head.metadata.namespace
    if namespace and ((now := await api.namespace(namespace)) is None or now.deletion_timestamp):
        namespace = metadata["namespace"] = _SPARE_NAMESPACE
    if head.type == "v1/Service":
        edits.release_node_ports(copy)
        if copy.section("spec").get("clusterIP") != "None":
            edits.release_cluster_ips(copy)
    edits.relink_owners(copy, {})
    if (collection := await api.collection(head.api_version, head.kind, namespace)) is None:
        raise KeyRejectedError(f"The API server does not serve {head.api_version}.")
    answer = await api.create(collection, copy, dry_run=True)
    if isinstance(answer, Rejection) and answer.already_exists:
        metadata["name"] = _SPARE_NAME
        answer = await api.create(collection, copy, dry_run=True)
    if isinstance(answer, Rejection):
        raise KeyRejectedError(answer.sentence)
    return answer.fields


def _copy_addresses(old: Fields, new: Fields) -> None:
    names = ("clusterIP", "clusterIPs", "healthCheckNodePort")
    new |= {name: old[name] for name in names if old.get(name)}
    for old_port, new_port in zip(old.get("ports", ()), new.get("ports", ()), strict=False):
        new_port.pop("nodePort", None)
        if old_port.get("nodePort"):
            new_port["nodePort"] = old_port["nodePort"]
