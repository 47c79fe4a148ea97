"""One fault of each family on a fresh cluster is named with its member, and resolves.

A busy machine may cause incidents of its own, so only `test_faults.py` counts the pages.
"""

import pytest
from tests.system.live.test_faults import LOAD, Case
from tests.system.live.watched import watching
from tests.versions import SERIES

from etcdscope.model.signal import DB_BYTES
from etcdscope_lab.cluster import LabSpec
from etcdscope_lab.spec import MIB

pytestmark = pytest.mark.etcd

QUICK = [
    Case("kill", "leader", "member-down"),
    Case("freeze", "follower", "member-frozen"),
    Case("isolate", "follower", "member-isolated"),
    Case("slow-disk", "follower", "wal-fsync-slow"),
]
SLOW = [
    Case("kill", "majority", "quorum-lost", named=False),
    Case("unstarted", None, "member-never-started", named=False),
    Case("quota", None, "quota-exhausted", named=False),
]


@pytest.mark.parametrize(
    "case", [*(pytest.param(one, marks=pytest.mark.quick) for one in QUICK), *SLOW], ids=str
)
async def test_a_fault_is_named_and_resolves(case):
    def sees_all_members():
        window = watched.state.window
        return all(window.number(member.member_id, DB_BYTES) for member in lab.members)

    def named():
        return [
            one.id
            for one in watched.told()
            if one.cause == case.cause and (not case.named or one.subject.name in ids)
        ]

    def resolved():
        return not any(one.cause == case.cause for one in watched.serious)

    spec = LabSpec(version=SERIES, quota_bytes=16 * MIB, load=LOAD)
    async with watching(spec, warm=False) as watched:
        lab = watched.lab
        assert await watched.until(sees_all_members) is not None

        fault = await lab.fault(case.fault, case.target)
        ids = {lab.member(name).member_id for name in fault.members}
        assert await watched.until(named) is not None, watched.pages()

        await lab.heal(fault)
        assert await watched.until(resolved) is not None, watched.pages()
