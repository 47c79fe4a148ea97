"""People pipe whole logs in: what every member writes, and what is long over, hides no cause."""

import gzip
import json
from pathlib import Path

import pytest
from tests.tools.explain.paste.test_cases import WRAPPINGS, answer, steps
from tests.tools.explain.paste.test_kinds import KINDS

LOGS = Path(__file__).parents[3] / "recorded" / "logs"
RUNNING = [one for one in KINDS if str(one.id).startswith("running-")]
VERSIONS = ("3.4.23-capnslog", "3.4.23-zap", "3.5.30", "3.6.14")
REFUSED = "dial tcp 10.0.0.2:2380: connect: connection refused"


def start_of(version: str) -> str:
    """Return what a healthy member writes until it has joined its cluster."""
    text = gzip.decompress((LOGS / f"{version}.baseline-no-fault.log.gz").read_bytes()).decode()
    return text[: text.index("\n", text.index("published ")) + 1]


def line(message: str, at: str = "10:00:00", **fields: str) -> str:
    said = {"level": "warn", "ts": f"2025-03-01T{at}.000Z", "caller": "etcdserver/server.go:1"}
    return json.dumps(said | {"msg": message} | fields, separators=(",", ":")) + "\n"


@pytest.mark.parametrize("version", VERSIONS)
def test_a_healthy_start_is_no_trouble(version: str) -> None:
    assert answer(start_of(version)).name == "nothing-wrong"


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("version", ["3.5.30", "3.6.14"])
@pytest.mark.parametrize(("text", "name", "words"), RUNNING)
def test_a_start_hides_no_cause(version: str, text: str, name: str, words: str) -> None:
    found = answer(start_of(version) + text)

    assert found.name == name
    assert words in steps(found)


def test_words_of_a_log_are_nobodys_question() -> None:
    flags = line("starting an etcd server", level="info", flags="max-cpu-set: 2, all peers")

    assert answer(flags + start_of("3.5.30")).name == "nothing-wrong"


@pytest.mark.parametrize("wrapping", WRAPPINGS)
def test_many_harmless_errors_hide_no_other_of_the_same_message(wrapping: str) -> None:
    peer = {"remote-addr": "10.0.0.9:4444", "server-name": "etcd.kube-system.svc.cluster.local"}
    errors = [*["EOF"] * 20, "x509: certificate has expired or is not yet valid"]
    lines = (line("rejected connection on client endpoint", **peer, error=one) for one in errors)

    found = answer("\n".join(WRAPPINGS[wrapping](one.strip()) for one in lines))

    assert found.name == "certificates-expired"


@pytest.mark.parametrize(
    ("slow_at", "name"), [("03:00:00", "peer-lost"), ("09:59:00", "disk-slow")]
)
def test_what_goes_on_weighs_more_than_what_ended_hours_ago(slow_at: str, name: str) -> None:
    lost = line("prober detected unhealthy status", error=REFUSED)

    assert answer(line("slow fdatasync", slow_at, took="1.2s") + lost * 200).name == name


def test_an_alarm_that_was_disarmed_is_over() -> None:
    raised, disarmed = (line(f"alarm {one}", alarm="NOSPACE") for one in ("raised", "disarmed"))

    assert "It is over" in answer(raised + disarmed).says
    assert "It is over" not in answer(raised + disarmed + raised).says


def test_the_only_member_is_restored_and_never_replaced() -> None:
    alone = line("starting an etcd server", **{"initial-cluster": "a=https://10.0.0.1:2380"})

    told = steps(answer(f"{alone}panic: page 1938 already freed"))

    assert "snapshot restore" in told
    assert "--bump-revision" in told
    assert "member add" not in told


def test_a_member_that_serves_again_is_not_condemned() -> None:
    panic, start = "panic: invalid freelist page: 3, page type is leaf\n", start_of("3.5.30")

    assert "It is over" in answer(panic + start).says
    assert "It is over" not in answer(panic + start + panic).says


def test_the_error_of_a_start_script_is_no_all_clear() -> None:
    found = answer(start_of("3.5.30") + "etcd 09:00:00.12 ERROR ==> something new broke")

    assert found.name == "chart-script-fails"


def test_a_volume_is_deleted_last_and_only_beside_a_majority() -> None:
    told = steps(answer("/opt/bitnami/etcd/bin/etcd\npanic: invalid freelist page: 3"))

    order = [
        told.index(one) for one in ("endpoint health", "backup", "member remove", "delete pvc")
    ]
    assert order == sorted(order)


def test_a_refused_change_of_members_yields_to_its_reason() -> None:
    refused = line("rejecting member add request", error="etcdserver: unhealthy cluster")
    lost = line("prober detected unhealthy status", error=REFUSED)

    assert answer(lost * 200 + refused).name == "peer-lost"
    assert answer(refused).name == "membership-change-refused"


@pytest.mark.parametrize(
    ("at", "name"), [("09:59:00", "heartbeats-late"), ("09:59:56", "name-unresolved")]
)
def test_a_prober_that_fell_silent_yields_to_what_goes_on(at: str, name: str) -> None:
    lost = line("prober detected unhealthy status", at, error="dial tcp: lookup m2: no such host")

    assert answer(lost + line("leader failed to send out heartbeat on time") * 200).name == name


def mismatch(peer: str, cluster: str = "c2") -> str:
    ids = {
        "remote-peer-id": peer,
        "remote-peer-cluster-id": cluster,
        "local-member-cluster-id": "c1",
    }
    return line("request sent was ignored by remote peer due to cluster ID mismatch", **ids)


ACTIVE = line("peer became active", **{"level": "info", "peer-id": "a3"})


