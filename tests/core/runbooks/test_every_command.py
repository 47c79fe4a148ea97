"""What holds for the command of every step: it ends, has the right port, and connects alike."""

import re
import shlex
from functools import cache
from pathlib import Path

import pytest
from tests.core.runbooks.simulation import cluster_of, member
from tests.tools.explain.paste.advice import PLACES, commands
from tests.tools.upgrade.checks.facts import READY, running, started, stored

from etcdscope.agent.sources.kubernetes.discovery import DiscoveredEtcd
from etcdscope.agent.wiring.access import EtcdRoute
from etcdscope.agent.wiring.connection import connection_of
from etcdscope.agent.wiring.settings import Settings
from etcdscope.cli.command_tree import app, extend
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.clients.etcd.settings import Access, Security
from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import look_alike_pairs
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.core.runbooks.timeouts import with_timeouts
from etcdscope.model.cluster import Alarm
from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.tools.audit.rules import RULES
from etcdscope.tools.explain.answers import answer_text
from etcdscope.tools.upgrade.checks.judge import evaluate_upgrade
from etcdscope.tools.upgrade.command import with_deployment

ENDPOINTS = "https://10.0.0.1:12379"
SECURITY = Security(Path("/ca"), Path("/crt"), Path("/key"), user="admin", password="secret")
ACCESS = Access((ENDPOINTS,), SECURITY, metrics_urls=(("", "http://{host}:12381"),))
KUBERNETES = KubernetesSettings(kubeconfig=Path("/kubeconfig"), context="prod")
DIRECT = connection_of(EtcdRoute(ACCESS), Settings(access=ACCESS), {})
DISCOVERED = connection_of(
    EtcdRoute(ACCESS, found=DiscoveredEtcd()), Settings(access=ACCESS, kubernetes=KUBERNETES), {}
)
BLANKS = {
    "member_id": "a2",
    "endpoint": ENDPOINTS,
    "endpoints": ENDPOINTS,
    "leader_url": ENDPOINTS,
    "revision": "7",
}
USUAL_PORT = re.compile(r"\b23(?:79|80|81)\b")

CALL = r"(?:^|[;&|(] ?|\bdo |\buntil |\bsudo |\btime |-- )(?:\w+=\S+ )*"
ARGUMENTS = r"[^;|&]*"
# Each pattern fits a call that can wait for ever.
ENDLESS = (
    r"(?<!timeout 10 )openssl s_client",
    rf"{CALL}(?:nc|ncat) (?!{ARGUMENTS}-w \d)",
    rf"{CALL}curl (?!{ARGUMENTS}-s?m \d)",
    rf"{CALL}(?:ping|arping|mtr) (?!{ARGUMENTS}-[a-z]*c \d)",
    rf"{CALL}(?:ssh|scp) (?!{ARGUMENTS}ConnectTimeout)",
    rf"{CALL}(?:grpcurl|iperf3?|socat|tcpdump|telnet|wget) ",
    rf"(?<!TIMEOUT=15m )\betcdctl (?!{ARGUMENTS}-timeout){ARGUMENTS}snapshot save",
    rf"\betcdctl {ARGUMENTS}\b(?:elect|keep-alive|lock|make-mirror|watch) ",
    r"\b(?:kubectl|oc) (?:(?! -- | rsh )[^;|&])*\b(?:get|logs) [^;|&]*(?:-w|--watch|-f|--follow)\b",
    rf"\b(?:kubectl|oc) {ARGUMENTS}(?<!-)\b(?:drain|rollout status|wait) (?!{ARGUMENTS}--timeout)",
    r"\buntil (?:(?!\|\| exit 1).)*?; done",
)


def on_other_ports(number, **facts):
    host = f"https://10.0.0.{number}"
    return member(number, endpoint=f"{host}:12379", peer_url=f"{host}:12380", **facts)


