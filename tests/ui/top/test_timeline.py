"""The past that `top` remembers."""

from etcdscope.core.diagnose.step import State, step
from etcdscope.ui.top.timeline import Timeline


def test_the_past_stays_in_order_after_the_clock_was_set_back():
    timeline = Timeline()
    for now in (1000.0, 8200.0, 1030.0):
        timeline.publish((), step(State(()), (), now)[0])

    assert [one.at for one in timeline.between(0.0, 9000.0)] == [1000.0, 1030.0]
