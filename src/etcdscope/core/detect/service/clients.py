"""What etcd's clients get, by etcd's own counts: errors, and leases that expire."""

from collections.abc import Iterator
from functools import partial
from typing import Final

from etcdscope.core.detect.facts.answers import FAILING_SHARE, Failures, failures
from etcdscope.core.detect.facts.lease_expiry import mass_expiry
from etcdscope.model.disruption import Disruption, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER
from etcdscope.model.timeseries.window import Window

# An expiry is an event. It stays open for this long, since further leases may belong to it.
EXPIRY_SECONDS: Final = 15.0


def of_clients(window: Window, record: ServiceRecord) -> Iterator[Disruption]:
    counted = partial(Disruption, CLUSTER, witness=Witness.COUNTERS)
    for one in failures(window):
        if one.is_lasting:
            harm = Harm.FAILING if one.share >= FAILING_SHARE else Harm.PARTLY_FAILING
            yield counted(
                one.requests,
                harm,
                began=one.began,
                until=one.until,
                reason=one.code,
                share=_unrecorded_share(one, record),
            )
    expiry = mass_expiry(window)
    if expiry and window.now - expiry.until <= max(window.interval, EXPIRY_SECONDS):
        yield counted(
            Requests.LEASES,
            Harm.FAILING,
            began=expiry.began,
            until=expiry.until,
            count=expiry.leases,
        )


def _unrecorded_share(failing: Failures, record: ServiceRecord) -> float:
    """Return the share of failed requests in the time that the record does not cover yet.

    The lowest recent share, which decides about alerts, is too low while the failures begin. It
    stays after an outage, whose failures the counters cannot tell from the later ones.
    """
    series = CLUSTER, failing.requests, Witness.COUNTERS
    during = record.during(failing.began)
    if any(one.is_outage and one.witness is not Witness.COUNTERS for one in during):
        return failing.share
    recorded_until = max((one.until for one in during if one.series == series), default=0.0)
    return max(failing.share, failing.share_since(max(failing.began, recorded_until)))
