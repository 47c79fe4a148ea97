"""``--csv``: one row per resource and namespace."""

import csv
import io

from etcdscope.model.text.printable import one_line
from etcdscope.model.values.keyspace import KeyspaceCount

COLUMNS = (
    "prefix", "resource", "namespace", "keys", "key_bytes", "value_bytes", "largest_value_bytes",
    "writes", "changed", "keys_with_lease", "revisions", "tombstones", "value_bytes_all_revisions",
)  # fmt: skip
# Spreadsheets run text that starts like this as a formula, and any client can name a key.
_FORMULA = ("=", "+", "-", "@", "\t", "\r")


def table(keyspace: KeyspaceCount) -> str:
    out = io.StringIO()
    rows = csv.writer(out, lineterminator="\n")
    rows.writerow(COLUMNS)
    for cell in sorted(keyspace.cells, key=lambda c: (-c.bytes, c.prefix, c.namespace)):
        rows.writerow(
            [
                *map(_safe, (cell.prefix, cell.resource, cell.namespace)),
                cell.keys, cell.key_bytes, cell.value_bytes, cell.largest, cell.writes,
                cell.changed, cell.leased, cell.revisions, cell.tombstones, cell.kept_bytes,
            ]
        )  # fmt: skip
    return out.getvalue()


def _safe(name: str) -> str:
    return f"'{one_line(name)}" if name.startswith(_FORMULA) else one_line(name)
