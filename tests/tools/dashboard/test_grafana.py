"""The printed dashboards; `tests/system/e2e/test_prometheus_files.py` runs their queries."""

import json

import pytest
import yaml
from scripts.dashboards import FOLDER, written

from etcdscope.cli import main
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.tools.dashboard import BOARDS, board


@pytest.mark.parametrize("name", BOARDS)
def test_the_committed_dashboard_is_that_of_the_code(name: str) -> None:
    assert (FOLDER / f"{name}.json").read_text() == written(name), "run make docs"


def test_panels_link_to_the_runbooks_of_causes() -> None:
    links = [
        link["url"]
        for name in BOARDS
        for panel in board(name, "https://wiki/etcd#")["panels"]
        for link in panel.get("links", ())
    ]

    assert len(links) > 20
    assert set(links) <= {f"https://wiki/etcd#{detector.id}" for detector in DETECTORS}
    assert not any(panel.get("links") for panel in board("cluster")["panels"])


def test_a_config_map_has_all_dashboards(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["dashboard"]) == 0
    found = yaml.safe_load(capsys.readouterr().out)

    assert found["metadata"]["labels"] == {"grafana_dashboard": "1"}
    titles = {json.loads(text)["title"] for text in found["data"].values()}
    assert len(titles) == len(BOARDS)


def test_one_dashboard_is_json_to_import(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["dashboard", "cluster"]) == 0

    assert json.loads(capsys.readouterr().out)["uid"] == "etcdscope-cluster"
