"""What the verdict and its incidents say where the sources cannot decide."""

import pytest
from tests.core.detect.windows import look, timing_out, window

from etcdscope.core.detect.families.consensus.quorum import quorum_lost
from etcdscope.core.diagnose.verdict import verdict
from etcdscope.model.finding import Severity
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    LINEARIZABLE_OK,
    PEER_RECEIVED_BYTES,
    PORT_STATE,
    RAFT_LEAD,
)

CUT_OFF = "Quorum lost, or m1:2379 is cut off: m1:2379 has no leader"


@pytest.mark.parametrize(("hidden", "margin"), [(("m1",), 2), (("m1", "m2"), None)])
def test_the_margin_is_unknown_while_a_hidden_leader_hides_the_state_of_a_voter(hidden, margin):
    follows = {
        RAFT_LEAD: ["m1"] * 4,
        LINEARIZABLE_OK: [1.0] * 4,
        PEER_RECEIVED_BYTES: {"m1": [100.0, 200.0]},
    }
    dark = {PORT_STATE: {"client": "silent", "peer": "silent"}}
    members = {m: dark if m in hidden else follows for m in ("m1", "m2", "m3", "m4", "m5")}
    seen = window(members, members=" ".join(members), away=dict.fromkeys(hidden, timing_out(9.0)))

    assert verdict(seen, ()).margin == margin


@pytest.mark.parametrize(
    ("peers", "refusing", "says"),
    [
        pytest.param({"m2": 0.0, "m3": 0.0}, (), CUT_OFF, id="one endpoint"),
        pytest.param({}, (), CUT_OFF, id="it has never reached a peer"),
        pytest.param({"m2": 0.0, "m3": 0.0}, ("m2", "m3"), "Quorum lost: ", id="all endpoints"),
        pytest.param(
            dict.fromkeys(("m2", "m3", "m4", "m5"), 0.0), ("m2",), CUT_OFF, id="two of five"
        ),
    ],
)
def test_without_a_login_only_a_majority_of_endpoints_proves_a_lost_quorum(peers, refusing, says):
    polls = [look("raftvars", "m1"), look("members", "m1", Failure.TIMEOUT)]
    polls += [look("raftvars", member, Failure.REFUSED) for member in refusing]
    seen = window({"m1": {RAFT_LEAD: [""] * 20, ACTIVE_PEERS: peers}}, members="", targets=polls)

    (finding,) = quorum_lost(seen)

    assert finding.summary.startswith(says)
    assert finding.severity is Severity.CRITICAL
