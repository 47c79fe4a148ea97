"""The blind spots of members that a detector cannot evaluate because of their version."""

from collections.abc import Iterator, Sequence
from typing import Any, Final

from etcdscope.core.detect.detector import Detector
from etcdscope.model.finding import CLUSTER, BlindSpot, Subject
from etcdscope.model.knowledge.behaviours import NEWEST_KNOWN_SERIES, Behaviour, is_newer_series
from etcdscope.model.knowledge.version import format_version, series_text
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.versions import member_version
from etcdscope.model.timeseries.window import Window

SOURCE: Final = "etcd-internals"


def version_blind_spots(window: Window, detectors: Sequence[Detector]) -> Iterator[BlindSpot]:
    """Yield one for all members of a newer series, and one for each other member that needs it."""
    relying = [one for one in detectors if one.relies_on]
    versions = {member.id: member_version(window, member.id) for member in window.members}
    newer = {member: one for member, one in versions.items() if one and is_newer_series(one)}
    if newer:
        series = join_with_and(sorted({series_text(one) for one in newer.values()}))
        yield BlindSpot(
            SOURCE,
            CLUSTER,
            f"etcd {series} runs on {window.labels(newer)}, and etcdscope knows etcd's internals"
            f" only up to {series_text(NEWEST_KNOWN_SERIES)}",
            "upgrade etcdscope",
            tuple(sorted(one.id for one in relying if newer.keys() & one.unsupported(window))),
        )
    lacking: dict[str, dict[str, Behaviour[Any]]] = {}
    for one in relying:
        for member, behaviour in one.unsupported(window).items():
            # Without the detector's signals, another blind spot says what is missing.
            if member not in newer and member in one.evaluable(window).evaluable_members:
                lacking.setdefault(member, {})[one.id] = behaviour
    for member, by_detector in lacking.items():
        version, behaviour = versions[member], next(iter(by_detector.values()))
        why = (
            f"runs etcd {format_version(version)}, and only in some versions"
            if version
            else "does not show its version, on which this depends:"
        )
        better = behaviour.first_after(version) if version else None
        yield BlindSpot(
            SOURCE,
            Subject.member(member),
            f"{window.label(member)} {why} {behaviour.about}",
            f"upgrade etcd to {format_version(better)} or later" if better else "",
            tuple(sorted(by_detector)),
        )
