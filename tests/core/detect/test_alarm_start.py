"""When an alarm began, which no poll has seen."""

import pytest
from tests.core.detect.windows import NOW, ago, window

from etcdscope.core.detect.service.record import advanced_record
from etcdscope.model.cluster import Alarm
from etcdscope.model.disruption import ServiceRecord, Witness
from etcdscope.model.records import replace
from etcdscope.model.signal import ALARMS, REVISION

NOSPACE = (Alarm("NOSPACE", "m1"),)


@pytest.mark.parametrize(
    ("revisions", "seconds"),
    [
        pytest.param((1000, 1500, 1600), 12.0, id="writes went on for 3 s"),
        pytest.param((1000, 1500, 1500), 15.0, id="no write since the last poll"),
        pytest.param((1000, 1010, 9000), 0.0, id="a burst has filled it"),
        pytest.param((1000, 1000, 1001), 0.0, id="the cluster was idle"),
        pytest.param((1000, 1500, 200), 0.0, id="it was restored in between"),
    ],
)
def test_the_revisions_between_two_polls_date_the_alarm(revisions, seconds):
    polls = {REVISION: revisions, ALARMS: ((), (), NOSPACE)}
    seen = window({"m1": {s: ago(*zip((30, 15, 0), v, strict=True)) for s, v in polls.items()}})
    before = ServiceRecord(((NOW - 100.0, NOW - 15.0),))

    record = advanced_record(replace(seen, persisted=replace(seen.persisted, record=before)))

    (alarm,) = (one for one in record.disruptions if one.witness is Witness.ALARM)
    assert alarm.seconds == pytest.approx(seconds)
