import pytest
from tests.core.detect.windows import ago, window
from tests.core.diagnose.test_risks import READY, targets

from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.families.kubernetes.managed import storage_writes_failing
from etcdscope.model.signal_kubernetes import (
    APISERVER_ETCD_ERRORS,
    APISERVER_ETCD_REQUESTS,
    APISERVER_HEALTH,
    APISERVER_START,
)


def server(writes, errors, *, seconds=15, age=0, process=1.0):
    """Return two scrapes of an API server. Its counter of errors appears with the first error."""
    return {
        APISERVER_HEALTH: READY,
        APISERVER_START: ago((age + seconds, 1.0), (age, process)),
        APISERVER_ETCD_REQUESTS: {"update": ago((age + seconds, 50.0), (age, 50.0 + writes))},
        APISERVER_ETCD_ERRORS: {"update": ago((age, float(errors)))} if errors else {},
    }


@pytest.mark.parametrize(
    ("servers", "proven", "found"),
    [
        pytest.param([server(100, 1)], True, False, id="writes succeed"),
        pytest.param([server(0, 0)], False, False, id="no write"),
        pytest.param([server(1, 0)], False, False, id="a request whose error may follow"),
        pytest.param([server(2, 0)], True, False, id="two writes"),
        pytest.param([server(9, 0, age=40)], False, False, id="old writes"),
        pytest.param([server(9, 0, process=2.0)], False, False, id="scrapes of two processes"),
        pytest.param([server(5, 5, seconds=5)], False, False, id="perhaps an election"),
        pytest.param([server(5, 5)], False, True, id="all writes fail"),
        pytest.param([server(5, 5), server(5, 0, age=12)], False, False, id="only one fails"),
    ],
)
def test_only_writes_show_whether_a_hidden_etcd_works(servers, proven, found):
    scrapes = {f"apiserver:{number}": one for number, one in enumerate(servers)}
    seen = window(scrapes, members="", targets=targets(*(("apiserver", at) for at in scrapes)))

    assert (not missing_evidence(seen), bool(storage_writes_failing(seen))) == (proven, found)
