"""A name that the last release documented may be missing only if an upgrade step names it."""

import lzma
import re

import pytest
from prometheus_client import parser
from prometheus_client.openmetrics import parser as openmetrics_parser
from tests.agent.sinks.fakes import FakeClock
from tests.releases.conftest import ARCHIVES, unpacked
from tests.releases.inventory import ROOT, inventory
from tests.releases.record import RELEASES
from tests.ui.web.test_web import AT, OWN_HEALTH, incident, state

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.model.backup_status import BackupStatus
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import LOOP_LAG, STORE_FAILING
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window
from etcdscope.model.vitals import VitalSign
from etcdscope.ui.web.control import AgentControl, ReloadStatus
from etcdscope.ui.web.exposition import exposition

CHANGELOG = (ROOT / "CHANGELOG.md").read_text()
# The changelog begins with the version in progress, which counts too once it has been recorded.
LAST_RELEASES = [name for name in re.findall(r"(?m)^## (\S+)", CHANGELOG)[:2] if name in ARCHIVES]


def names_in(text):
    return tuple(re.findall(r"[\w/{}-]+", text.replace("/api/v1", "")))


def upgrade_steps(changelog, release):
    """Return the steps of all versions after this release."""
    later = re.split(rf"(?m)^## {re.escape(release)}\b", changelog)[0]
    return "".join(re.findall(r"(?ms)^### Before you upgrade$(.*?)(?=^##|\Z)", later))


def missing_without_a_step(released, offered, steps):
    """A step names a line by its first missing part. A removed field thus covers its own fields."""
    named = set(names_in(" ".join(re.findall(r"`([^`]+)`", steps))))
    known = {names[:end] for names in map(names_in, offered) for end in range(len(names) + 1)}

    def first_missing(names):
        return next((n for at, n in enumerate(names) if names[: at + 1] not in known), None)

    gone = {line: first_missing(names_in(line)) for line in released}
    return sorted(line for line, name in gone.items() if name and name not in named)


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        ("Use `top`.", ["flag watch --live", "json check .old", "json check .old[].id"]),
        ("`watch --live` is gone, and so is old.", ["json check .old", "json check .old[].id"]),
        ("`watch --live` and `id` are gone.", ["json check .old", "json check .old[].id"]),
        ("`watch --live` and `old` are gone.", []),
    ],
)
def test_only_a_step_of_a_later_version_excuses_a_missing_name(step, expected):
    offered = ["flag watch --json", "json check .id"]
    released = [*offered, "flag watch --live", "json check .old", "json check .old[].id"]
    changelog = (
        f"## 0.2.0\n### Before you upgrade\n{step}\n### Fixed\n`--live`\n"
        "## 0.1.0\n### Before you upgrade\n`old`\n"
    )

    assert missing_without_a_step(released, offered, upgrade_steps(changelog, "0.1.0")) == expected


def test_the_last_release_is_recorded():
    assert LAST_RELEASES


@pytest.mark.parametrize("name", LAST_RELEASES)
def test_commands_flags_variables_settings_routes_fields_and_ids_remain(name):
    with lzma.open(RELEASES / f"{name}.interfaces.xz", "rt") as file:
        released = file.read().splitlines()

    assert missing_without_a_step(released, inventory(), upgrade_steps(CHANGELOG, name)) == []


def labels_of(families):
    samples = (s for family in families for s in family.samples if "etcdscope" in s.name)
    return {f"{sample.name} {label}" for sample in samples for label in ("", *sample.labels)}


@pytest.mark.parametrize("name", LAST_RELEASES)
@pytest.mark.parametrize(
    ("accept", "reader"),
    [("", parser), ("application/openmetrics-text; version=1.0.0", openmetrics_parser)],
    ids=["text", "openmetrics"],
)
def test_metrics_and_their_labels_remain(name, accept, reader, tmp_path):
    health = (*OWN_HEALTH, Observation(LOOP_LAG, 0.0), Observation(STORE_FAILING, 0.0))
    window = slide(Window(), [Reading(SourceName.SELF, "", AT, observations=health)], AT)
    scraped = (unpacked(name, tmp_path) / "metrics.txt").read_text()
    released = labels_of(parser.text_string_to_metric_families(scraped))

    control = AgentControl(outbox=Outbox([], FakeClock(AT)), reload=ReloadStatus(AT))
    shown = state(incident())
    signs = (VitalSign("quorum", "good", "m1 leads"),)
    verdict = replace(shown.verdict, vital_signs=signs, backup=BackupStatus("not-monitored"))
    body, _ = exposition({"prod": replace(shown, verdict=verdict, window=window)}, accept)

    exposed = labels_of(reader.text_string_to_metric_families(control.metrics() + body.decode()))
    assert missing_without_a_step(released, exposed, upgrade_steps(CHANGELOG, name)) == []
