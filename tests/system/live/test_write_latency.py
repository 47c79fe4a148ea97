"""The write latency that is shown is the one that clients of a real member get."""

import pytest
from tests.system.live.watched import watching
from tests.versions import SERIES

from etcdscope.agent.views.traffic import traffic
from etcdscope.model.signal import WRITE_SECONDS
from etcdscope_lab.cluster import LabSpec, LoadSpec

pytestmark = [pytest.mark.live, pytest.mark.etcd]

FSYNC_SECONDS = 0.15
NEEDS_FLAG = SERIES.startswith(("3.4", "3.5", "3.6"))


async def test_a_slow_disk_shows_in_the_write_latency():
    def is_slow():
        return (traffic(watched.state).write_p99 or 0) >= FSYNC_SECONDS

    flags = ("--metrics=extensive",) if NEEDS_FLAG else ()
    spec = LabSpec(version=SERIES, members=1, extra_flags=flags, load=LoadSpec(rate=10, reads=0.5))
    async with watching(spec, warm=False) as watched:
        assert await watched.until(lambda: traffic(watched.state).write_p99) is not None
        assert not is_slow()

        await watched.lab.fault("slow-disk", "m1", delay_s=FSYNC_SECONDS)

        assert await watched.until(is_slow) is not None
        methods = watched.state.window.keys(watched.lab.members[0].member_id, WRITE_SECONDS)
        assert "Txn" in methods
        assert "Range" not in methods
