"""Each check fails on a real etcd that is misconfigured in that way, and no other check does."""

import gzip
import json
import os
import socket
import ssl
import time
from contextlib import suppress
from urllib.parse import urlsplit

import jsonschema
import pyrage
import pytest
from cryptography.hazmat.primitives.asymmetric import rsa
from tests.clients.kubernetes.stacked import kubeconfig
from tests.deadline import HANG_S
from tests.system.tools.audit.hardened import HardenedMember, free_address, issue

from etcdscope.agent.sources.registry.reader import old_values
from etcdscope.cli import main
from etcdscope.model.knowledge.releases import releases
from etcdscope.tools.audit import encryption, host
from etcdscope.tools.audit.rules import RULES
from etcdscope.tools.audit.text import schema

pytestmark = [pytest.mark.etcd, pytest.mark.skipif(os.getuid() != 0, reason="changes file owners")]

SECRET = "/registry/secrets/shop/database"
ENCRYPTED, PLAIN = "k8s:enc:kms:v2:vault:0123", "hunter2"
# Distributions lag behind etcd's releases.
ACCEPTED = "--skip=" + ",".join(advisory.id for advisory in releases().advisories)
VERIFIES = ("trusted-ca-file", "client-cert-auth")
TLS_FLAGS = ("cert-file", "key-file", *VERIFIES)


@pytest.fixture
def member(tmp_path, monkeypatch):
    monkeypatch.setattr(host, "MANIFESTS", (str(tmp_path / "etcd.yaml"),))
    return HardenedMember(tmp_path)


@pytest.fixture
def audit(member, capsys):
    def run(*flags, min_tls="1.3"):
        ca = f"--kubernetes-ca={member.folder}/kubernetes.crt"
        code = main(["audit", "--json", f"--min-tls={min_tls}", ca, *flags])
        output = capsys.readouterr()
        for private in (PLAIN, "shop"):
            assert private not in output.out + output.err
        assert output.out, output.err
        report = json.loads(output.out)
        jsonschema.validate(report, schema())
        return code, report

    return run


def ids(report, status):
    return {check["id"] for check in report["checks"] if check["status"] == status}


def test_a_hardened_member_passes_every_check(member, audit):
    with member.running():
        member.etcdctl("put", SECRET, ENCRYPTED)
        code, report = audit(*member.access, ACCEPTED, "--strict")

    assert [check for check in report["checks"] if check["status"] != "pass"] == []
    assert (code, ids(report, "pass")) == (0, set(RULES))


@pytest.mark.parametrize("version", ["3.4", "3.5"])
def test_logs_tells_the_probes_of_an_audit_from_a_client_without_certificate(
    member, audit, capsys, version
):
    log = member.folder / "etcd.log"

    def headline():
        main(["logs", "--json", str(log)])
        return json.loads(capsys.readouterr().out).get("troubles", [])

    member.without("tls-min-version")
    with member.running(version=version):
        audit(*member.access, min_tls="1.2")
        wait_for(log, "unsupported versions", "provide a certificate")
        assert headline() == []

        port = urlsplit(member.url)
        context = ssl._create_unverified_context()
        with socket.create_connection((port.hostname, port.port)) as plain, suppress(OSError):
            client = f"127.0.0.1:{plain.getsockname()[1]}"
            with context.wrap_socket(plain) as connection:
                connection.recv(1)
        wait_for(log, client)
        (trouble,) = headline()
        assert "certificate" in trouble["says"]
        assert [client in line for line in trouble["lines"]] == [True]


def wait_for(log, *texts):
    deadline = time.monotonic() + HANG_S
    while not all(text in log.read_text() for text in texts):
        assert time.monotonic() < deadline, log.read_text()
        time.sleep(0.05)


def auto_tls(member, prefix):
    member.without(*(prefix + name for name in TLS_FLAGS))
    member.flags[f"{prefix}auto-tls"] = True


def plain_peers(member):
    member.without(*(f"peer-{name}" for name in TLS_FLAGS))
    member.listen(peer="http")


def hidden_listener(member):
    member.flags["listen-client-urls"] += f",http://{free_address()}"


def trust_kubernetes(member):
    with (member.folder / "trusted.crt").open("a") as bundle:
        bundle.write((member.folder / "kubernetes.crt").read_text())


