"""`check`, `audit` and `upgrade` on several clusters, as far as no cluster is contacted."""

import asyncio
import json
import logging
import os
import socket
import threading
from pathlib import Path

import jsonschema
import pytest

from etcdscope.cli import fleet as running
from etcdscope.cli import main
from etcdscope.cli.configuration.file import Configuration
from etcdscope.cli.configuration.fleet import NamedClusters, fleet_of
from etcdscope.cli.flags.access import Cluster
from etcdscope.cli.process.logging_setup import open_log
from etcdscope.output.terminal.fleet_lines import ClusterLine

SCHEMAS = Path(__file__).parents[2] / "schemas"
COMMANDS = ["check", "audit", "upgrade --to 3.6"]
ONE = Cluster(endpoints=["127.0.0.1:1"])


@pytest.fixture
def broken(tmp_path):
    """A file whose two clusters fail before they are contacted."""
    path = tmp_path / "fleet.toml"
    path.write_text("[clusters.b]\nendpoints = '127.0.0.1:1'\ncacert = 'gone.crt'\n[clusters.a]\n")
    return path


def contexts(path, *names):
    path.write_text(json.dumps({"contexts": [{"name": name, "context": {}} for name in names]}))
    return path


def examined(examine, **clusters):
    return running.examine_all(NamedClusters(clusters, Configuration()), examine, str)


@pytest.mark.parametrize("command", COMMANDS)
def test_each_cluster_gets_a_line_with_its_own_error(command, broken, capsys):
    assert main([*command.split(), "--config", str(broken)]) == 3

    a, b = capsys.readouterr().out.splitlines()
    assert a.startswith("▒ a: ")
    assert "give endpoints" in a
    assert b.startswith("▒ b: ")
    assert "gone.crt: no such file" in b


@pytest.mark.parametrize("command", COMMANDS)
def test_the_json_of_a_failed_cluster_follows_the_schema(command, broken, capsys):
    assert main([*command.split(), "--json", "--config", str(broken)]) == 3

    objects = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert [one["cluster_name"] for one in objects] == ["a", "b"]
    schema = json.loads((SCHEMAS / f"{command.split()[0]}.schema.json").read_text())
    for one in objects:
        jsonschema.validate(one, schema)


def test_sarif_is_one_log_with_a_run_for_each_cluster(broken, capsys):
    assert main(["audit", "--sarif", "--config", str(broken)]) == 3

    runs = json.loads(capsys.readouterr().out)["runs"]
    assert [run["automationDetails"]["id"] for run in runs] == ["etcdscope/a/", "etcdscope/b/"]
    assert not any(run["invocations"][0]["executionSuccessful"] for run in runs)


def test_a_file_of_service_discovery_that_cannot_be_read_is_not_passed_over(tmp_path, capsys):
    (tmp_path / "eu.json").write_text('[{"targets": ["127.0.0.1:1"], "labels": {"cluster": "eu"}}]')
    (tmp_path / "us.json").write_text('[{"targets": ')
    config = tmp_path / "fleet.toml"
    config.write_text(
        f"[defaults]\ncacert = '{{cluster}}.crt'\n[file-sd.all]\nfiles = ['{tmp_path}/*.json']\n"
    )

    assert main(["check", "--config", str(config)]) == 3

    problem, eu = capsys.readouterr().out.splitlines()
    assert "(file-sd): " in problem
    assert "us.json" in problem
    assert "eu: " in eu
    assert "eu.crt" in eu


@pytest.mark.parametrize(
    ("codes", "order", "worst"),
    [("0312", "2130", 2), ("031", "130", 1), ("03", "30", 3), ("00", "00", 0)],
)
def test_a_known_fault_is_worse_than_an_unknown_state(codes, order, worst, capsys):
    results = {f"c{place}\n": int(code) for place, code in enumerate(codes)}

    code = running.print_fleet(results, lambda code: ClusterLine(code, str(code)), None, "never")

    assert code == worst
    assert "".join(line[-1] for line in capsys.readouterr().out.splitlines()) == order


