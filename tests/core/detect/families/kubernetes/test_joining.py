"""A running member without a node may be joining. A check has only its process's age to tell."""

import pytest
from tests.core.detect.windows import NOW, ago, found, window

from etcdscope.core.detect.families.kubernetes.placement import member_without_node
from etcdscope.model.cluster import MemberList
from etcdscope.model.signal import MEMBER_LIST, PROCESS_START
from etcdscope.model.signal_kubernetes import KUBE_NODES, KUBERNETES
from etcdscope.model.values.kubernetes import Node, Nodes

NAMES = ("10.0.0.1", "10.0.0.2", "10.0.0.3")
NODES = Nodes(2, 2, tuple(Node(name, (name,), ("control-plane",)) for name in NAMES[:2]))


@pytest.mark.parametrize(
    ("observed", "metrics", "severities"),
    [
        pytest.param(5, {PROCESS_START: NOW - 20}, [], id="it has just started"),
        pytest.param(5, {PROCESS_START: NOW - 3600}, ["warning"], id="it has run for an hour"),
        pytest.param(5, {}, ["info"], id="its metrics cannot be read"),
        pytest.param(400, {}, ["warning"], id="a join would be over"),
    ],
)
def test_a_member_that_was_listed_from_the_first_poll(observed, metrics, severities):
    members = " ".join(NAMES)
    listed = MemberList(window(members=members).members)
    seen = {
        KUBERNETES: {KUBE_NODES: NODES},
        NAMES[0]: {MEMBER_LIST: ago((observed, listed), (0, listed))},
        NAMES[2]: metrics,
    }

    findings = found(member_without_node, window(seen, members=members, began=observed))

    assert findings == [(NAMES[2], severity) for severity in severities]
