"""The platform is remembered while it cannot be observed."""

import pytest
from tests.detect.windows import window

from etcdscope.detect.facts.place import detect_platform
from etcdscope.model.persisted import PersistedState
from etcdscope.model.records import replace
from etcdscope.model.signal import FLAGS, PLACE

PLAIN = {FLAGS: (("name", "m"),)}


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        pytest.param({}, "kubeadm", id="nothing answers"),
        pytest.param({"m1": PLAIN}, "kubeadm", id="one command line shows none"),
        pytest.param({"m1": PLAIN, "m2": PLAIN}, "", id="all members have left it"),
        pytest.param({"m1": {PLACE: "k3s"}}, "k3s", id="another one is seen"),
    ],
)
def test_the_last_known_platform_holds_until_it_is_contradicted(seen, expected):
    persisted = PersistedState(platform="kubeadm")

    assert detect_platform(replace(window(seen, members="m1 m2"), persisted=persisted)) == expected
