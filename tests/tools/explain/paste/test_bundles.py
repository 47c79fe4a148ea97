"""`explain` and `logs` on folders and archives, with the logs of three real members."""

import gzip
import io
import json
import lzma
import tarfile
import zipfile
from pathlib import Path

import pytest
from jsonschema import validate

from etcdscope.cli import main
from etcdscope.clients.etcd.logs import bundles
from etcdscope.inputs import trees

ROOT = Path(__file__).parents[4]
with tarfile.open(ROOT / "tests/recorded/healthy/pods.tar.gz") as pods:
    LOGS = {
        entry.name.partition("/")[0]: b"".join(
            line.partition(b" F ")[2] for line in pods.extractfile(entry)
        )
        for entry in pods
    }
OPENSHIFT = "mg/namespaces/openshift-etcd/pods/etcd-{0}/etcd/etcd/logs/current.log"
POD = "{0}/pods/kube-system_etcd-{0}_f7da/etcd/0.log"
CONTAINER = "{0}/containers/etcd-{0}_kube-system_etcd-" + "a" * 64 + ".log"
LAYOUTS = {
    "must-gather": OPENSHIFT,
    "talos": "{0}/service-logs/etcd.log",
    "pods": POD,
    "containers": CONTAINER,
    "dump": "dump/kube-system/etcd-{0}/logs.txt",
    "unknown": "{0}.log",
}
CRASH = b"panic: tocommit(105) is out of range [lastIndex(0)]\n"
NOISE = b"Error: etcdserver: mvcc: database space exceeded\n"


def logged(message, level="info"):
    fields = {
        "level": level,
        "ts": "2026-01-02T03:04:05.000Z",
        "caller": "etcdserver/zap_raft.go:1",
    }
    return json.dumps(fields | {"msg": message}, separators=(",", ":")).encode() + b"\n"


