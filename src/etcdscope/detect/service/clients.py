"""What etcd's clients get, by etcd's own counts: errors, and leases that expire."""

from collections.abc import Iterator
from functools import partial
from typing import Final

from etcdscope.detect.facts.answers import FAILING_SHARE, failures
from etcdscope.detect.facts.lease_expiry import mass_expiry
from etcdscope.model.disruption import Disruption, Harm, Requests, Witness
from etcdscope.model.finding import CLUSTER
from etcdscope.model.timeseries.window import Window

# An expiry is an event. It stays open for this long, since further leases may belong to it.
EXPIRY_SECONDS: Final = 15.0


def of_clients(window: Window) -> Iterator[Disruption]:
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
                share=one.share,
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
