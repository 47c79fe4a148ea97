"""The history as remote write requests."""

from math import isnan
from typing import Any

from tests.agent.store.evaluations import Cluster

from etcdscope.agent.store.remote_write import HistoryExporter, _message, write_request
from etcdscope.agent.store.sampler import SampleStep, SeriesKey
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Histogram, Observation, Reading
from etcdscope.model.signal import TABLE
from etcdscope.model.source import SourceName

STEP = SampleStep(
    359_066_000,  # 1 795 330 000 s
    {SeriesKey("8e9e", "db_bytes", ""): 4096.0},
    {SeriesKey("8e9e", "raft_state", ""): "leader"},
    {SeriesKey("8e9e", "wal_fsync", "", "0.1 inf"): Histogram((0.1, float("inf")), (3, 4), 0.5)},
)
INCIDENT = Incident(
    id="i1",
    cluster="cdf8",
    cause="wal-fsync-slow",
    subject=Subject.member("8e9e"),
    severity=Severity.WARNING,
    summary="m1's disk is slow",
    confidence=1.0,
    since=0.0,
    opened_at=0.0,
    names={"8e9e": "m1"},
)


def series(*requests: bytes) -> list[tuple[dict[str, str], list[tuple[int, float]]]]:
    """Return the labels and samples in joined requests."""
    request: Any = _message("WriteRequest").FromString(b"".join(requests))
    return [
        (
            {label.name: label.value for label in one.labels},
            [(sample.timestamp, sample.value) for sample in one.samples],
        )
        for one in request.timeseries
    ]


def test_every_kind_of_signal_becomes_series() -> None:
    found = series(write_request("prod", STEP, [INCIDENT]))

    values = {
        (labels.pop("__name__").removeprefix("etcdscope_history_"), *sorted(labels.items())): value
        for labels, ((_, value),) in found
    }
    of = ("cluster", "prod"), ("member", "8e9e")
    assert values == {
        ("db_bytes", *of): 4096,
        ("raft_state", *of, ("value", "leader")): 1,
        ("wal_fsync_bucket", of[0], ("le", "0.1"), of[1]): 3,
        ("wal_fsync_bucket", of[0], ("le", "+Inf"), of[1]): 4,
        ("wal_fsync_count", *of): 4,
        ("wal_fsync_sum", *of): 0.5,
        (
            "incident",
            ("cause", "wal-fsync-slow"),
            of[0],
            ("incident", "i1"),
            ("kind", "member"),
            of[1],
            ("severity", "warning"),
            ("subject", "m1"),
            ("summary", "m1's disk is slow"),
        ): 1,
    }


def test_labels_are_sorted_and_samples_carry_the_end_of_their_step() -> None:
    found = series(write_request("prod", STEP, []))

    assert all(list(labels) == sorted(labels) for labels, _ in found)
    assert {at for _, samples in found for at, _ in samples} == {1_795_330_005_000}


def test_each_step_of_each_cluster_is_one_request() -> None:
    requests: list[bytes] = []
    exporter = HistoryExporter(requests.append)
    for evaluation in Cluster(3).take(48):
        exporter.append("one", evaluation, [])
        exporter.append("two", evaluation, [])
    assert len(requests) == 4

    exporter.flush()

    found = series(*requests)
    assert len(requests) == 6
    assert {labels["cluster"] for labels, _ in found} == {"one", "two"}
    seen = [(tuple(labels.items()), at) for labels, samples in found for at, _ in samples]
    assert len(seen) == len(set(seen)), "no sample is sent twice"


def exported(roles, incidents=lambda step: (), labels=None):
    """Export one step for each ``{member: role}``, then remove the cluster."""
    requests = []
    exporter = HistoryExporter(requests.append)
    for step, members in enumerate([*roles, {}]):
        at = 1_000.0 + 5 * step
        readings = tuple(
            Reading(
                SourceName.STATUS, name, at, observations=(Observation(TABLE["raft_state"], role),)
            )
            for name, role in members.items()
        )
        exporter.append("prod", Evaluation(at, readings), incidents(step), labels)
    exporter.remove("prod")
    return requests


def ended(request):
    stale = (labels for labels, ((_, value),) in series(request) if isnan(value))
    return {one.get("incident") or f"{one['member']} {one['value']}" for one in stale}


def test_a_new_role_ends_the_series_of_the_old_one_with_a_stale_marker():
    requests = exported([{"m1": "leader"}, {"m1": "follower"}, {"m1": "follower"}])

    assert [*map(ended, requests)] == [set(), {"m1 leader"}, set(), {"m1 follower"}]
    assert (0x7FF0000000000002).to_bytes(8, "little") in requests[1]


def test_a_closed_incident_ends_in_the_next_step():
    requests = exported([{"m1": "leader"}] * 3, lambda step: [INCIDENT] if step < 2 else [])

    assert [*map(ended, requests[:3])] == [set(), {"i1"}, set()]


def test_a_series_ends_after_three_of_its_own_intervals():
    both, one = {"m1": "leader", "m2": "follower"}, {"m1": "leader"}

    requests = exported([both, one, both, *[one] * 8])

    assert [step for step, request in enumerate(requests) if "m2 follower" in ended(request)] == [8]


def test_the_labels_of_a_cluster_are_an_info_series():
    first, _ = exported([{"m1": "leader"}], labels={"on-call": "db", "cluster": "other"})

    info = {"__name__": "etcdscope_history_cluster_info", "cluster": "prod", "on_call": "db"}
    assert info in [labels for labels, _ in series(first)]
