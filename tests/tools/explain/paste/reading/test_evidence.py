"""Texts of any length: few lines are kept, all are counted."""

import json

import pytest

from etcdscope.tools.explain.paste.diagnosis import diagnose
from etcdscope.tools.explain.paste.reading.evidence import MAX_LINE_BYTES, PastedText


def zap(level: str, msg: str, second: int = 0, **fields: object) -> str:
    stamp = f"2025-03-01T10:{second // 60 % 60:02}:{second % 60:02}Z"
    return json.dumps(
        {"level": level, "ts": stamp, "caller": "embed/etcd.go:1", "msg": msg, **fields}
    )


def name_of(*lines: str) -> str:
    found = diagnose(PastedText.of("\n".join(lines)))
    return found.name if found else ""


def test_lines_that_repeat_are_counted_and_not_kept() -> None:
    lines = [zap("warn", "slow fdatasync", second, took=f"1.{second}s") for second in range(900)]

    found = PastedText.of("\n".join(lines))

    assert found.total == 900
    assert len(found.lines) < 50
    assert sum(found.counts.values()) == 900


@pytest.mark.exhaustive
def test_memory_is_bounded_however_different_the_lines_are() -> None:
    found = PastedText()
    for number in range(20_000):
        word = "".join(chr(ord("g") + int(digit)) for digit in str(number))
        found.take(f"{word} {word} says {word}\n".encode())

    assert found.total == 20_000
    assert len(found.lines) <= 8_000


@pytest.mark.exhaustive
def test_a_serious_line_counts_after_a_flood_of_different_ones() -> None:
    found = PastedText()
    for number in range(20_000):
        word = "".join(chr(ord("g") + int(digit)) for digit in str(number))
        found.take(f"{word} {word} says {word}\n".encode())
    found.take(
        zap("panic", "tocommit(7) is out of range [lastIndex(0)]. Was the raft log").encode()
    )
    found.end()

    diagnosis = diagnose(found)

    assert diagnosis is not None
    assert diagnosis.name == "data-wiped"


def test_a_text_may_come_in_any_pieces() -> None:
    text = "\n".join(zap("warn", "slow fdatasync", second, took="2s") for second in range(30))
    found = PastedText()
    for start in range(0, len(text), 7):
        found.take(text[start : start + 7].encode())
    found.end()

    assert found.total == 30


def test_a_line_without_end_is_cut() -> None:
    found = PastedText()
    for _ in range(10):
        found.take(b"x" * MAX_LINE_BYTES)
    found.end()

    assert all(len(line.raw) <= MAX_LINE_BYTES for line in found.lines)


# --- several lines, one trouble ------------------------------------------------------------------


def test_a_panic_decides_over_what_was_slow_before() -> None:
    slow = zap("warn", "slow fdatasync", took="2s")
    panic = zap("panic", "tocommit(70) is out of range [lastIndex(50)]. Was the raft log corrupted")

    assert name_of(slow, panic) == "disk-rolled-back"


def test_a_slow_disk_decides_over_what_follows_from_it() -> None:
    assert (
        name_of(
            zap("warn", "apply request took too long", took="9s"),
            zap("warn", "slow fdatasync", took="7s"),
            zap("warn", "leader failed to send out heartbeat on time; took too long, leader is "
                "overloaded likely from slow disk"),
            zap("info", "raft.node: aaaaaaaaaa lost leader bbbbbbbbbb at term 7"),
        )
        == "disk-slow"
    )  # fmt: skip


def test_errors_of_a_shutdown_are_no_trouble() -> None:
    lines = [zap("info", f"{word} has begun") for word in "ghijklmnopqrstuvwxyz"]
    stop = zap("info", "received signal; shutting down", signal="terminated")
    refused = zap("warn", "prober detected unhealthy status", error="connect: connection refused")

    assert name_of(*lines, stop, refused) == "asked-to-stop"


def test_a_lost_leader_is_over_once_another_is_elected() -> None:
    lost = zap("info", "raft.node: aaaaaaaaaa lost leader bbbbbbbbbb at term 7")
    found = diagnose(
        PastedText.of(
            f"{lost}\n{zap('info', 'raft.node: aaaaaaaaaa elected leader cccccc at term 8')}"
        )
    )

    assert found is not None
    assert found.says.startswith("Leader bbbbbbbbbb was replaced by cccccc.")
    assert "the cluster has its quorum" in found.says


def test_an_unknown_error_is_never_passed_over() -> None:
    known = zap("info", "ready to serve client requests")
    found = diagnose(PastedText.of(f"{known}\n{zap('error', 'the flux capacitor broke')}"))

    assert found is not None
    assert found.name == "not-understood"
    assert "flux capacitor" in found.lines[0].text


def test_a_cluster_of_one_is_not_advised_to_remove_its_member() -> None:
    one = zap("info", "aaaaaaaaaa switched to configuration voters=(12275)")
    damaged = zap("fatal", "failed to read WAL, cannot be repaired", error="walpb: crc mismatch")

    found = diagnose(PastedText.of(f"{one}\n{damaged}"))

    assert found is not None
    assert found.members == 1
    told = " ".join(f"{step.say} {step.run}" for step in found.steps)
    assert "Restore the snapshot that you verified" in told
    assert "remove" not in told.lower()


def test_commands_are_those_of_the_place() -> None:
    line = zap("fatal", "failed to read WAL, cannot be repaired", error="walpb: crc mismatch")
    commands = {}
    for place, wrapped in {
        "k3s": f"Mar  1 10:00:00 node k3s[7]: {line}",
        "rke2": f"Mar  1 10:00:00 node rke2[7]: {line}",
        "talos": f"10.0.0.5: {line}",
        "systemd": f"Mar  1 10:00:00 node etcd[7]: {line}",
    }.items():
        found = diagnose(PastedText.of(wrapped))
        assert found is not None
        assert found.place == place
        commands[place] = " ".join(step.run for step in found.steps)

    assert "systemctl stop k3s" in commands["k3s"]
    assert "rke2 server --cluster-reset" in commands["rke2"]
    assert "talosctl" in commands["talos"]
    assert "systemctl stop etcd" in commands["systemd"]


def test_members_that_only_the_new_store_knows_are_old_ones_if_nobody_answers_there() -> None:
    """A young cluster of 3.6 writes the same line about all its members."""
    only_new = "Detected member only in v3store but missing in v2store"
    member = "{ID:%s RaftAttributes:{PeerURLs:[https://10.0.0.%s:2380] IsLearner:false}}"
    lines = [zap("info", only_new, member=member % (letter * 9, letter)) for letter in "12"]
    refused = "dial tcp 10.0.0.1:2380: connect: no route to host"
    silent = zap("warn", "prober detected unhealthy status", peer="1" * 9, error=refused)
    silent = silent.replace('"peer"', '"remote-peer-id"')

    assert name_of(*lines) == "members-in-new-store-only"
    assert name_of(*lines, silent) == "removed-members-return"
