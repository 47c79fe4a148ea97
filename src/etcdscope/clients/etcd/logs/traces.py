"""Parses ``trace[…]`` lines: the steps of a slow request.

etcd logs a trace of requests over 100 ms, with the steps over a few ms (pkg/traceutil/trace.go).
The steps are named in server/etcdserver and server/storage/mvcc.

A stage is the category of a step, under which steps with different wordings are reported.
"""

from collections.abc import Iterable

from etcdscope.clients.etcd.logs.quantities import parse_go_duration
from etcdscope.model.values.logs import TraceStep

# Maps a substring of a step's text to its stage. The first match wins.
_STAGES = (
    ("agreement among raft nodes", "leader"),
    ("read index received", "leader"),
    ("applied index is now lower", "apply"),
    ("process raft request", "raft"),
    ("in-memory index tree", "index"),
    ("created_revision and leaseid", "index"),
    ("bolt db", "bolt"),
    ("previous kv pair", "bolt"),
    ("assemble the response", "reply"),
    ("filter and sort", "sort"),
    ("marshal", "marshal"),
    ("attach lease", "lease"),
    ("lease", "lease"),
    ("compaction", "compaction"),
    ("authentication", "auth"),
    ("compare", "compare"),
)
# What it means if a stage takes most of a request's time.
STAGE_EXPLANATIONS = {
    "leader": "the leader confirmed its leadership slowly: check the network and the leader's disk",
    "apply": "this member lags: it had to apply committed entries first",
    "raft": "the write was replicated or applied slowly: check the disks of a quorum",
    "index": "the search in memory was slow: many keys, or too little CPU",
    "bolt": "the database file was slow: a large range, or a slow disk",
    "reply": "building the answer was slow: many or large values",
    "sort": "sorting the keys was slow",
    "marshal": "encoding the value was slow",
    "lease": "the lease was attached slowly",
    "compaction": "the client waited for a compaction",
    "auth": "authentication was slow",
    "compare": "comparing the keys of a transaction was slow",
    "between": "time passed between the steps that etcd logs: probably too little CPU",
    "other": "a step that etcdscope does not know was slow",
}


def parse_steps(lines: Iterable[object]) -> tuple[TraceStep, ...]:
    """Return up to 16 steps of a trace."""
    parsed = []
    for line in lines:
        # A quoted step, maybe fields in braces, then "(duration: 3.2ms)".
        text, _, took = line.rpartition("(duration: ") if isinstance(line, str) else ("", "", "")
        step, seconds = (
            text.partition("'")[2].partition("'")[0],
            parse_go_duration(took.partition(")")[0]),
        )
        if step and seconds is not None:
            parsed.append(TraceStep(stage(step), seconds, step[:120]))
    return tuple(parsed[:16])


def stage(text: str) -> str:
    """Return the stage of a step's text."""
    lowercase = text.lower()
    return next((name for substring, name in _STAGES if substring in lowercase), "other")
