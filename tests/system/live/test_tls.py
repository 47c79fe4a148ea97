"""TLS with client certificates, end to end: a verdict, and certificates that end soon."""

import pytest
from tests.directories import DISK
from tests.system.live.watched import watching
from tests.versions import OLDEST_SERIES, SERIES

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access, Security
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Level
from etcdscope.tools.check.command import check
from etcdscope_lab.cluster import LabSpec

pytestmark = pytest.mark.etcd
CAUSE = "certificate-expiring"


async def test_certificates_that_end_within_days_are_reported(exact) -> None:
    spec = LabSpec(version=SERIES, tls=True, certificate_days=2)
    async with watching(spec, warm=exact) as watched:
        await watched.until(lambda: any(i.cause == CAUSE for i in watched.serious))
        incidents = watched.serious

    assert max(i.severity for i in incidents if i.cause == CAUSE) is Severity.CRITICAL
    if exact:
        assert {i.cause for i in incidents} == {CAUSE}


async def test_check_over_tls_is_fine(exact) -> None:
    spec = LabSpec(version=OLDEST_SERIES, tls=True, directory=DISK if exact else None)
    async with watching(spec, warm=exact) as watched:
        given = watched.lab.certificates
        assert given
        security = Security(given.ca, given.cert, given.key)
        checked = await check(Settings(access=Access((watched.lab.endpoints[1],), security)))

    assert [member.reachable for member in checked.verdict.members] == [True] * 3
    if exact:
        assert (checked.verdict.level, checked.verdict.margin) == (Level.OK, 1)
        assert [spot.source for spot in checked.blind_spots] == ["history"]
