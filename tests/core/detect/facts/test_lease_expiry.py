"""Whether most of the leases that clients were renewing have expired together."""

import pytest
from tests.core.detect.scrapes import counter_of
from tests.core.detect.windows import window

from etcdscope.core.detect.facts.lease_expiry import mass_expiry
from etcdscope.model.signal import LEASES_EXPIRED, LEASES_GRANTED, LEASES_RENEWED, LEASES_REVOKED


@pytest.mark.parametrize(
    ("granted", "renewals", "expired", "expected"),
    [
        pytest.param(200, 500, [0, 0, 200, 0], 200, id="all"),
        pytest.param(200, 500, [0, 90, 90, 0], 180, id="most, over two scrapes"),
        pytest.param(200, 0, [0, 0, 200, 0], None, id="never renewed, as those of Events"),
        pytest.param(200, 30, [0, 0, 190, 0], None, id="only the few others were renewed"),
        pytest.param(200, 500, [0, 0, 100, 0], None, id="half is not most"),
        pytest.param(9, 500, [0, 0, 9, 0], None, id="those of one client"),
        pytest.param(200, 500, [200] + [0] * 15, None, id="more than a minute ago"),
    ],
)
def test_only_renewed_leases_that_expire_together_count(granted, renewals, expired, expected):
    later = [0] * (len(expired) - 1)
    leader = {
        LEASES_GRANTED: counter_of([0, *later], start=float(granted)),
        LEASES_RENEWED: counter_of([renewals, *later]),
        LEASES_EXPIRED: counter_of(expired),
        LEASES_REVOKED: counter_of(expired, start=0.0),
    }

    expiry = mass_expiry(window({"m1": leader}))

    assert (expiry and expiry.leases) == expected
