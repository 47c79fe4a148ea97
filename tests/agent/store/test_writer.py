"""The writer's clean-up, in the time of its data."""

from contextlib import closing
from pathlib import Path

import apsw
from tests.agent.store.evaluations import START

from etcdscope.agent.store.settings import StoreSettings
from etcdscope.agent.store.writer import Batch, StoreWriter
from etcdscope.model.protocols import Evaluation


def test_merging_keeps_up_with_many_clusters(tmp_path: Path) -> None:
    """Otherwise new rows, five times as large, pile up, and nothing expired is ever deleted."""
    path, clusters, seconds = tmp_path / "history", 240, 600
    with closing(StoreWriter(path, StoreSettings())) as writer:
        for second in range(seconds):
            due = range(second % 60, clusters, 60)
            writer.write({f"c{n}": Batch([Evaluation(START + second, ())]) for n in due})
            writer.tidy()

    with closing(apsw.Connection(str(path))) as file:
        oldest = file.execute("SELECT min(begin) FROM flight_fresh").get

    assert oldest > START + seconds - 300


def test_old_rows_expire_although_clusters_come_out_of_order(tmp_path: Path) -> None:
    """That is no jump of the clock, after which nothing would be deleted."""
    path = tmp_path / "history"
    with closing(StoreWriter(path, StoreSettings(flight_seconds=300.0))) as writer:
        for second in range(0, 1_500, 5):
            late = {"a": 0.5, "b": 0.0}
            writer.write(
                {c: Batch([Evaluation(START + second + by, ())]) for c, by in late.items()}
            )
            writer.tidy()

    with closing(apsw.Connection(str(path))) as file:
        assert file.execute("SELECT min(begin) FROM flight").get > START + 600
