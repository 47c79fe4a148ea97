"""A member has joined with the default quota, which is smaller than the data."""

import pytest

from etcdscope.tools.explain.answers import answer_text

STATUS = "$ etcdctl endpoint status --cluster\n" + "".join(
    f"https://10.0.0.{n}:2379, 8e9e05c52164694{n}, 3.5.21, 4.3 GB, {str(n == 1).lower()}, false,"
    f" 9, 9000, 9000, memberID:{0x8E9E05C521646943} alarm:NOSPACE \n"
    for n in (1, 2, 3)
)


def quota(host, gib):
    command = f"$ curl -s http://{host}:2381/metrics | grep ^etcd_server_quota"
    return f"{command}\netcd_server_quota_backend_bytes {gib * 2**30:.9e}\n"


@pytest.mark.parametrize("hosts", [("10.0.0.1", "10.0.0.3"), ("localhost", "localhost")])
def test_the_member_with_the_small_quota_gets_that_of_the_others(hosts):
    page = answer_text(STATUS + quota(hosts[0], 8) + quota(hosts[1], 2))

    assert page.says.startswith("The quota of https://10.0.0.3:2379 is too small")
    assert "--quota-backend-bytes=8589934592" in page.runbook[0].say
    assert "alarm disarm" in page.runbook[1].run


@pytest.mark.parametrize("quotas", ["", quota("10.0.0.1", 4) + quota("10.0.0.3", 2)])
def test_without_a_quota_that_suffices_the_member_of_the_alarm_is_the_fullest(quotas):
    assert "4.3 GB on https://10.0.0.3:2379" in answer_text(STATUS + quotas).says