@pytest.mark.parametrize(
    ("words", "complaint"),
    [
        ("check --config FILE --endpoints 127.0.0.1:1", "--endpoints applies to one cluster"),
        ("check --config FILE --debug-pod", "--debug-pod applies to one cluster"),
        ("audit --config FILE --verbose", "--verbose applies to one cluster"),
        ("upgrade --to 3.6 --config FILE --snapshot db", "--snapshot applies to one cluster"),
        ("check --all-contexts --kubeconfig KUBE --user root:secret", "--user cannot be combined"),
        ("check --all-contexts --kubeconfig KUBE --context a", "--context cannot be combined"),
        ("audit --all-contexts --kubeconfig KUBE --config FILE", "--config cannot be combined"),
        ("check --all-contexts --kubeconfig KUBE", "has no context"),
    ],
)
def test_a_flag_of_one_cluster_is_refused(words, complaint, broken, tmp_path, capsys):
    files = {"FILE": str(broken), "KUBE": str(contexts(tmp_path / "kubeconfig"))}

    assert main([files.get(word, word) for word in words.split()]) == 3

    printed = capsys.readouterr()
    assert complaint in printed.err
    assert not printed.out


def test_all_contexts_are_those_of_every_file_in_kubeconfig(tmp_path, monkeypatch):
    files = (
        contexts(tmp_path / "1", "b", "a"),
        tmp_path / "gone",
        contexts(tmp_path / "2", "c", "a"),
    )
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(map(str, files)))

    fleet = fleet_of(Cluster(namespace="shop"), Configuration(), all_contexts=True, for_one={})

    assert fleet.clusters == {name: Cluster(namespace="shop", context=name) for name in "abc"}


def test_no_cluster_gets_the_password_that_is_exported_for_one(monkeypatch):
    monkeypatch.setenv("ETCDCTL_USER", "root:secret")

    async def password(settings):
        return settings.access.security.password

    assert examined(password, a=ONE, b=ONE) == {"a": "", "b": ""}


def test_a_bug_in_one_cluster_is_logged_with_its_name_and_spoils_no_other(capsys):
    async def examine(settings):
        logging.getLogger("etcdscope").warning("100% sure")
        return {"b": "fine"}[settings.name]

    open_log()
    assert examined(examine, a=ONE, b=ONE) == {"a": "etcdscope failed; see its log.", "b": "fine"}

    logged = capsys.readouterr().err
    assert "a: the command failed" in logged
    assert "KeyError" in logged
    assert "b: 100% sure" in logged


def test_lookups_that_hang_delay_neither_another_cluster_nor_the_end(monkeypatch):
    released = threading.Event()
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *_: host == "b" or released.wait(30))

    async def examine(settings):
        look_up = asyncio.get_running_loop().getaddrinfo
        if settings.name == "a":
            lookups = [asyncio.create_task(look_up("a", 1)) for _ in range(40)]
            await answered.wait()
            return any(lookup.done() for lookup in lookups)
        await look_up("b", 1)
        answered.set()
        return "found"

    answered = asyncio.Event()
    try:
        assert examined(examine, a=ONE, b=ONE) == {"a": False, "b": "found"}
    finally:
        released.set()


def test_a_certificate_that_cannot_be_read_in_time_spoils_no_other_cluster(tmp_path, monkeypatch):
    monkeypatch.setattr(running, "FILES_SECONDS", 1.0)
    os.mkfifo(pipe := tmp_path / "ca.crt")

    async def examine(_settings):
        return "fine"

    results = examined(examine, a=Cluster(endpoints=ONE.endpoints, cacert=str(pipe)), b=ONE)
    os.close(os.open(pipe, os.O_RDWR))  # ends the thread that waits for it

    assert results == {"a": "its files could not be read in 1 s.", "b": "fine"}
