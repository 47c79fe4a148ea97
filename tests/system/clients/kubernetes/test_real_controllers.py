"""A damaged object under a real kube-controller-manager, which is the API server's only client."""

import pytest
from tests.system.e2e.commands import run
from tests.system.tools.undelete.control_plane import control_plane

from etcdscope_lab.access import flags_of
from etcdscope_lab.gateway import encoded

pytestmark = [pytest.mark.etcd, pytest.mark.live]


def refuses_watches_of_deployments(metrics):
    wanted = ("apiserver_request_total{", 'code="429"', 'resource="deployments"', 'verb="WATCH"')
    return any(all(part in line for part in wanted) for line in metrics.splitlines())


async def test_a_damaged_object_that_stops_a_controller_is_named_by_its_resource(tmp_path):
    async with control_plane(tmp_path) as plane:
        flags = f"--kubeconfig={plane.kubeconfig}", *flags_of(plane.lab)
        key = encoded(b"/registry/deployments/shop/bad")
        await plane.lab.call("kv/put", key=key, value=encoded(b"garbage"))
        await plane.until("/metrics", refuses_watches_of_deployments)

        ran = await run("check", "--json", *flags)

    serious = [one for one in ran.json["incidents"] if one["severity"] != "info"]
    assert [one["cause"] for one in serious] == ["apiserver-lists-failing"], ran.json
    assert serious[0]["summary"].endswith("list deployments.apps: it cannot decode an object")
    assert serious[0]["runbook"][0]["run"].endswith(" get deployments.apps -A -o name")
