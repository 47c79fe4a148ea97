"""A member without fsync, by its flag or by its metrics."""

import pytest
from tests.core.detect.windows import NOW, ago, counted, found, window

from etcdscope.core.detect.families.database.durability import fsync_off
from etcdscope.model import signal as s

FLAG = ("unsafe-no-fsync", "true")


def scrapes(fsyncs, committed=(9.0, 9.0, 9.0), answered=8.0):
    def at_each(values):
        return ago(*zip((10, 5, 1), values, strict=True))

    return {
        s.WAL_FSYNC: at_each([counted(ms2=fsyncs)] * 3),
        s.BACKEND_COMMIT: at_each([counted(ms2=4)] * 3),
        s.PROCESS_START: at_each([NOW - 20] * 3),
        s.PROPOSALS_COMMITTED: at_each(committed),
        s.STATUS_SECONDS: ago((answered, 0.001)),
    }


WRITING = {s.PROPOSALS_COMMITTED: ago((7, 9.0), (5, 12.0), (1, 20.0))}


@pytest.mark.parametrize(
    ("signals", "is_off"),
    [
        pytest.param({s.FLAGS: (FLAG,)}, True, id="flag"),
        pytest.param({s.FLAGS: (FLAG, ("config-file", "given"))}, False, id="ignored flag"),
        pytest.param(scrapes(0), True, id="restarted without fsync"),
        pytest.param(scrapes(0, answered=0.5), False, id="scraped before it was ready"),
        pytest.param(scrapes(1) | WRITING, True, id="only its new WAL was synced"),
        pytest.param(scrapes(1, (8.0, 8.0, 9.0)), False, id="restarted in an idle cluster"),
        pytest.param(scrapes(40) | WRITING, False, id="its disk hangs"),
    ],
)
def test_fsync_off(signals, is_off):
    assert found(fsync_off, window({"m2": signals})) == [("m2", "warning")] * is_off
