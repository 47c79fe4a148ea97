"""What a lab may be."""

from pathlib import Path
from typing import Any

import pytest

from etcdscope_lab.spec import Distance, LabError, LabSpec, LoadSpec


@pytest.mark.parametrize(
    "spec",
    [
        pytest.param(LabSpec(), id="as it comes"),
        pytest.param(
            LabSpec(
                members=5,
                version="3.4",
                network="loopback",
                tls=True,
                quota_bytes=1 << 24,
                load=LoadSpec(rate=10, shape="sine"),
                directory=Path("/var/tmp"),
                extra_flags=("--logger=zap",),
                distance=Distance(60, 20, 1),
            ),
            id="all of it",
        ),
    ],
)
def test_spec_survives_its_way_to_the_daemon(spec: LabSpec) -> None:
    assert LabSpec.from_json(spec.to_json()) == spec


@pytest.mark.parametrize(
    ("wrong", "sentence"),
    [
        pytest.param({"members": 0}, "1 to 9", id="no members"),
        pytest.param({"like": "eks"}, "one of kubeadm, k3s", id="platform"),
        pytest.param({"like": "k3s", "network": "loopback"}, "namespaces", id="shared loopback"),
        pytest.param({"like": "bitnami", "tls": True}, "no TLS", id="TLS that a platform lacks"),
        pytest.param({"status_as": "3.6.5"}, "needs --like", id="a relay without a node"),
        pytest.param({"network": "wifi"}, "auto or loopback or namespaces", id="network"),
        pytest.param({"heartbeat_ms": 300}, "five times", id="election shorter than etcd allows"),
    ],
)
def test_wrong_spec_is_refused_with_a_sentence(wrong: dict[str, Any], sentence: str) -> None:
    with pytest.raises(LabError, match=sentence):
        LabSpec(**wrong)


@pytest.mark.parametrize(
    "wrong",
    [
        {"shape": "zigzag"},
        {"rate": -1},
        {"reads": 2},
        {"keys": 0},
        {"period_s": 0},
        {"watches": -1},
    ],
)
def test_wrong_load_is_refused(wrong: dict[str, Any]) -> None:
    with pytest.raises(LabError):
        LoadSpec(**wrong)


@pytest.mark.parametrize(
    ("delay", "loss", "distance"),
    [
        pytest.param("60+20", 1, Distance(60, 20, 1), id="all of it"),
        pytest.param("7.5", 0, Distance(7.5), id="no jitter"),
        pytest.param("", 2, Distance(loss=2), id="loss only"),
    ],
)
def test_distance_is_read_from_the_command_line(
    delay: str, loss: float, distance: Distance
) -> None:
    assert Distance.read(delay, loss) == distance
    assert distance


@pytest.mark.parametrize(("delay", "loss"), [("far", 0), ("-3", 0), ("60", 100)])
def test_wrong_distance_is_refused(delay: str, loss: float) -> None:
    with pytest.raises(LabError, match="write milliseconds as 60 or 60"):
        Distance.read(delay, loss)