def weak_key(member):
    issue(member.folder / "peer", member.ca, key=rsa.generate_private_key(65537, 1024))


MISTAKES = [
    ("client-tls client-cert-auth authentication", lambda m: m.listen(client="http")),
    ("client-tls client-cert-auth authentication", hidden_listener),
    ("client-cert-auth authentication", lambda m: m.without(*VERIFIES)),
    ("client-auto-tls client-cert-auth authentication", lambda m: auto_tls(m, "")),
    ("peer-tls peer-cert-auth", plain_peers),
    ("peer-cert-auth", lambda m: m.without(*(f"peer-{name}" for name in VERIFIES))),
    ("peer-auto-tls peer-cert-auth", lambda m: auto_tls(m, "peer-")),
    ("separate-ca", trust_kubernetes),
    ("separate-ca", lambda m: issue(m.folder / "peer", m.kubernetes_ca)),
    ("tls-version", lambda m: m.without("tls-min-version")),
    ("key-strength", weak_key),
    ("certificate-expiry", lambda m: issue(m.folder / "server", m.ca, days=5)),
    ("pprof", lambda m: m.flags.update({"enable-pprof": True})),
    ("pprof", lambda m: m.flags.update({"log-level": "debug"})),
    ("manifest-permissions", lambda m: (m.folder / "etcd.yaml").chmod(0o644)),
    ("manifest-owner", lambda m: os.chown(m.folder / "etcd.yaml", 1234, 0)),
    ("data-dir-permissions", lambda m: (m.folder / "data").chmod(0o755)),
    ("data-dir-owner", lambda m: os.chown(m.folder / "data", 0, 0)),
    ("pki-owner", lambda m: os.chown(m.folder / "peer.key", 1234, 0)),
    ("certificate-permissions", lambda m: (m.folder / "trusted.crt").chmod(0o666)),
    ("key-permissions", lambda m: (m.folder / "server.key").chmod(0o640)),
]


@pytest.mark.sampled(8)
@pytest.mark.parametrize(("failing", "weaken"), MISTAKES, ids=[row[0] for row in MISTAKES])
def test_a_mistake_fails_only_its_checks(member, audit, failing, weaken):
    weaken(member)
    with member.running():
        code, report = audit(*member.access, ACCEPTED)

    assert (code, ids(report, "fail")) == (2, set(failing.split())), report["notes"]


def test_an_old_release_fails_with_its_advisories(member, capsys):
    member.without("tls-min-version")
    with member.running(version="3.4"):
        assert main(["audit", "--json", *member.access]) == 2
    report = json.loads(capsys.readouterr().out)

    assert (ids(report, "fail"), ids(report, "unknown")) == ({"known-vulnerabilities"}, set())
    assert "CVE-2026-73500" in report["checks"][0]["evidence"]


def test_behind_mutual_tls_the_audit_sees_which_advisories_cannot_apply(member, audit):
    with member.running(version="3.5"):
        _, report = audit(*member.access)

    (evidence,) = (c["evidence"] for c in report["checks"] if c["id"] == "known-vulnerabilities")
    assert "etcd-io/etcd#23151 cannot apply, because authentication is off" in evidence
    assert "cannot apply, because --listen-client-http-urls is not set" in evidence


def write_config(member, changes=()):
    flags = member.flags | dict(changes)
    for side, prefix in (("client", ""), ("peer", "peer-")):
        flags[f"{side}-transport-security"] = {name: flags.pop(prefix + name) for name in TLS_FLAGS}
    file = member.folder / "config"
    file.write_text("".join(f"{name}: {json.dumps(value)}\n" for name, value in flags.items()))
    return file


def test_files_are_found_through_a_configuration_file(member, audit):
    write_config(member)
    (member.folder / "peer.key").chmod(0o644)
    with member.running(arguments=["--config-file=config"]):
        _, report = audit(*member.access, ACCEPTED)

    assert (ids(report, "fail"), ids(report, "unknown")) == (
        {"key-permissions"},
        {"secrets-encrypted"},
    )


