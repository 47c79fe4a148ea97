"""Writes a story into a data directory, and serves it as an agent would."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from pathlib import Path

import apsw
import numpy as np

from bench.availability.events import batch_of
from bench.availability.samples import WORDS, DaySamples
from bench.availability.story import DAY, KEY, NAMES, Story
from etcdscope.agent.store import ledger
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.chunks import LENGTH, Floats, pack
from etcdscope.agent.store.database import FILE, open_for_writing, transaction
from etcdscope.agent.store.hours import HOURS_A_DAY, pack_day, summarize
from etcdscope.agent.store.persisted import AVAILABILITY_TARGET, MEMORY, NAME
from etcdscope.agent.store.sampler import SeriesKey, is_duration
from etcdscope.agent.store.samples import NameTable
from etcdscope.agent.store.settings import StoreSettings
from etcdscope.agent.store.writer import StoreWriter
from etcdscope.core.diagnose.step import State
from etcdscope.model.persisted import KnownMember, PersistedState
from etcdscope.model.roster import RosterEntry
from etcdscope.model.signal import TABLE, Kind
from etcdscope.model.values.kubernetes import KubernetesUse
from etcdscope.tools.report.rendering import report_text
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving

CLUSTER_NAME = "prod"


def write_story(
    directory: Path, story: Story, *, sample_days: int = 30, target: float | None = None
) -> None:
    """``sample_days``: the last days, whose samples are kept beside their hourly summaries."""
    write_record(directory, story, target)
    write_samples(directory, story, sample_days)


def write_record(directory: Path, story: Story, target: float | None = None) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    members = tuple(KnownMember(*one) for one in NAMES.items())
    roster = tuple(RosterEntry(*one, mark) for mark, one in enumerate(NAMES.items()))
    state = PersistedState(
        KEY, KEY, members=members, roster=roster, kubernetes=KubernetesUse.ALL.value
    )
    batch = batch_of(story)
    values = {MEMORY: state, NAME: CLUSTER_NAME, AVAILABILITY_TARGET: target}
    batch.memory = {key: ledger.packed(value) for key, value in values.items()}
    with closing(StoreWriter(directory / FILE, StoreSettings())) as writer:
        writer.write({KEY: batch})
        assert not writer.failing, writer.error


def write_samples(directory: Path, story: Story, sample_days: int) -> None:
    days, samples = range(int(story.began // DAY), int(story.until // DAY) + 1), DaySamples(story)
    names, last_hours = NameTable(), dict[SeriesKey, Floats]()
    with closing(open_for_writing(directory / FILE)) as file, transaction(file):
        cluster = ledger.cluster_id(file, KEY)
        word_ids = np.array([names.word_id(file, word) for word in WORDS], np.float64)
        for day in days:
            for key, values in samples.of_day(day):
                series, stored = names.series_id(file, cluster, key), values
                if TABLE[key.signal].kind is Kind.STATE:
                    stored = np.where(np.isnan(values), np.nan, word_ids[_indexes(values)])
                else:
                    before = last_hours.get(key, np.full_like(values[:LENGTH], np.nan))
                    summary = pack_day(summarize(np.concatenate((before, values))))
                    file.execute("INSERT INTO summary VALUES (?, ?, ?)", (series, day, summary))
                    last_hours[key] = values[-LENGTH:]
                if day >= days.stop - sample_days:
                    _write_hours(file, series, day, stored, is_duration(TABLE[key.signal]))


def _indexes(values: Floats) -> np.ndarray:
    return np.nan_to_num(values).astype(int)


def _write_hours(
    file: apsw.Connection, series: int | None, day: int, values: Floats, rounded: bool
) -> None:
    for hour, chunk in enumerate(np.split(values, HOURS_A_DAY), day * HOURS_A_DAY):
        if not np.isnan(chunk).all():
            row = series, hour, pack(chunk, rounded=rounded)
            file.execute("INSERT INTO sample VALUES (?, ?, ?)", row)


@asynccontextmanager
async def served(
    directory: Path,
    now: Callable[[], float],
    state: Callable[[], State] = lambda: State(()),
    *,
    target: float | None = None,
    listen: str = "127.0.0.1:0",
) -> AsyncIterator[str]:
    """Serve the web UI and the API over the history; yield the URL."""
    async with Archive.open(directory) as archive:
        handle = ClusterHandle(
            CLUSTER_NAME,
            state,
            name=CLUSTER_NAME,
            archive=archive,
            stored_as=lambda: (KEY,),
            report=lambda request: asyncio.run(report_text(directory, KEY, request)),
            availability_target=lambda: target,
        )
        async with serving(listen, "", [handle], now) as server:
            yield server.url
