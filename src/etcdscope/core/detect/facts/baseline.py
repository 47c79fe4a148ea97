"""The baseline of the cluster: what its past weeks show."""

from etcdscope.model.signal import BASELINE
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.baseline import BASELINE_ENDPOINT, Baseline

_NO_PAST = Baseline()


def baseline(window: Window) -> Baseline:
    return window.typed_value(BASELINE_ENDPOINT, BASELINE, Baseline) or _NO_PAST