def test_a_changed_configuration_file_shows_dangers_but_rules_none_out(member, audit):
    write_config(member, {"listen-client-urls": f"{member.url},http://{free_address()}"})
    with member.running(arguments=["--config-file=config"]):
        peer_urls = f"{member.flags['listen-peer-urls']},http://{free_address()}"
        file = write_config(member, {"listen-peer-urls": peer_urls})
        os.utime(file, (later := time.time() + 60, later))
        code, changed = audit(*member.access, ACCEPTED)
        file.unlink()
        _, removed = audit(*member.access, ACCEPTED)

    of_peers = {"peer-tls", "peer-cert-auth"}
    doubted = {"client-tls", "client-cert-auth", "authentication", "separate-ca", "pki-owner"}
    doubted |= {"data-dir-permissions", "data-dir-owner"}
    doubted |= {"certificate-permissions", "key-permissions"}
    explained = {one["id"] for one in changed["checks"] if "has changed since" in one["evidence"]}
    assert (code, ids(changed, "fail")) == (2, of_peers)
    assert ids(changed, "unknown") == doubted | {"secrets-encrypted"}
    assert explained == doubted | of_peers
    assert ids(removed, "unknown") >= doubted | of_peers


def test_passwords_count_as_authentication_and_unreadable_secrets_are_unknown(member, audit):
    member.without(*VERIFIES)
    with member.running():
        member.etcdctl("put", SECRET, ENCRYPTED)
        for user in ("root", "guest"):
            member.etcdctl("user", "add", f"{user}:{PLAIN}")
        member.etcdctl("auth", "enable")
        _, of_root = audit(*member.access, ACCEPTED, f"--user=root:{PLAIN}")
        _, of_guest = audit(*member.access, ACCEPTED, f"--user=guest:{PLAIN}")

    assert (ids(of_root, "fail"), ids(of_root, "unknown")) == ({"client-cert-auth"}, set())
    assert "secrets-encrypted" in ids(of_guest, "unknown")


def test_secrets_are_counted_live_and_in_a_snapshot(member, audit):
    snapshot = member.folder / "snapshot.db"
    with member.running():
        puts = "".join(f"put {SECRET}{number} {PLAIN}\n" for number in range(100))
        member.etcdctl("txn", text=f"\n{puts}put /registry/configmaps/a/b c\n\n\n")
        member.etcdctl("put", f"{SECRET}0", text=ENCRYPTED + "x" * 900_000)
        member.etcdctl("put", f"{SECRET}1", "k8s:enc:aesgcm:v1:key1:0123")
        member.etcdctl("del", f"{SECRET}2")
        member.etcdctl("snapshot", "save", snapshot)
        _, live = audit(*member.access, ACCEPTED)
    packed = member.folder / "snapshot.db.gz"
    packed.write_bytes(gzip.compress(snapshot.read_bytes()))
    expected = {"total": 99, "unencrypted": 97, "providers": {"aesgcm": 1, "kms": 1}}

    assert ids(live, "fail") == {"secrets-encrypted", "encryption-provider"}
    assert live["secrets"].items() >= expected.items()
    assert live["secrets"]["unencrypted_revisions"] == 3
    for file in (snapshot, packed):
        code, saved = audit(f"--snapshot={file}")
        assert (code, saved["secrets"]) == (2, live["secrets"] | {"free_pages_searched": True})


def test_the_secrets_are_to_be_rewritten_in_the_audited_cluster_as_the_same_user(member, capsys):
    path = kubeconfig(
        member.folder / "kubeconfig", f"https://{free_address()}", member.folder / "kubernetes.crt"
    )
    with member.running():
        member.etcdctl("put", SECRET, PLAIN)
        main(["audit", *member.access, f"--kubeconfig={path}", "--as=jo"])

    printed = " ".join(capsys.readouterr().out.split())
    assert printed.count(f"kubectl --kubeconfig {path} --context lab --as=jo ") == 2