def tarred(files):
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def zipped(files):
    with zipfile.ZipFile(packed := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return packed.getvalue()


PACKINGS = {
    "folder": dict,
    "tar.gz": lambda files: gzip.compress(tarred(files)),
    "zip": zipped,
}


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def save(content, name="bundle"):
    for inner, data in content.items() if isinstance(content, dict) else [("", content)]:
        Path(name, inner).parent.mkdir(parents=True, exist_ok=True)
        Path(name, inner).write_bytes(data)
    return name


@pytest.fixture
def run(capsys):
    def as_json(command, *arguments):
        assert main([command, "--json", *arguments]) == 0
        return json.loads(capsys.readouterr().out)

    return as_json


@pytest.mark.parametrize("packing", PACKINGS)
@pytest.mark.parametrize("layout", LAYOUTS)
def test_only_the_files_of_etcd_are_read(layout, packing, run):
    texts = dict.fromkeys(LOGS, logged("storing new hash"))
    texts["cp-2"] += CRASH
    files = {LAYOUTS[layout].format(name): text for name, text in texts.items()}

    found = run("explain", save(PACKINGS[packing]({"cp-1/kubelet.log": NOISE, **files})))

    assert (found["name"], found["read"]) == ("data-wiped", list(files))
    assert found["says"].startswith("In cp-2: ")


@pytest.mark.exhaustive
def test_logs_gives_one_timeline_and_the_answer_of_explain(run):
    files = {path.format(name): log for name, log in LOGS.items() for path in (POD, CONTAINER)}
    files[POD.format("cp-3")] += CRASH
    save(files)

    found = {command: run(command, "bundle") for command in ("logs", "explain")}

    for command, printed in found.items():
        validate(printed, json.loads((ROOT / f"schemas/{command}.schema.json").read_text()))
        assert printed["read"] == [POD.format(name) for name in LOGS]
    assert {episode["log"] for episode in found["logs"]["timeline"]} == set(LOGS)
    assert [one["says"] for one in found["logs"]["troubles"]] == [found["explain"]["says"]]


def test_the_current_log_ends_the_crash_in_the_previous_one(run):
    current = OPENSHIFT.format("cp-2")
    previous = current.replace("current", "previous")
    files = {current: LOGS["cp-2"], previous: logged("storing new hash") + CRASH}

    found = run("explain", save(tarred(files)))

    assert (found["name"], found["over"], found["read"]) == (
        "data-wiped",
        True,
        [previous, current],
    )


def test_the_folder_of_a_pod_has_rotated_logs(run):
    save({"0.log.20260102-030405.gz": gzip.compress(CRASH)}, "kube-system_etcd-cp-1_f7/etcd")

    assert run("explain", "kube-system_etcd-cp-1_f7/etcd")["says"].startswith("In cp-1: ")


@pytest.mark.parametrize(
    ("path", "member"),
    [
        ("m2.err", "m2"),
        ("m2.LOG", "m2"),
        ("m2.json", "m2"),
        ("etcd-m2", "etcd-m2"),
        ("m2/var/log/etcd/etcd.log", "m2"),
    ],
)
def test_a_quiet_log_does_not_hide_one_with_another_name(path, member, run):
    quiet = 2 * logged("storing new hash")

    found = run("explain", save({"m1.log": quiet, path: quiet + CRASH}))

    assert found["says"].startswith(f"In {member}: ")


def test_manifests_and_snapshots_that_quote_a_log_are_not_read(run):
    line = logged("storing new hash")
    pod = json.dumps({"message": (line + CRASH).decode()}).encode() + b"\n"
    files = {"m1.log": line, "pod.json": pod, "etcd-snapshot": bytes(16) + 2 * line}

    assert run("explain", save(files))["read"] == ["m1.log"]


def test_logs_that_etcd_has_rotated_are_of_one_member(run):
    old = logged("storing new hash") + CRASH

    found = run("explain", save({"m-2026-01-02T03-04-06.000.log": old, "m.log": LOGS["cp-2"]}))

    assert (found["facts"]["Members"], found["over"]) == ("m", True)


@pytest.mark.parametrize(
    ("content", "problem"), [(b"", "empty"), (b"<html>Sign in</html>\n", "not an archive")]
)
def test_a_failed_download_does_not_pass_for_a_quiet_log(content, problem, capsys):
    assert main(["explain", save(content, "support.tar.gz")]) == 1
    assert f"support.tar.gz: it is {problem}" in capsys.readouterr().err


def test_what_is_left_out_is_named(run):
    other, broken = "pods/shop_etcd-0_f7/etcd/0.log", POD.format("cp-2") + ".gz"
    files = {other: CRASH, broken: gzip.compress(CRASH)[:-9], "old.zip": b"?"}

    found = run("explain", save({POD.format("cp-1"): logged("storing new hash"), **files}))

    assert (found["family"], set(found["skipped"])) == ("unknown", set(files))
    assert found["says"].startswith("3 files were not read")


@pytest.mark.parametrize("layout", [OPENSHIFT, "{0}/current.log"])
def test_files_of_the_same_name_get_the_names_of_their_members(layout, run):
    files = [save(log, layout.format(name)) for name, log in LOGS.items()]

    assert [log["name"] for log in run("logs", *files)["logs"]] == list(LOGS)


def test_minikube_has_one_member(run):
    text = b"\n==> Audit <==\n%s==> etcd [c72e] <==\n%s\n==> kernel <==\n%s"

    found = run("logs", save(text % (NOISE, LOGS["cp-2"], NOISE)))

    assert [log["name"] for log in found["logs"]] == ["cp-2"]
    assert (found["read"], found["troubles"]) == (["etcd [c72e]"], [])


def test_a_dump_on_standard_output_has_a_section_for_each_member(run):
    text = b'{\n    "kind": "NodeList"\n}\n'
    for name, log in LOGS.items():
        for container, lines in (("etcd", log), ("kube-apiserver", NOISE)):
            title = f"logs for container {container} of pod kube-system/{container}-{name}".encode()
            text += b"==== START %s ====\n%s==== END %s ====\n" % (title, lines, title)

    found = run("logs", save(text))

    assert [log["name"] for log in found["logs"]] == [f"etcd-{name}" for name in LOGS]
    assert found["troubles"] == []


@pytest.mark.parametrize(("term", "troubles"), [(8, []), (5, ["leader-replaced"])])
def test_a_transfer_in_one_log_explains_that_election_in_another(term, troubles, run):
    old, new, third = "a" * 16, "b" * 16, "c" * 16
    changes = (f"lost leader {old}", f"elected leader {new}")
    save(
        {
            "b.log": logged(f"{new} [term {term}] received MsgTimeoutNow from {old}"),
            "c.log": b"".join(logged(f"raft.node: {third} {one} at term 9") for one in changes),
        }
    )

    for arguments in (["bundle"], ["bundle/c.log", "bundle/b.log"]):
        assert [one["name"] for one in run("logs", *arguments)["troubles"]] == troubles


def etcd_info(health):
    rows = [
        {"endpoint": url, "health": up, "took": "9ms"}
        | ({} if up else {"error": "context deadline exceeded"})
        for url, up in health.items()
    ]
    members = [
        {"ID": 2**60 + n, "name": f"cp-{n}", "peerURLs": [f"https://10.0.0.{n}:2380"]}
        | {"clientURLs": [url for url in health if f".{n}:" in url]}
        for n in (1, 2, 3)
    ]
    outputs = {"endpoint_health": rows, "member_list": {"members": members}}
    return [
        save(json.dumps(value, separators=(",", ":")).encode(), f"etcd_info/{name}.json")
        for name, value in outputs.items()
    ]


def test_the_placeholder_urls_of_openshift_are_no_failed_members(run):
    health = {f"unixs://10.0.0.{n}:0": False for n in (1, 2, 3)}
    files = etcd_info(health | {f"https://10.0.0.{n}:2379": True for n in (1, 2, 3)})

    assert run("explain", *files)["family"] == run("explain", "etcd_info")["family"] == "harmless"


def test_the_member_list_rules_out_a_learner(run):
    found = run("explain", *etcd_info({f"https://10.0.0.{n}:2379": n == 1 for n in (1, 2, 3)}))

    assert "All members were asked and all vote" in found["says"]
    assert "OpenShift" in found["facts"]["Runs in"]


def test_inner_archives_are_read_and_no_path_is_created(run, tmp_path):
    inner = zipped({f"{tmp_path}/{POD.format('cp-1')}": CRASH})

    assert run("explain", save(tarred({"node.zip": inner})))["name"] == "data-wiped"
    assert [path.name for path in tmp_path.iterdir()] == ["bundle"]


def test_a_term_stays_a_term_beside_a_folder_of_that_name(run):
    Path("quorum").mkdir()

    assert run("explain", "quorum")["kind"] == "word"


QUIET = 2 * logged("storing new hash")
SLOW = logged("slow fdatasync", "warn").replace(b"}", b',"took":"3s"}')
ALARM = b"memberID:10276657743932975437 alarm:NOSPACE\n"


def in_syslog(program, text):
    return b"".join(
        b"Jan  2 03:04:05 cp-1 %s[7]: %s" % (program, line) for line in text.splitlines(True)
    )


def link(name, target):
    entry = tarfile.TarInfo(name)
    entry.type, entry.linkname = tarfile.SYMTYPE, target
    return entry.tobuf()


@pytest.mark.parametrize(
    ("path", "content", "name"),
    [
        ("cp-1/rke2/podlogs/kube-system-etcd-cp-1", SLOW, "disk-slow"),
        ("cp-1/etcd/alarmlist", ALARM, "quota-reached"),
        (
            "cp-1/etcd/health",
            b"10.0.0.1:2379 is unhealthy: failed to commit proposal: context deadline exceeded\n",
            "no-endpoint-answers",
        ),
        ("cp-1/scrape", b"# TYPE a gauge\netcd_server_has_leader 0\n", "metrics-show-no-leader"),
        ("sos_commands/logs/journalctl_--no-pager", in_syslog(b"etcd", SLOW), "disk-slow"),
        (
            "var/log/messages",
            in_syslog(b"cron", b"x" * 1000 + b"\n") * 900 + in_syslog(b"k3s", SLOW),
            "disk-slow",
        ),
        (
            "syslog",
            in_syslog(b"etcd", b"sync duration of 3s, expected less than 1s\n"),
            "disk-slow",
        ),
        ("n2.txz", lzma.compress(tarred({"a": SLOW})), "disk-slow"),
        ("n2.ZIP", zipped({"a": SLOW}), "disk-slow"),
        ("n2.tar (1).gz", gzip.compress(gzip.compress(tarred({"a": SLOW}))), "disk-slow"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_file_is_recognized_by_its_content(path, content, name, run):
    found = run("explain", save(zipped({POD.format("cp-2"): QUIET, path: content})))

    assert (found["name"], "skipped" in found) == (name, False)


def test_the_settings_in_a_bundle_are_compared_with_its_member_list(run):
    files = {
        "a/members": b"8e9e05c52164694d, started, a, http://localhost:2380, http://a:2379, false\n",
        "a/etc/default/etcd": b"# NOSPACE\nETCD_INITIAL_CLUSTER=a=http://a:2380,b=http://b:2380\n",
    }

    assert run("explain", save(files))["name"] == "alone-with-default-identity"


@pytest.mark.parametrize("command", ["explain", "logs"])
@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        (tarred({"n2": b"7z\xbc\xaf\x27\x1c"})[:1024], "`7z x`"),
        (tarred({"n2": b"age-encryption.org/v1\n"})[:1024], "--no-encryption"),
        (tarred({"n2": b"LPKSHHRH"})[:1024], "journalctl --file"),
        (link("n2", "/var/log/pods/0.log"), "`tar -h`"),
        (tarred({"etcd-2.log": CRASH})[:1024], "name the file"),
        (tarred({POD.format("cp-2"): b""})[:512], "it is empty"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_what_was_not_read_prevents_the_all_clear(command, entry, reason, run):
    found = run(command, save(entry + tarred({"n1.log": QUIET})))

    (why,) = found["skipped"].values()
    assert reason in why
    assert found.get("troubles", [found])[0]["says"].startswith("1 file was not read")


def test_links_that_hide_nothing_of_etcd_are_not_listed(run):
    links = link("latest", "n1.log") + link("sys/class/eth0", "../x")
    links += link(CONTAINER.format("cp-1").replace("_etcd-", "_dns-"), "/var/log/pods/0.log")

    assert run("explain", save(links + tarred({"n1.log": QUIET})))["name"] == "nothing-wrong"


def test_a_link_to_a_folder_is_listed(run, tmp_path):
    save({"n1.log": QUIET})
    Path("bundle/n2").symlink_to(tmp_path / save({"etcd.log": SLOW}, "elsewhere"))

    assert list(run("explain", "bundle")["skipped"]) == ["n2"]


def header(size, kind=tarfile.REGTYPE):
    entry = tarfile.TarInfo("large")
    entry.size, entry.type = size, kind
    return entry.tobuf(tarfile.GNU_FORMAT)


REFUSALS = {
    "more than 32 GiB unpacked": header(2**40),
    "nested more than 3 deep": tarred(
        {"a.zip": zipped({"b.tar": tarred({"c": tarred({"d": b""})})})}
    ),
    "more than 10 entries": zipped(dict.fromkeys("abcdefghijk", b"")),
    "GiB of logs": zipped({POD.format("cp-1"): CRASH * 100, "a": b""}),
    "tar data is truncated": tarred({POD.format("cp-1"): CRASH, "a": b"", "b": b""})[:1536],
    "or damaged": header(2**40, tarfile.GNUTYPE_LONGNAME),
    "no log of etcd": {"kubelet.log": NOISE},
    "no log of etcd was found in it. Collect": zipped({}),
    "`tar -h`": link(CONTAINER.format("cp-1"), "/var/log/pods/0.log") + bytes(1024),
    "etcdscope inspect": tarred({"m1/member/snap/db": b"", "m1/member/wal/0.wal": b""}),
}


@pytest.mark.parametrize("command", ["explain", "logs"])
@pytest.mark.parametrize("reason", REFUSALS)
def test_a_refusal_says_why(command, reason, capsys, monkeypatch):
    monkeypatch.setattr(trees, "MAX_ENTRIES", 10)
    monkeypatch.setattr(bundles, "MAX_ETCD_BYTES", 1000)

    assert main([command, save(REFUSALS[reason])]) != 0
    assert reason in capsys.readouterr().err
