"""Prints the dashboards as TypeScript, which is how Grafana publishes its schema."""

import json
import sys

from etcdscope.tools.dashboard import BOARDS, board

# In JSON an enum is its string. A data source adds fields of its own to an annotation.
TYPES = """import type { AnnotationQuery, Dashboard } from "@grafana/schema";
type Json<T> = T extends string ? `${T}` : T extends object ? { [K in keyof T]: Json<T[K]> } : T;
type Mark = AnnotationQuery & { expr: string; titleFormat: string; textFormat: string };
type Board = Json<Omit<Dashboard, "annotations"> & { annotations?: { list?: Mark[] } }>;
"""

if __name__ == "__main__":
    sys.stdout.write(TYPES)
    for name in BOARDS:
        text = json.dumps(board(name, "https://wiki/etcd#"), indent=1)
        sys.stdout.write(f"export const {name}: Board = {text};\n")
