"""A member that drains its clients before it exits was shut down; one that does not, crashed."""

import pytest
from tests.core.detect.windows import ago, refused, window

from etcdscope.core.detect.facts.shutdown import graceful_shutdown_age, graceful_shutdowns
from etcdscope.model.signal import DISCONNECT, PORT_STATE


def refusing_for(seconds):
    return ["open"] * 40 + ["refused"] * int(2 * seconds)


@pytest.mark.parametrize(
    ("client", "peer", "graceful"),
    [
        pytest.param(9, 2, True, id="seven seconds of draining"),
        pytest.param(2, 2, False, id="a kill closes both ports"),
        pytest.param(2.5, 2, False, id="a kill between the two probes"),
        pytest.param(60, 2, False, id="a firewall rejected clients long before the kill"),
        pytest.param(9, 0, False, id="a firewall rejects clients"),
    ],
)
def test_the_order_in_which_ports_close_shows_a_shutdown(client, peer, graceful):
    ports = {"client": refusing_for(client), "peer": refusing_for(peer)}
    seen = window({"m1": {PORT_STATE: ports, DISCONNECT: ago((2, 0.0))}}, away={"m1": refused()})

    assert (graceful_shutdown_age(seen, "m1") is not None) is graceful
    assert len(graceful_shutdowns(seen, "m1", 600.0)) == graceful