HEALTHY = cluster_of(*map(on_other_ports, (1, 2, 3)))
FULL = replace(HEALTHY, alarms=(Alarm("NOSPACE", "a1"),))
ONE_DOWN = cluster_of(on_other_ports(1), on_other_ports(2, up=False), on_other_ports(3))


@cache
def of_incidents(platform, connection=DIRECT):
    """Return the commands of all runbooks and their variants, and of the tests between causes."""
    tests = tuple(Step("", pair.run) for pair in look_alike_pairs().values())
    runbooks = (tests, *(one for detector in DETECTORS for one in detector.all_runbooks))
    steps = (
        step
        for runbook in runbooks
        for cluster in (HEALTHY, FULL, ONE_DOWN)
        for step in cause_runbook(platform, cluster, runbook, BLANKS, connection=connection)
    )
    return sorted({step.run.partition("   # ")[0] for step in steps if step.run})


def of_upgrades(connection):
    traps = {"options": started({"enable-v2": "true"}), "stored": stored(m2=True, removed=False)}
    cases = (
        READY,
        replace(READY, verdict=running("3.4.20"), release=(3, 7, 0)),
        replace(READY, verdict=running("3.5.30"), **traps),
        replace(READY, verdict=running("3.6.5"), release=(3, 5, 33)),
    )
    reports = (evaluate_upgrade(with_deployment(one, connection=connection)) for one in cases)
    return [s.run for r in reports for part in (r, *r.checks) for s in part.steps if s.run]


def of_audits(connection):
    fixes = (connection.repeated_in(rule.fix) for rule in RULES.values())
    return [command for fix in fixes for command in re.findall(r"etcdscope .*", fix)]


def own_calls(connection):
    """Return the words of each etcdscope command that connects, unless it is for another host."""
    runs = (*of_incidents("", connection), *of_upgrades(connection), *of_audits(connection))
    calls = (call for run in runs for call in re.findall(r"(?<!sudo )\betcdscope [^;|]*", run))
    offline = re.compile(r"etcdscope (?:backup verify|explain|inspect|logs|registry diff|report)\b")
    return [shlex.split(call)[1:] for call in sorted(set(calls)) if not offline.match(call)]


def parsed_cluster(words):
    extend()
    _, bound, _ = app.parse_args(words, exit_on_error=False, print_error=False)
    return bound.arguments["cluster"]


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("platform", PLACES)
def test_every_command_ends_by_itself(platform):
    runs = (*commands(platform), *of_incidents(platform), *of_upgrades(DIRECT))

    assert [run for run in runs if any(re.search(one, run) for one in ENDLESS)] == []


def test_a_command_gets_its_timeout_only_once():
    limited = [*map(with_timeouts, of_incidents("docker"))]

    assert limited == of_incidents("docker")


def test_no_step_of_an_incident_assumes_a_port():
    assert [run for run in of_incidents("systemd") if USUAL_PORT.search(run)] == []


def test_metrics_are_fetched_from_the_port_that_the_user_gave():
    urls = {url for run in of_incidents("") for url in re.findall(r"^curl .* (\S+/metrics)", run)}

    assert urls == {"http://10.0.0.1:12381/metrics"}


@pytest.mark.parametrize(
    ("dialed", "tested"), [("12380", "12380"), ("2380", "2380"), ("2379", "2380")]
)
def test_the_steps_for_a_pasted_log_test_the_peer_port_in_it(dialed, tested):
    page = answer_text(
        '{"level":"warn","ts":"2026-03-01T10:00:00.000Z","caller":"rafthttp/probing_status.go:68",'
        '"msg":"prober detected unhealthy status","remote-peer-id":"91bc3c398fb3c146",'
        f'"error":"dial tcp 10.0.0.2:{dialed}: i/o timeout"}}'
    )

    assert {step.run.split()[-1] for step in page.runbook if step.run.startswith("nc ")} == {tested}


