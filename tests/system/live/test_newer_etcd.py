"""What `upgrade` says of etcd 3.6 and 3.7 is true of the real servers, where they are installed."""

import subprocess
from collections.abc import Mapping

import pytest

from etcdscope.clients.etcd.v2data import v2_data
from etcdscope.model.knowledge.releases import PANICS_ON_WAL_OF_35, releases
from etcdscope.model.knowledge.version import version_of
from etcdscope.tools.upgrade.checks.flags import REMOVED_FLAGS
from etcdscope_lab import programs
from etcdscope_lab.cluster import Lab, LabError, LabSpec

pytestmark = pytest.mark.etcd


def etcd(series: str) -> str:
    """Return the program's path; skip the test where there is none: no package carries them."""
    finder = programs.finder(programs.cache_folder())
    found = (origin.get(programs.RECIPES["etcd"], series, print) for origin in finder.local)
    if program := next(filter(None, found), None):
        return str(program.path)
    pytest.skip(f"etcd {series} is not installed")


@pytest.mark.parametrize(
    ("minor", "flags"), [one for one in REMOVED_FLAGS.items() if one[0] > (3, 5)]
)
def test_each_removed_flag_is_refused(minor: tuple[int, int], flags: Mapping[str, str]) -> None:
    program = etcd(".".join(map(str, minor)))

    for flag in flags:
        argv = (program, f"--{flag}=1")
        done = subprocess.run(argv, check=False, capture_output=True, text=True, timeout=30)
        assert f"not defined: -{flag}\n" in done.stderr


@pytest.mark.asyncio
async def test_early_37_needs_a_raft_snapshot_after_the_upgrade_from_35() -> None:
    for series in ("3.6", "3.7"):
        etcd(series)
    async with Lab.start(LabSpec(members=1, version="3.5", network="loopback")) as lab:
        (member,) = lab.members
        await lab.restart_member("m1", version="3.6")
        assert v2_data(member.data_dir).published
        version = version_of(programs.find("etcd", "3.7").version)
        if not releases().defect(PANICS_ON_WAL_OF_35).affects(version):
            await lab.restart_member("m1", version="3.7")
            return
        with pytest.raises(LabError, match="unmarshal should never fail"):
            await lab.restart_member("m1", version="3.7")

        for flags in (("--snapshot-count=1",), ()):
            member.with_flags(*flags)
            await lab.restart_member("m1", version="3.6")
            for _ in range(3):
                await lab.call("kv/put", key="a2V5", value="dmFsdWU=")

        assert not v2_data(member.data_dir).published
        await lab.restart_member("m1", version="3.7")
