"""What is timed, by the group whose inputs it needs. Within a group, the order matters.

A group fills the placeholders; `groups.py` has their values.
"""

from typing import Final

from msgspec import Struct


class Command(Struct, frozen=True):
    """The arguments of etcdscope.

    ``peer``: a command that does the same, or the nearest thing. ``first``: a command that runs
    before each measurement. ``codes``: the exit codes of a run that has done its work.
    ``seconds``: when to stop a command that does not end. ``waits``: it mostly waits for its next
    poll, so that its runs can overlap. ``output``: the file for its standard output. ``inputs``:
    their description, if not that of the group.
    """

    words: str
    peer: str = ""
    first: str = ""
    codes: tuple[int, ...] = (0,)
    seconds: float = 0.0
    waits: bool = False
    terminal: bool = False
    output: str = "output"
    inputs: str = ""


class Request(Struct, frozen=True):
    """A method and a path with its query.

    ``body``: JSON, or ``@`` and a file. ``seconds``: when to close a stream. ``unfinished``: the
    request is repeated while the answer has this text. The others are those of ``Command``.
    """

    words: str
    body: str = ""
    seconds: float = 0.0
    unfinished: str = ""
    waits: bool = False
    inputs: str = ""


Case = Command | Request

API: Final = "/api/v1"
CLUSTER: Final = API + "/clusters/{cluster}"
UNKNOWN: Final = 3  # the exit code of a command that could not decide, as on a busy machine
# The lab has no TLS and no backups, and its members share a host.
ANY_VERDICT: Final = (0, 1, 2, UNKNOWN)
# A copy of a recording that is still written has no end, which `replay` reports with 1.
REPLAY: Final = Command("replay {recording}", codes=(0, 1))
_LINES: Final = "100, 1,000 lines"
_SILENCES: Final = "10, 100 silences"

