"""Answers recorded from real releases, as etcdctl printed them: the fields are etcd's own."""

import json
from pathlib import Path
from typing import Any

import pytest
from google.protobuf.json_format import ParseDict

from etcdscope.clients.etcd import answers
from etcdscope.clients.etcd.proto import Message, message
from etcdscope.model.knowledge.version import version_of

RECORDED = Path(__file__).parents[2] / "recorded" / "grpc"
VERSIONS = ["3.4.23", "3.5.30", "3.6.14", "3.7.1"]


def recorded(version: str, name: str) -> Any:  # JSON
    return json.loads((RECORDED / version / f"{name}.json").read_text())


def as_message(name: str, told: dict[str, Any]) -> Message:
    return ParseDict(told, message(name)(), ignore_unknown_fields=True)


@pytest.mark.parametrize("version", VERSIONS)
def test_status_is_read(version: str) -> None:
    reported = recorded(version, "endpoint-status")[0]["Status"]

    status = answers.status(as_message("StatusResponse", reported))

    assert status.version == version
    assert status.member_id == f"{reported['header']['member_id']:x}"
    assert status.cluster_id == f"{reported['header']['cluster_id']:x}"
    assert status.leader == f"{reported['leader']:x}"
    assert (status.db_bytes, status.db_in_use_bytes) == (
        reported["dbSize"],
        reported["dbSizeInUse"],
    )
    assert (status.raft_index, status.raft_term) == (reported["raftIndex"], reported["raftTerm"])
    assert status.raft_applied_index == reported["raftAppliedIndex"]
    assert status.errors == ()
    assert not status.is_learner


def test_status_of_3_6_also_has_the_quota_and_the_storage_version() -> None:
    rows = [recorded(version, "nospace.endpoint-status")[0]["Status"] for version in VERSIONS]

    read = [answers.status(as_message("StatusResponse", row)) for row in rows]

    assert [it.db_quota for it in read] == [None, None, 4_194_304, 2_147_483_648]
    assert [it.storage_version for it in read] == ["", "", "3.6.0", "3.7.0"]


@pytest.mark.parametrize("version", VERSIONS)
def test_status_carries_raised_alarms(version: str) -> None:
    reported = recorded(version, "nospace.endpoint-status")[0]["Status"]

    (error,) = answers.status(as_message("StatusResponse", reported)).errors

    assert "NOSPACE" in error


def test_an_absent_number_is_zero_unless_the_version_lacks_it() -> None:
    new = answers.status(message("StatusResponse")(version="3.6.0"))
    old = answers.status(message("StatusResponse")(version="3.3.27"))

    assert (new.leader, new.raft_applied_index, new.db_in_use_bytes, new.db_quota) == ("", 0, 0, 0)
    assert (old.leader, old.raft_applied_index, old.db_in_use_bytes, old.db_quota) == (
        "", None, None, None,
    )  # fmt: skip


@pytest.mark.parametrize("version", VERSIONS)
def test_members_are_read(version: str) -> None:
    reported = recorded(version, "member-list")

    read = answers.membership(as_message("MemberListResponse", reported), linearizable=True)

    assert read.list.linearizable
    assert [member.id for member in read.list.members] == [
        f"{row['ID']:x}" for row in reported["members"]
    ]
    assert all(member.started and member.client_urls for member in read.list.members)


@pytest.mark.parametrize("version", VERSIONS)
def test_hashes_are_read(version: str) -> None:
    reported = recorded(version, "endpoint-hashkv")[0]["HashKV"]

    read = answers.hash_kv(as_message("HashKVResponse", reported), version_of(version))

    assert read.hash == reported["hash"]
    assert read.compact_revision == reported["compact_revision"]
    assert read.hash_revision == reported.get("hash_revision")
