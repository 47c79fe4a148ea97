"""Nothing that a release offered may disappear; docs/compatibility.md lists the exceptions."""

import pytest
from prometheus_client import parser
from prometheus_client.openmetrics import parser as openmetrics_parser
from tests.releases.inventory import inventory
from tests.sinks.fakes import FakeClock
from tests.surfaces.test_web import AT, OWN_HEALTH, incident, state

from etcdscope.model.backup_status import BackupStatus
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import LOOP_LAG, STORE_FAILING
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window
from etcdscope.model.vitals import VitalSign
from etcdscope.sinks.outbox import Outbox
from etcdscope.store.codec import RETIRED_SIGNALS
from etcdscope.surfaces.web.control import AgentControl, ReloadStatus
from etcdscope.surfaces.web.exposition import exposition

# The first release had this label and the second did not. It cannot be both.
SUPERSEDED_LABELS = {("etcdscope_member_reachable", "role")}


@pytest.fixture(scope="module")
def offered():
    return inventory() | {f"signal {name}" for name in RETIRED_SIGNALS}


def test_commands_flags_variables_settings_routes_fields_and_ids_remain(release, offered):
    released = (release / "interfaces.txt").read_text().splitlines()

    assert [line for line in released if line not in offered] == []


def labels_of(families):
    samples = (s for family in families for s in family.samples if "etcdscope" in s.name)
    return {(sample.name, label) for sample in samples for label in ("__name__", *sample.labels)}


@pytest.mark.parametrize(
    ("accept", "reader"),
    [("", parser), ("application/openmetrics-text; version=1.0.0", openmetrics_parser)],
    ids=["text", "openmetrics"],
)
def test_metrics_and_their_labels_remain(release, accept, reader):
    health = (*OWN_HEALTH, Observation(LOOP_LAG, 0.0), Observation(STORE_FAILING, 0.0))
    window = slide(Window(), [Reading(SourceName.SELF, "", AT, observations=health)], AT)
    released = parser.text_string_to_metric_families((release / "metrics.txt").read_text())

    control = AgentControl(outbox=Outbox([], FakeClock(AT)), reload=ReloadStatus(AT))
    shown = state(incident())
    signs = (VitalSign("quorum", "good", "m1 leads"),)
    verdict = replace(shown.verdict, vital_signs=signs, backup=BackupStatus("not-monitored"))
    body, _ = exposition({"prod": replace(shown, verdict=verdict, window=window)}, accept)

    exposed = labels_of(reader.text_string_to_metric_families(control.metrics() + body.decode()))
    assert labels_of(released) - exposed - SUPERSEDED_LABELS == set()
