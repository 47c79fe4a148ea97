"""The key space as data for a treemap: resources, and the namespaces in each."""

from collections.abc import Iterable
from typing import TypedDict

from etcdscope.model.values.keyspace import Cell, KeyspaceCount

# More than a few hundred rectangles are unreadable and slow.
MOST_RESOURCES, MOST_NAMESPACES = 40, 25


class Tile(TypedDict):
    """``churn``: writes since the keys were created. ``children``: empty on the lowest level."""

    name: str
    keys: int
    bytes: int
    churn: int
    children: "list[Tile]"


def treemap(
    keyspace: KeyspaceCount, resources: int = MOST_RESOURCES, namespaces: int = MOST_NAMESPACES
) -> Tile:
    """Return the tree; beyond the maximum per level, the smallest tiles are merged."""
    by_resource: dict[str, list[Cell]] = {}
    for cell in keyspace.cells:
        by_resource.setdefault(cell.resource, []).append(cell)
    tiles = [_resource(name, cells, namespaces) for name, cells in by_resource.items()]
    return _parent("", _largest(tiles, resources))


def _resource(name: str, cells: Iterable[Cell], most: int) -> Tile:
    by_namespace: dict[str, Tile] = {}
    for cell in cells:
        tile = by_namespace.setdefault(cell.namespace, _tile(cell.namespace))
        tile["keys"] += cell.keys
        tile["bytes"] += cell.bytes
        tile["churn"] += cell.writes
    parent = _parent(name, _largest(by_namespace.values(), most))
    if set(by_namespace) == {""}:  # a cluster-scoped resource
        parent["children"] = []
    return parent


def _largest(tiles: Iterable[Tile], most: int) -> list[Tile]:
    ordered = sorted(tiles, key=lambda t: (-t["bytes"], -t["keys"], t["name"]))
    kept, rest = ordered[:most], ordered[most:]
    return [*kept, {**_parent(f"{len(rest)} others", rest), "children": []}] if rest else kept


def _parent(name: str, children: list[Tile]) -> Tile:
    return {
        "name": name,
        "keys": sum(tile["keys"] for tile in children),
        "bytes": sum(tile["bytes"] for tile in children),
        "churn": sum(tile["churn"] for tile in children),
        "children": children,
    }


def _tile(name: str) -> Tile:
    return {"name": name, "keys": 0, "bytes": 0, "churn": 0, "children": []}
