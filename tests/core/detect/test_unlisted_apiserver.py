"""What the clients of an API server get if nothing says which members it uses."""

import pytest
from tests.core.detect.windows import NOW, ago, look, window

from etcdscope.core.detect.service.apiservers import of_apiservers
from etcdscope.model.disruption import Disruption, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.finding import Subject
from etcdscope.model.records import replace
from etcdscope.model.signal import PROCESS_START, WATCH_STREAMS
from etcdscope.model.signal_kubernetes import APISERVER_HEALTH, KUBERNETES
from etcdscope.model.values.kubernetes import Health

READY, WITHOUT_ETCD = Health(True), Health(False, ("etcd",))
ENDPOINT = "apiserver:a"


def failing_since(members, reports, *disruptions):
    """Return the ages at which the disruptions of the API server began."""
    polls = [
        replace(look("apiserver", "a", at=reports[-1][0]), endpoint=ENDPOINT, member=""),
        replace(look("kubernetes", ""), endpoint=KUBERNETES),
    ]
    seen = window({**members, ENDPOINT: {APISERVER_HEALTH: ago(*reports)}}, targets=polls)
    return [NOW - one.began for one in of_apiservers(seen, ServiceRecord((), disruptions))]


def stop(affected, witness, began, until):
    failure = Requests.ALL, Harm.FAILING, witness
    return Disruption(affected, *failure, NOW - began, NOW - until, ongoing=not until)


@pytest.mark.parametrize(
    ("streams", "reports", "expected"),
    [
        pytest.param((60, 1, 0), [(9, READY), (1, WITHOUT_ETCD)], [6], id="it used only m1"),
        pytest.param((60, 1, 0), [(9, READY)], [], id="it has not been asked since"),
        pytest.param((60, 1, 0), [(4, WITHOUT_ETCD), (1, READY)], [], id="a proxy has switched"),
        pytest.param((20, 20, 20), [(9, READY), (1, WITHOUT_ETCD)], [], id="it uses all members"),
        pytest.param((0, 60, 0), [(9, READY), (1, WITHOUT_ETCD)], [], id="it uses another"),
    ],
)
def test_it_has_failed_since_the_member_with_its_watches_did(streams, reports, expected):
    members = {f"m{n}": {WATCH_STREAMS: ago((8, count))} for n, count in enumerate(streams, 1)}

    found = failing_since(members, reports, stop(Subject.member("m1"), Witness.STATUS, 6, 0))

    assert found == expected


@pytest.mark.parametrize(
    ("uptime", "streams", "expected"),
    [
        pytest.param(3, 5, [2], id="most watches are still missing"),
        pytest.param(3, 40, [], id="most are back"),
        pytest.param(900, 5, [], id="the member has not restarted"),
    ],
)
def test_it_fails_until_it_has_connected_to_its_restarted_member(uptime, streams, expected):
    members = {
        "m1": {WATCH_STREAMS: ago((25, 60), (1, streams)), PROCESS_START: NOW - uptime},
        "m2": {WATCH_STREAMS: ago((25, 0), (1, 0)), PROCESS_START: NOW - 900},
        "m3": {WATCH_STREAMS: ago((25, 0), (1, 0)), PROCESS_START: NOW - 900},
    }
    outage = stop(Subject("apiserver", "a"), Witness.MEMBERS, 20, 2)

    assert failing_since(members, [(30, READY), (4, WITHOUT_ETCD)], outage) == expected
