"""The dry run knows the checks at a start only for the series whose source was read."""

import os

import pytest
from tests.agent.sources.next_start.test_launch import MANIFEST, POD, host_with

from etcdscope.agent.sources.next_start import dry_run
from etcdscope.agent.sources.next_start.target import StartTarget
from etcdscope.model.cluster import Member
from etcdscope.model.records import replace

UNKNOWN = "how etcd 3.8, which etcdscope does not know, would start m1"


@pytest.mark.parametrize(
    ("version", "reasons"),
    [
        ((3, 8, 0), []),
        ((3, 7, 5), []),
        ((3, 6, 18), ["would run etcd 3.8 in a cluster of 3.6"]),
    ],
)
def test_the_flags_of_a_newer_series_are_not_checked(tmp_path, monkeypatch, version, reasons):
    pod = POD.replace("3.6.5", "3.8.0").replace("--name=$(NODE)", "--a-flag-of-the-future")
    running = replace(host_with(tmp_path, {MANIFEST: pod}), in_pod=True)
    monkeypatch.setattr(dry_run, "running_etcd", lambda _: running)
    member = Member("a1", "m1", (), ())

    result = dry_run.dry_run(
        StartTarget(member, pid=os.getpid(), version=version, cluster_minor=version[1])
    )

    assert UNKNOWN in result.unseen
    assert [fault.reason.partition(".yaml ")[2] for fault in result.faults] == reasons
