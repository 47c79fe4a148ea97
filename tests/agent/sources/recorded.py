"""Recordings of real members."""

from pathlib import Path

from etcdscope.inputs import zstd

FOLDER = Path(__file__).parents[2] / "recorded"
METRICS = sorted(path.parent.name + "/" + path.name[:-8] for path in FOLDER.glob("metrics/*/*.zst"))
RAFTVARS = ("3.4.23", "3.5.1", "3.5.30")


def metrics(name: str) -> bytes:
    """Return a body of /metrics: ``3.5.30/member1``."""
    return _unpacked(f"metrics/{name}.txt.zst")


def apiserver_metrics() -> bytes:
    """Return a body of an API server's /metrics."""
    return _unpacked("kubernetes/metrics.txt.zst")


def raftvars(name: str) -> bytes:
    """Return a body of /debug/vars: ``3.5.30/leader``."""
    return (FOLDER / "raftvars" / f"{name}.json").read_bytes()


def _unpacked(path: str) -> bytes:
    return zstd.decompress((FOLDER / path).read_bytes())