CASES: Final[dict[str, tuple[Case, ...]]] = {
    "history": (
        Request(f"GET {CLUSTER}/at?time={{frozen_at}}"),
        Request(f"GET {CLUSTER}"),
        Request(f"GET {API}/check"),
        Request(f"GET {CLUSTER}/check"),
        Request(f"GET {CLUSTER}/traffic"),
        Request(f"GET {CLUSTER}/blind-spots"),
        Request(f"GET {CLUSTER}/findings"),
        Request(f"GET {CLUSTER}/period"),
        Request(f"GET {CLUSTER}/incidents"),
        Request(f"GET {CLUSTER}/incidents/{{incident}}"),
        Request(f"GET {CLUSTER}/pictures/{{incident}}"),
        Request(f"GET {CLUSTER}/recordings/{{incident}}"),
        Request(f"GET {CLUSTER}/charts"),
        Request(f"GET {CLUSTER}/charts/{{chart}}"),
        Request(f"GET {CLUSTER}/ranges"),
        Request(f"GET {CLUSTER}/lanes"),
        Request(f"GET {CLUSTER}/availability"),
        Request(f"GET {CLUSTER}/report"),
        Request(f"GET {CLUSTER}/report?incident={{incident}}&format=html"),
        Request(f"GET {API}/notifications?cluster={{cluster}}&incident={{incident}}"),
        Request(f"POST {API}/diagnosis", "@{lines}", inputs=_LINES),
        Request(f"POST {API}/logs/{{member}}", "@{lines}", inputs=_LINES),
        Request(f"POST {CLUSTER}/logs/{{member}}", "@{lines}", inputs=_LINES),
        REPLAY,
        Command("report"),
        Command("report last --format html"),
    ),
    "start": (
        Command("--version", "etcdctl version"),
        Command("--help", "etcdctl --help"),
        Command("check --help", "etcdctl endpoint status --help"),
        Command("completion bash", "etcdctl completion bash"),
        Command("explain 'etcdserver: request timed out'"),
        Command("config schema"),
        Command("rules"),
        Command("dashboard cluster"),
        Command("receivers test --notify-command /bin/true --for 0"),
        Command("mcp"),
        Command("bench disk . --duration 1s --yes", codes=ANY_VERDICT),
    ),
    "files": (
        Command("logs {log}", "jq .msg {log}"),
        Command("explain {log}", "grep -c 'took too long' {log}"),
        Command("config check {config}", inputs="20, 200 clusters"),
        Command("config routes {config} cluster=c0 severity=critical", inputs="20, 200 clusters"),
        Command(
            "rules audit {rules}",
            "promtool check rules {rules}",
            codes=(0, 1),
            inputs="50, 500 rules",
        ),
    ),
    "keys": (
        Command("backup save backups", "etcdctl snapshot save peer.db"),
        Command("backup restore backups"),
        Command("backup verify {snapshot}", "sha256sum {snapshot}"),
        Command("backup verify {snapshot} --restore"),
        Command(
            "backup unpack {snapshot} restored --sha256 {sha256} --name m1"
            " --initial-cluster m1=http://localhost:2380 --initial-cluster-token new",
            "etcdutl snapshot restore {snapshot} --data-dir peer",
        ),
        Command("registry {snapshot}", "etcdutl snapshot status {snapshot}"),
        Command("audit --snapshot {snapshot}", codes=ANY_VERDICT),
        Command("inspect {stopped}"),
        Command("registry", "etcdctl get --prefix --keys-only /"),
        Command("check --for 0", "etcdctl endpoint status", codes=ANY_VERDICT),
        Request(f"GET {CLUSTER}/registry"),
        Request(f"GET {CLUSTER}/registry/diff?a={{now}}&b={{now}}"),
        Request(f"GET {CLUSTER}/audit", waits=True),
        Request(f"GET {CLUSTER}/changes?last=900", unfinished="still reading", waits=True),
        Command(
            "bench --duration 1s --yes --json", codes=ANY_VERDICT, waits=True, output="result.json"
        ),
        Command("bench publish result.json --agent {agent}"),
        Command("check", "etcdctl endpoint hashkv", codes=ANY_VERDICT, waits=True),
        Command("audit", codes=ANY_VERDICT, waits=True),
        Command("upgrade --to 3.6", codes=ANY_VERDICT, waits=True),
        Command("ok-to-stop m2", codes=ANY_VERDICT, waits=True),
        Command("fix --dry-run", codes=(0, UNKNOWN), waits=True),
        Command("defrag --dry-run", waits=True),
        Command("move-leader --dry-run", codes=(0, UNKNOWN), waits=True),
        Command("backup confirm --revision 2", waits=True),
        Command("registry changes --from-revision 2", waits=True),
        Command(
            "undelete --prefix /app/ --from-revision {revision} --yes",
            first="etcdctl del --prefix /app/",
        ),
        Command(
            "undelete --prefix /app/ --from-snapshot {snapshot} --yes",
            first="etcdctl del --prefix /app/",
        ),
    ),
    "fleet": (
        Request("GET /"),
        Request("GET /assets/{asset}"),
        Request("GET /healthz"),
        Request("GET /metrics"),
        Request(f"GET {API}/clusters"),
        Request(f"GET {API}/events", seconds=0.2),
        Request(f"GET {API}/incidents"),
        Request(f"GET {API}/availability"),
        Request(f"GET {API}/openapi.json"),
        Request(f"GET {API}/catalogue"),
        Request(f"GET {API}/benchmarks"),
        Request(f"GET {API}/explain?q=NOSPACE"),
        Request(f"GET {API}/time?text=yesterday"),
        Request(f"GET {API}/receivers"),
        Request(f"POST {API}/receivers/test", "{}"),
        Request(f"POST {CLUSTER}/bench", "@{result}"),
        Request(f"GET {API}/silences", inputs=_SILENCES),
        Request(
            f"POST {API}/silences",
            '{"matchers": ["member=m1"], "comment": "New disk", "seconds": 60}',
            inputs=_SILENCES,
        ),
        Request(f"DELETE {API}/silences/{{silence}}", inputs=_SILENCES),
        Command("silence add member=m2 --for 1h --comment Disk --agent {agent}", inputs=_SILENCES),
        Command("silence list --agent {agent}", inputs=_SILENCES),
        Command("silence expire s1 --agent {agent}", inputs=_SILENCES),
        Command("silence run member=m3 --for 1h --agent {agent} -- true", inputs=_SILENCES),
        Command("check --agent {agent}", codes=ANY_VERDICT),
        Command("top --agent {agent}", seconds=3.0, waits=True, terminal=True),
        Command("watch --config {config}", seconds=4.0, waits=True),
        Command("serve --config {config} --listen 127.0.0.1:0", seconds=4.0, waits=True),
        Command("check --config {config}", codes=ANY_VERDICT, waits=True),
        Command("audit --config {config}", codes=ANY_VERDICT, waits=True),
        Command("upgrade --to 3.6 --config {config}", codes=ANY_VERDICT, waits=True),
    ),
}

_NEEDS_A_DELETION: Final = "It needs an open incident about a deletion, and its input has no size."
NOT_TIMED: Final = {
    "silence query": "It is another name of `silence list`.",
    "silence close": _NEEDS_A_DELETION,
    f"POST {CLUSTER}/closures": _NEEDS_A_DELETION,
    f"GET {API}/pair": "Only the other agent of a pair calls it.",
}
