"""Builds the state from which a cluster is evaluated, whether live, scraped or replayed."""

from collections.abc import Mapping

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import Detector
from etcdscope.core.diagnose.step import State
from etcdscope.core.runbooks.incidents import fit_to
from etcdscope.model.acceptance import AcceptedCauses
from etcdscope.model.finding import Limits, NextTest
from etcdscope.model.timeseries.window import Window


def initial_state(
    limits: Mapping[str, Limits],
    *,
    name: str = "unknown",
    detectors: tuple[Detector, ...] = DETECTORS,
    accepted: AcceptedCauses | None = None,
    runs_in: str = "",
    has_backup_files: bool = False,
) -> State:
    """Return an empty state with the reference lookups that the pure core cannot import."""
    return State(
        detectors,
        limits,
        Window(runs_in=runs_in, has_backup_files=has_backup_files),
        name=name,
        accepted=accepted or AcceptedCauses(),
        fit_to=fit_to,
        find_test=_find_test,
    )


def _find_test(cause: str, other: str) -> NextTest | None:
    # Only an incident needs the reference: `check` of a healthy cluster is faster without it.
    from etcdscope.core.reference.lookalikes import next_test

    return next_test(cause, other)
