import subprocess

import pytest
from tests.output.states import AT
from tests.ui.web.test_web import OWN_HEALTH, incident, state, text

from etcdscope.core.diagnose.step import State
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window
from etcdscope_lab.programs import find


@pytest.mark.etcd
def test_promtool_has_no_complaint_about_the_metrics() -> None:
    promtool = find("promtool")
    window = slide(Window(), [Reading(SourceName.SELF, "", AT, observations=OWN_HEALTH)], AT)
    shown = {"a": replace(state(incident()), window=window), "b": State(())}

    checked = subprocess.run(
        [*promtool.argv, "check", "metrics"],
        input=text(shown),
        capture_output=True,
        text=True,
        check=False,
    )

    assert (checked.returncode, checked.stdout, checked.stderr) == (0, "", "")