@pytest.mark.parametrize(
    ("text", "says"),
    [
        pytest.param(
            mismatch("a2") + mismatch("a3"), "This member is in the wrong cluster", id="alone"
        ),
        pytest.param(
            ACTIVE + mismatch("a2"), "The peer a2 is in the wrong cluster", id="one of two"
        ),
        pytest.param(mismatch("a2") * 2, "", id="one against one"),
        pytest.param(mismatch("a2") + mismatch("a3", "c3"), "", id="three clusters"),
        pytest.param(ACTIVE + line("starting an etcd server") + mismatch("a2"), "", id="restarted"),
    ],
)
def test_the_stranger_is_named_only_where_the_log_shows_it(text: str, says: str) -> None:
    told = answer(text).says

    assert says in told
    assert told.count("wrong cluster") == bool(says)


@pytest.mark.parametrize(
    ("took", "at", "name"),
    [
        ("112.5ms", "0{}:00:00", "reads-rarely-slow"),
        ("112.5ms", "00:00:0{}", "small-requests-slow"),
        ("1.12s", "0{}:00:00", "small-requests-slow"),
    ],
)
def test_slow_reads_are_harmless_while_rare_and_short(took: str, at: str, name: str) -> None:
    read = {"took": took, "prefix": "read-only range ", "response": "size:6"}
    text = "".join(line("apply request took too long", at.format(n), **read) for n in range(9))

    assert answer(text).name == name


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("version", ["3.4", "3.5"])
@pytest.mark.parametrize(
    ("log", "name"),
    [
        ("kill-leader.other", "peer-lost"),
        ("terminate-follower.other", "peer-lost"),
        ("disk-hang-leader.other", "leader-replaced"),
        ("slow-disk-leader-0.3.hit", "heartbeats-late"),
        ("restart-loop-follower.hit", "restarts-without-reason"),
        ("restart-loop-follower.other", "peer-comes-and-goes"),
        ("forced-alone-follower.hit", "forced-new-cluster"),
    ],
)
def test_a_fault_under_load_is_named_and_not_its_aftermath(
    version: str, log: str, name: str
) -> None:
    """``bench.pasted`` recorded the logs: of the member that was hit, or of another one."""
    found = answer(str(LOGS.with_name("faults") / f"{version}.{log}.log.gz"))

    assert found.name == name
    assert "It is over" not in found.says


def test_the_last_of_many_elections_names_the_leaders() -> None:
    start = line("starting an etcd server", level="info")
    said = "raft.node: a0 changed leader from b{} to c{} at term 7"
    text = "".join(start + line(said.format(n, n), level="info") for n in range(9))

    assert answer(text).says.startswith("Leader b8 was replaced by c8.")


@pytest.mark.parametrize(("slow", "name"), [(2, "leader-replaced"), (200, "small-requests-slow")])
def test_without_times_an_election_excuses_only_a_few_slow_requests(slow: int, name: str) -> None:
    election = "etcd[7]: raft.node: a0 changed leader from b1 to c2 at term 7\n"
    waits = "etcd[7]: timed out waiting for read index response\n"

    assert answer(election + waits * slow).name == name


@pytest.mark.parametrize(
    ("day", "name"), [("Feb 29", "leader-replaced"), ("Mar  1", "small-requests-slow")]
)
def test_times_without_a_year_tell_what_followed_an_election(day: str, name: str) -> None:
    election = "Feb 29 10:00:00 cp1 etcd[7]: raft.node: a0 changed leader from b1 to c2 at term 7\n"
    waits = f"{day} 10:00:03 cp1 etcd[7]: timed out waiting for read index response\n"

    assert answer(election + waits * 200).name == name


def test_the_tail_of_a_restart_loop_asks_for_the_run_before() -> None:
    log = LOGS.with_name("faults") / "3.5.restart-loop-follower.hit.log.gz"
    found = answer("\n".join(gzip.decompress(log.read_bytes()).decode().splitlines()[-20:]))

    assert "how the previous run ended" in steps(found)


def test_a_crash_loop_that_k0s_logs_as_info_is_no_all_clear() -> None:
    said = ("Starting to supervise", "flag provided but not defined: -nmae", "respawning in 5s")
    run = "".join(f'time="2024-11-05 12:49:05" level=info msg="{s}" component=etcd\n' for s in said)

    assert answer(run * 30).name == "flag-unknown"


@pytest.mark.parametrize(("at", "over"), [("11:00:00", True), ("09:00:00", False)])
def test_an_older_line_ends_nothing_wherever_it_stands(at: str, over: bool) -> None:
    text = line("alarm raised", alarm="NOSPACE") + line("alarm disarmed", at, alarm="NOSPACE")

    assert ("It is over" in answer(text).says) == over


def test_the_return_of_one_peer_leaves_another_lost() -> None:
    one, other = ({"peer-id": peer} for peer in ("7a2941ce0b6778fb", "72ce3f9fe45aa2a0"))
    lost = "peer became inactive (message send to peer failed)"
    log = (
        line(lost, **one) + line(lost, **other) + line("peer became active", level="info", **other)
    )

    assert answer(log).says.startswith("This member cannot reach a peer")
    assert answer(log + line("peer became active", level="info", **one)).says.startswith(
        "It is over"
    )


def test_a_handover_is_no_outage() -> None:
    said = (
        "1308b892 [term 2] received MsgTimeoutNow from 14a73f6b and starts an election",
        "1308b892 [logterm: 2, index: 26] sent MsgVote request to 14a73f6b at term 3",
        "raft.node: 1308b892 lost leader 14a73f6b at term 3",
        "raft.node: 1308b892 elected leader 1308b892 at term 3",
    )
    lines = [line(one, level="info") for one in said]

    assert "--force-new-cluster" not in str(answer("".join(lines)))
    assert answer("".join(lines[:-1])).name == "election-without-end"