@pytest.mark.exhaustive
def test_every_etcdscope_command_has_the_endpoints_and_credentials():
    calls = own_calls(DIRECT)

    assert {"backup", "check", "defrag", "fix", "ok-to-stop", "upgrade"} <= {w[0] for w in calls}
    for words in calls:
        flags = parsed_cluster(words)
        given = (flags.cacert, flags.cert, flags.key, flags.user, flags.password)
        assert given == ("/ca", "/crt", "/key", "admin", None), words
        assert flags.endpoints, words


@pytest.mark.exhaustive
def test_every_etcdscope_command_has_the_kubernetes_context():
    for words in own_calls(DISCOVERED):
        flags = parsed_cluster(words)
        given = (flags.kubeconfig, flags.context, flags.cert, flags.user, flags.endpoints)
        assert given == (Path("/kubeconfig"), "prod", "/crt", "admin", None), words


@pytest.mark.exhaustive
@pytest.mark.parametrize("login", ['user = "admin"\npassword = "secret"', 'user = "admin:secret"'])
def test_every_etcdscope_command_finds_a_password_in_the_configuration(login, tmp_path):
    (file := tmp_path / "fleet.toml").write_text(
        f'[clusters.a]\nendpoints = ["a:1"]\n[clusters.b]\nendpoints = ["{ENDPOINTS}"]\n{login}\n'
    )
    settings, _ = settings_of(parsed_cluster(["check", "--config", str(file), "--cluster", "b"]))

    for words in own_calls(connection_of(EtcdRoute(settings.access), settings, {})):
        again, _ = settings_of(parsed_cluster(words))
        assert (again.name, again.access.security.password) == ("b", "secret"), words
        assert "secret" not in words


def test_every_etcdctl_command_has_the_endpoints_and_credentials():
    runs = (*of_incidents(""), *of_upgrades(DIRECT))
    calls = [run for run in runs if re.search(r"\betcdctl (?!snapshot restore)", run)]
    wanted = ("ENDPOINTS=", "CACERT=/ca", "CERT=/crt", "KEY=/key", "USER=${ETCDCTL_USER:-admin}")

    assert calls
    assert [run for run in calls if not all(f"ETCDCTL_{one}" in run for one in wanted)] == []
    assert [run for run in runs if "secret" in run.replace("secrets", "")] == []


def test_an_upgrade_uses_etcdscope_to_save_and_before_each_restart():
    runs = "\n".join(of_upgrades(DIRECT))

    assert "etcdscope backup save . --name before-3.6" in runs
    assert re.search(r"etcdscope ok-to-stop MEMBER .*\nsystemctl stop etcd", runs)
    assert not re.search("snapshot save|endpoint health", runs)


def runs_of(cause, cluster, variant=""):
    (detector,) = (one for one in DETECTORS if one.id == cause)
    runbook = detector.runbook_variants.get(variant, detector.runbook)
    return "\n".join(step.run for step in cause_runbook("", cluster, runbook, BLANKS))


@pytest.mark.parametrize(
    ("cause", "cluster", "check"),
    [
        ("certificate-expiring", HEALTHY, "ok-to-stop MEMBER --wait 5m"),
        ("file-descriptors-exhausted", HEALTHY, "ok-to-stop m2"),
        ("member-down", ONE_DOWN, "ok-to-stop m2"),
    ],
)
def test_ok_to_stop_precedes_a_restart_or_a_replacement(cause, cluster, check):
    assert f"etcdscope {check} --endpoints " in runs_of(cause, cluster).split("systemctl stop")[0]


@pytest.mark.parametrize(
    ("cause", "cluster"),
    [
        ("certificate-expiring", cluster_of(member(1))),
        ("certificate-expired", replace(HEALTHY, leader_id="")),
        ("wal-corrupt", cluster_of(member(1), member(2, wal_deleted=True), member(3))),
    ],
)
def test_ok_to_stop_is_not_asked_where_it_would_refuse_the_repair(cause, cluster):
    runs = runs_of(cause, cluster)

    assert "systemctl" in runs
    assert "ok-to-stop" not in runs
