"""Monitors etcd clusters: what is wrong, why, and what to do.

The public Python API is what this module exports; docs/python.md describes it.
"""

from importlib import import_module

__version__ = "0.8.0"

# Imported on first use, so that the command line does not pay for them. __init__.pyi has the types.
__all__ = [
    "BlindSpotLine",
    "CheckObject",
    "ConnectionOptions",
    "EvidenceObject",
    "ExplainObject",
    "IncidentLine",
    "MemberObject",
    "SettingsError",
    "Step",
    "VerdictLine",
    "check",
    "check_async",
    "explain",
    "watch",
]


def __getattr__(name: str) -> object:
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.api"), name)


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
