"""``etcdscope registry``: what it takes, what it prints, how it ends."""

import csv
import io
import json
import os
from pathlib import Path

import jsonschema
import pytest
from tests.agent.sources.registry.recorded import HERE, expected, snapshot
from tests.clients.etcd.bolt.test_file import SMALL
from tests.clients.etcd.bolt.written import Put, Written, history
from tests.inputs.packings import PACKINGS, zipped

from etcdscope.cli import kubectl, main
from etcdscope.tools.registry.objects import schema

Printed = pytest.CaptureFixture[str]


@pytest.fixture(autouse=True)
def no_etcdctl(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [*os.environ]:
        if name.startswith("ETCDCTL_"):
            monkeypatch.delenv(name)


@pytest.fixture
def small(tmp_path: Path) -> Path:
    path = tmp_path / "small.db"
    path.write_bytes(SMALL)
    return path


@pytest.mark.exhaustive
def test_a_snapshot_is_reported_as_json_with_its_ground_truth(
    capsys: Printed, tmp_path: Path
) -> None:
    assert main(["registry", str(snapshot(tmp_path)), "--json"]) == 0
    reported = json.loads(capsys.readouterr().out)

    jsonschema.validate(reported, schema()["registry.schema.json"])
    assert reported["revision"] == expected()["revision"]
    assert reported["keys"] == expected()["keys_total"]
    assert reported["headline"].startswith("Largest resource: pods, 44 % of 44 MiB in 16 434 keys")


def test_a_snapshot_is_reported_as_text(capsys: Printed, small: Path) -> None:
    assert main(["registry", str(small)]) == 0
    out, err = capsys.readouterr()

    assert out.startswith("Largest resource: pods, 100 % of")
    assert "checksum OK" in out
    assert not err


def test_a_snapshot_is_reported_as_csv(capsys: Printed, small: Path) -> None:
    assert main(["registry", str(small), "--csv"]) == 0
    (row,) = csv.DictReader(io.StringIO(capsys.readouterr().out))

    assert (row["resource"], row["namespace"], row["keys"], row["revisions"]) == (
        "pods",
        "a",
        "9",
        "60",
    )


def test_a_damaged_file_is_reported_as_far_as_it_goes_and_ends_with_1(
    capsys: Printed, small: Path
) -> None:
    small.write_bytes(SMALL[:-1] + b"\0")

    assert main(["registry", str(small)]) == 1
    assert "checksum is wrong" in capsys.readouterr().out


def test_names_of_secrets_are_hidden_where_that_is_wanted(capsys: Printed, tmp_path: Path) -> None:
    path = tmp_path / "db"
    entries = history([Put(b"/registry/secrets/shop/admin-password", b"k8s\0hunter2", 4)])
    path.write_bytes(Written().database({b"key": entries}))

    for form in ([], ["--json"]):
        assert main(["registry", str(path), "--hash-secrets", *form]) == 0
        out = capsys.readouterr().out
        assert "admin-password" not in out
        assert "/registry/secrets/shop/sha256:" in out


def test_no_form_shows_a_value(capsys: Printed, tmp_path: Path) -> None:
    path = tmp_path / "db"
    entries = history([Put(b"/registry/secrets/shop/a", b"hunter2")])
    path.write_bytes(Written().database({b"key": entries}))

    for form in ([], ["--json"], ["--csv"]):
        main(["registry", str(path), *form])
        assert "hunter2" not in capsys.readouterr().out


def test_two_files_are_compared(capsys: Printed, small: Path, tmp_path: Path) -> None:
    later = tmp_path / "later.db"
    more = [Put(b"/registry/pods/a/%d" % n, b"v" * 1000) for n in range(30)]
    later.write_bytes(Written().database({b"key": history(more, 200)}))

    assert main(["registry", "diff", str(small), str(later), "--json"]) == 0
    reported = json.loads(capsys.readouterr().out)
    jsonschema.validate(reported, schema()["registry-diff.schema.json"])
    assert reported["keys"] == 21
    assert reported["resource"][0]["name"] == "pods"
    assert reported["namespace"][0]["name"] == "a"

    assert main(["registry", "diff", str(small), str(later)]) == 0
    assert "Largest increase: pods" in capsys.readouterr().out


def test_what_was_printed_before_is_compared_with_a_file(
    capsys: Printed, small: Path, tmp_path: Path
) -> None:
    main(["registry", str(small), "--json"])
    printed = tmp_path / "then.json"
    printed.write_text(capsys.readouterr().out)

    assert main(["registry", "diff", str(printed), str(small)]) == 0
    assert "No growth" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("words", "code", "complaint"),
    [
        (["/nope.db"], 64, "/nope.db is not a file"),
        (["a", "b"], 64, "name one file, or diff A B"),
        (["diff", "a"], 64, "registry diff A B"),
        (["diff", "24h", "now"], 64, "need --data-dir"),
        (["diff", "a", "b", "--csv"], 64, "use --json"),
        (["--json", "--csv"], 64, "give either --json or --csv"),
        (["--rate", "fast"], 64, "write 20MB"),
        (["--rate=-5MB"], 64, "write 20MB"),
        (["--endpoints", "127.0.0.1:1"], 1, "127.0.0.1:1 refuses connections"),
        ([str(HERE)], 64, "has no member/snap/db"),
        ([str(HERE / "README.md")], 1, "is not an etcd database"),
        ([str(HERE / "expected.json")], 64, "neither a database nor --json output"),
        (["diff", "1h", "now", "--data-dir", "/nope"], 1, "/nope"),
    ],
)
@pytest.mark.exhaustive_sampled
def test_a_mistake_is_reported_in_a_sentence(
    words: list[str], code: int, complaint: str, capsys: Printed
) -> None:
    assert main(["registry", *words]) == code
    out, err = capsys.readouterr()
    assert not out
    assert complaint in err
    assert "Traceback" not in err


