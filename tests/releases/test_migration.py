"""A history reads the same before and after the agent converts it. Only the agent changes it."""

import json
from contextlib import closing
from math import inf

import pytest
from tests.releases.test_stored_data import sql

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.database import FILE, open_for_reading, open_for_writing
from etcdscope.agent.store.persisted import MEMORY
from etcdscope.agent.store.schema import FORMAT
from etcdscope.model.protocols import StoreError
from etcdscope.tools.report.rendering import report_text
from etcdscope.tools.report.request import ReportRequest

TABLES = "SELECT name FROM pragma_table_list WHERE name NOT LIKE 'sqlite%'"


async def reports(directory):
    """Return the figures of the whole history, and the post-mortem of its incident."""
    span = sql(directory, "SELECT min(at) - 600, max(at) + 60 FROM effect")
    requests = (
        ReportRequest(span=span, incident=None, format="json", timezone="UTC"),
        ReportRequest(span=span, incident="last", format="markdown", timezone="UTC"),
    )
    figures, postmortem = [await report_text(directory, None, one) for one in requests]
    return json.loads(figures)["clusters"], postmortem


@pytest.mark.exhaustive_sampled
async def test_reading_changes_no_byte_and_converting_no_figure(release, monkeypatch):
    directory = release / "single"
    now = sql(directory, "SELECT max(at) + 60 FROM effect")
    monkeypatch.setattr("time.time", lambda: now)
    released = (directory / FILE).read_bytes()

    before = await reports(directory)
    assert (directory / FILE).read_bytes() == released
    open_for_writing(directory / FILE).close()

    assert sql(directory, "PRAGMA user_version") == FORMAT
    assert await reports(directory) == before


def test_a_reader_has_every_table_of_a_new_history(release, tmp_path):
    with (
        closing(open_for_reading(release / "single" / FILE)) as old,
        closing(open_for_writing(tmp_path / FILE)) as new,
    ):
        assert {*old.execute(TABLES)} >= {*new.execute(TABLES)}


def test_an_interrupted_conversion_leaves_the_file_as_it_was(release_without_record):
    directory = release_without_record / "single"
    sql(directory, "CREATE TABLE disruption_by_end (blocks_the_index_of_that_name)")
    released = (directory / FILE).read_bytes()

    with pytest.raises(StoreError, match="disruption_by_end"):
        open_for_writing(directory / FILE)
    assert (directory / FILE).read_bytes() == released

    sql(directory, "DROP TABLE disruption_by_end")
    open_for_writing(directory / FILE).close()
    assert sql(directory, "PRAGMA user_version") == FORMAT


async def test_decoded_values_have_the_fields_that_their_release_lacked(release):
    async with Archive.open(release / "single") as archive:
        keys = await archive.clusters()
        events = [one for key in keys for one in await archive.events(key, 0, inf)]
        (state,) = (await archive.recall_all(MEMORY)).values()
    verdict = next(one.verdict for one in reversed(events) if one.verdict)
    down = next(e.incident for e in events if e.incident and e.incident.cause == "member-down")

    expected = {("m1", 0), ("m2", 1), ("m3", 2)}
    assert {(one.name, one.mark) for one in verdict.members} == expected
    assert {(one.name, one.mark) for one in state.roster} == expected
    assert down.risk
    assert down.impact.endswith(down.risk)