def test_a_damaged_snapshot_does_not_pass(member, audit):
    snapshot = member.folder / "snapshot.db"
    with member.running():
        member.etcdctl("put", SECRET, ENCRYPTED)
        member.etcdctl("snapshot", "save", snapshot)
    assert audit(f"--snapshot={snapshot}")[0] == 0

    snapshot.write_bytes(snapshot.read_bytes()[:-32] + bytes(32))
    code, report = audit(f"--snapshot={snapshot}")

    assert (code, ids(report, "pass")) == (3, set())


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_everything_is_unknown_about_a_member_that_is_down(member, audit, scheme):
    member.listen(client=scheme)
    code, report = audit(*member.access)

    assert (code, {check["status"] for check in report["checks"]}) == (3, {"unknown"})


@pytest.mark.parametrize("version", ["3.5", pytest.param("3.4")])
def test_rewritten_secrets_pass_only_when_their_plaintext_is_gone(member, audit, capsys, version):
    snapshot = member.folder / "snapshot.db"

    def live():
        report = audit(*member.access)[1]
        return "secrets-encrypted" in ids(report, "pass"), report["secrets"][
            "unencrypted_revisions"
        ]

    def saved():
        member.etcdctl("snapshot", "save", snapshot)
        return audit(f"--snapshot={snapshot}")[0], PLAIN.encode() in snapshot.read_bytes()

    member.without("tls-min-version")
    with member.running(version=version):
        member.etcdctl("put", SECRET, text=PLAIN * 5000)
        member.etcdctl("put", f"{SECRET}-deleted", PLAIN)
        member.etcdctl("del", f"{SECRET}-deleted")
        member.etcdctl("put", SECRET, ENCRYPTED)
        member.etcdctl("put", "/registry/pods/a/b", "revision 6")
        assert live() == (False, 2)

        member.etcdctl("compact", "--physical", "4")
        assert live() == (False, 1)

        member.etcdctl("compact", "--physical", "5")
        assert live() == (True, 0)
        assert saved() == (2, True)

        advised = RULES["secrets-encrypted"].fix.rpartition("etcdscope ")[2].split()
        code = main([*advised, "--yes", "--allow-unsafe-version", *member.access])
        output = capsys.readouterr()
        assert code == 0, output
        assert saved() == (0, False)


@pytest.mark.parametrize("version", ["3.5", "3.4"])
def test_a_long_history_is_counted_without_a_watch(member, audit, monkeypatch, version):
    monkeypatch.setattr(old_values, "MAX_WATCHED_REVISIONS", 1)
    monkeypatch.setattr(old_values, "_COUNTED_KEYS", 3)
    monkeypatch.delattr(old_values, "_events")
    snapshot = member.folder / "snapshot.db"
    member.without("tls-min-version")
    with member.running(version=version):
        for _ in range(2):
            puts = "".join(f"put {SECRET}{number} {PLAIN}\n" for number in range(10))
            member.etcdctl("txn", text=f"\n{puts}\n\n")
        member.etcdctl("compact", "--physical", "3")
        for number in (0, 4, 9):
            member.etcdctl("del", f"{SECRET}{number}")
        for name, value in (("4", ENCRYPTED), ("5", PLAIN), ("5", ENCRYPTED), ("8-new", PLAIN)):
            member.etcdctl("put", SECRET + name, value)
        member.etcdctl("snapshot", "save", snapshot)
        live = audit(*member.access)[1]["secrets"]
    saved = audit(f"--snapshot={snapshot}")[1]["secrets"]

    assert live["unencrypted_revisions"] == saved["unencrypted_revisions"] == 5
    assert (live["history_partial"], saved["history_partial"]) == (True, False)


def test_a_slow_history_is_unknown_and_an_encrypted_snapshot_decides(member, audit, monkeypatch):
    monkeypatch.setattr(encryption, "HISTORY_SECONDS", 0)
    snapshot, key = member.folder / "snapshot.db", member.folder / "key.txt"
    with member.running():
        member.etcdctl("put", SECRET, PLAIN)
        member.etcdctl("put", SECRET, ENCRYPTED)
        member.etcdctl("snapshot", "save", snapshot)
        _, live = audit(*member.access)
    identity = pyrage.x25519.Identity.generate()
    key.write_text(str(identity))
    snapshot.write_bytes(pyrage.encrypt(snapshot.read_bytes(), [identity.to_public()]))

    _, saved = audit(f"--snapshot={snapshot}", f"--identity={key}")

    assert ids(live, "unknown") == ids(saved, "fail") == {"secrets-encrypted"}
