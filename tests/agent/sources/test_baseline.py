"""The past is read in small parts, and a failure does not lose it."""

import pytest
from tests.agent.store.weeks import DAY, HOUR, MIB, past, write_history

from etcdscope.agent.sources.baseline import BaselineSource
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.database import FILE
from etcdscope.agent.store.past_hours import stored_hours

END = 20_800 * DAY


@pytest.mark.exhaustive
async def test_new_hours_give_the_same_baseline_as_all_hours_also_after_a_failure(tmp_path):
    write_history(tmp_path, "c", past(END, ["a1"], days=5, a_day=100 * MIB, slowed=["a1"]))
    asked = []
    async with Archive.open(tmp_path) as archive:

        def read(until, hours):
            asked.append(hours)
            return stored_hours(archive, ["c", "a former name"], until, hours)

        source = BaselineSource(read)
        await source.read(END - 4 * HOUR)
        aside = (tmp_path / FILE).rename(tmp_path / "aside")
        await source.read(END - 3 * HOUR)
        assert "there is no history" in source.baseline.problem
        assert source.baseline.growth.rate == pytest.approx(100 * MIB / DAY)
        aside.rename(tmp_path / FILE)

        assert await source.read(END) == await BaselineSource(read).read(END)

    assert source.baseline.disks
    assert asked == [672, 2, 5, 672]