def test_another_etcd_is_not_read_in_place_of_the_one_in_kubernetes(capsys: Printed) -> None:
    assert main(["registry", "--kubeconfig", "/no/such/file"]) != 0
    assert "/no/such/file: no such file" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        ([], ["check", "--kubernetes"]),
        (["--context", "prod"], ["check", "--kubernetes", "--context", "prod"]),
        (["watch", "--endpoints", "a:1"], ["watch", "--endpoints", "a:1"]),
        (["--context", "watch"], ["check", "--kubernetes", "--context", "watch"]),
        (["-n", "x", "--context=p", "logs"], ["logs", "--kubernetes", "-n", "x", "--context=p"]),
        (["--json"], ["check", "--kubernetes", "--json"]),
        (["--prometheus=http://p"], ["check", "--prometheus=http://p"]),
        (["explain", "quorum"], ["explain", "quorum"]),
    ],
)
def test_kubectl_etcdscope_means_the_cluster_of_kubectl(
    words: list[str], meant: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    ran: list[str] = []

    def run(argv: list[str]) -> int:
        ran.extend(argv)
        return 0

    monkeypatch.setattr("sys.argv", ["kubectl-etcdscope", *words])
    monkeypatch.setattr("etcdscope.cli.main", run)

    assert kubectl() == 0
    assert ran == meant


def keys_of(capsys, path):
    assert main(["registry", str(path), "--json"]) == 0
    return json.loads(capsys.readouterr().out)["keys"]


@pytest.mark.parametrize(
    "pack", [*PACKINGS.values(), lambda data: zipped({"cluster.rkestate": b"{}", "backup": data})]
)
def test_a_packed_snapshot_is_counted(capsys, small, pack):
    small.write_bytes(pack(SMALL))

    assert keys_of(capsys, small) == 9


def test_the_database_is_found_in_a_data_directory(capsys, tmp_path):
    (tmp_path / "member/snap").mkdir(parents=True)
    (tmp_path / "member/snap/db").write_bytes(SMALL)

    assert keys_of(capsys, tmp_path) == 9


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_saved_json_is_read_in_any_encoding(capsys, small, encoding):
    main(["registry", str(small), "--json"])
    small.write_text("\r\n " + capsys.readouterr().out, encoding)

    assert keys_of(capsys, small) == 9
