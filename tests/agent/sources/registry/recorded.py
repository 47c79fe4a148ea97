"""The recorded snapshot of a Kubernetes cluster, and what other programs say of it."""

import json
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from etcdscope.inputs import zstd
from etcdscope.model.values.keyspace import Cell, KeySize, KeyspaceCount

HERE = Path(__file__).parents[3] / "recorded" / "registry"


def snapshot(folder: Path) -> Path:
    """Unpack the snapshot into a folder."""
    path = folder / "snapshot.db"
    path.write_bytes(zstd.decompress((HERE / "snapshot.db.zst").read_bytes()))
    return path


@cache
def expected() -> Mapping[str, Any]:
    """Return what etcdctl, etcdutl and etcd-dump-db say."""
    reported: Mapping[str, Any] = json.loads((HERE / "expected.json").read_text())
    return reported


def agrees(keyspace: KeyspaceCount) -> None:
    """Check everything that live keys can tell."""
    reported, total = expected(), keyspace.total
    assert keyspace.complete
    assert keyspace.revision == reported["revision"]
    assert total.keys == reported["keys_total"]
    assert total.value_bytes == reported["value_bytes_total"]
    assert total.key_bytes == reported["key_bytes_total"]
    assert total.leased == reported["keys_with_lease"]
    assert {c.prefix: _prefix(c) for c in keyspace.by_resource() if c.keys} == reported["prefixes"]
    namespaces = [(c.namespace, _namespace(c)) for c in keyspace.by_namespace() if c.keys]
    assert dict(namespaces) == reported["namespaces_all"]
    top = [{"namespace": name, **row} for name, row in namespaces[:10]]
    assert top == reported["namespaces_top10_by_value_bytes"]
    assert [_largest(key) for key in keyspace.largest] == reported["largest_keys_top20"]
    assert [_rewritten(key) for key in keyspace.rewritten] == reported["most_rewritten_top20"]
    assert dict(keyspace.kinds) == {
        "protobuf": reported["value_encodings"]["protobuf (k8s\\0)"],
        "json": reported["value_encodings"]["json"],
        "other": reported["value_encodings"]["other"],
    }


def history_agrees(keyspace: KeyspaceCount) -> None:
    """Check what the file keeps of old revisions."""
    reported, total = expected()["history"], keyspace.total
    assert total.revisions == reported["entries"]
    assert total.tombstones == reported["tombstones"]
    assert total.kept_bytes == reported["value_bytes_all_revisions"]
    assert {c.prefix: _history(c) for c in keyspace.by_resource()} == reported["prefixes"]


def _prefix(cell: Cell) -> Mapping[str, int]:
    return {
        "keys": cell.keys,
        "value_bytes": cell.value_bytes,
        "key_bytes": cell.key_bytes,
        "largest_value_bytes": cell.largest,
    }


def _namespace(cell: Cell) -> dict[str, int]:
    return {"keys": cell.keys, "value_bytes": cell.value_bytes}


def _history(cell: Cell) -> Mapping[str, int | None]:
    return {
        "revisions": cell.revisions,
        "tombstones": cell.tombstones,
        "value_bytes_all_revisions": cell.kept_bytes,
    }


def _largest(key: KeySize) -> Mapping[str, object]:
    return {
        "key": key.key,
        "value_bytes": key.value_bytes,
        "key_bytes": key.key_bytes,
        "version": key.version,
        "create_revision": key.create_revision,
        "mod_revision": key.mod_revision,
    }


def _rewritten(key: KeySize) -> Mapping[str, object]:
    return {"key": key.key, "version": key.version, "mod_revision": key.mod_revision}
