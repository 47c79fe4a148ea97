"""Opens the history, recordings and the queues of receivers."""

import logging
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING

from etcdscope.agent.monitoring.fleet import ClusterWatcher
from etcdscope.agent.store.stored_clusters import UNKNOWN
from etcdscope.agent.wiring.settings import Settings
from etcdscope.model.clock_correction import ClockCorrection
from etcdscope.model.protocols import Clock, StoreError
from etcdscope.model.reading import Observation
from etcdscope.model.signal import (
    MONITORING_GAP,
    PARTNER_ABSENT,
    PARTNER_UNEXPLAINED,
    SINK_DROPPED,
    SINK_FAILING,
    STORE_FAILING,
)

if TYPE_CHECKING:
    from etcdscope.agent.sinks.deliver import ReceiverQueue
    from etcdscope.agent.sinks.outbox import Outbox
    from etcdscope.agent.sinks.relay import Relay
    from etcdscope.agent.store.history import History
    from etcdscope.agent.store.reader import HistoryReader
    from etcdscope.agent.store.recording import Recorder
    from etcdscope.agent.store.remote_write import HistoryExporter
    from etcdscope.model.incident import Incident

log = logging.getLogger(__name__)
_QUEUE_FILE = "queue.db"


@asynccontextmanager
async def open_history(
    settings: Settings, *, shared: bool = False
) -> AsyncIterator["History | None"]:
    """Open the history, where the user wants one kept, and its disk is not full.

    ``shared``: other processes write into it as well.
    """
    if settings.history_dir is None:
        with nullcontext() if shared else _locked(settings.data_dir):
            yield None
        return
    from etcdscope.agent.store.database import DiskError
    from etcdscope.agent.store.history import History

    async with AsyncExitStack() as stack:
        history = None
        try:
            history = await stack.enter_async_context(
                History.open(settings.history_dir, shared=shared)
            )
        except DiskError as error:  # a full disk may be the very fault that is to be reported
            log.error("%s. Monitoring without history until the next start.", error)  # noqa: TRY400
        yield history


@asynccontextmanager
async def open_reader(
    settings: Settings, history: "History | None", clock: Clock
) -> AsyncIterator["HistoryReader | None"]:
    """Open what reads the history: from the data directory, or from a Prometheus."""
    if history or settings.history_from is None:
        yield history.archive if history else None
        return
    from etcdscope.agent.store.remote_archive import RemoteArchive
    from etcdscope.clients.prometheus.client import PrometheusClient

    async with PrometheusClient(settings.history_from) as client:
        yield RemoteArchive(client, clock.now)


@asynccontextmanager
async def own_data_dir(settings: Settings) -> AsyncIterator[None]:
    """Keep other agents out of the data directory, for workers that share it."""
    async with open_history(settings):
        pass  # merges what the previous run has left
    with _locked(settings.data_dir):
        yield


@contextmanager
def _locked(data_dir: Path | None) -> Iterator[None]:
    if data_dir is None:
        yield
        return
    from etcdscope.agent.store.database import Lock

    lock = Lock(data_dir)
    try:
        yield
    finally:
        lock.release()


async def correct_stored_times(settings: Settings, correction: ClockCorrection) -> None:
    """Correct the data directory between two runs, after the clock was set back."""
    from etcdscope.agent.sinks.clock_correction import correct_queue
    from etcdscope.agent.sinks.queue_file import QueueFileError
    from etcdscope.agent.store.clock_correction import correct_history
    from etcdscope.agent.store.worker import Worker

    async with Worker("clock-correction") as worker:
        with _locked(data_dir := settings.data_dir):
            try:
                if data_dir and (data_dir / _QUEUE_FILE).exists():
                    await worker.do(correct_queue, data_dir / _QUEUE_FILE, correction)
                if settings.history_dir:
                    await worker.do(correct_history, settings.history_dir, correction)
            except (QueueFileError, StoreError) as error:
                log.error("the stored times were not corrected: %s", error)  # noqa: TRY400


def open_recorder(settings: Settings, stack: AsyncExitStack) -> "Recorder | None":
    """Open the recording, where the user wants one."""
    if settings.record is None:
        return None
    from etcdscope.agent.store.recording import Recorder

    return stack.enter_context(Recorder(settings.record, UNKNOWN))


def receiver_queues(settings: Settings, clock: Clock) -> "list[ReceiverQueue]":
    from etcdscope.agent.sinks.named import queues_of

    return [*queues_of(settings.receivers, clock)]


def reconfigure_outbox(outbox: "Outbox", settings: Settings) -> None:
    """Change receivers and labels together, so that new matchers never see old labels."""
    from etcdscope.agent.sinks.tracking import ClusterLabels

    outbox.reconfigure(receiver_queues(settings, outbox.queue.clock))
    for one in settings.clusters:
        outbox.describe(ClusterLabels(one.name, one.labels))
    outbox.router.external_url = settings.external_url
    outbox.router.silences.configured = settings.silences
    if outbox.pairing:
        outbox.pairing.partner.client.use_token(settings.token)


def make_outbox(settings: Settings, clock: Clock, *, serves: bool) -> "Outbox":
    """Return the outbox, which notifies the receivers and keeps the silences."""
    from etcdscope.agent.sinks.outbox import Outbox
    from etcdscope.agent.sinks.queue_file import QueueFileError

    queues, data_dir = receiver_queues(settings, clock), settings.data_dir
    try:
        outbox = Outbox(queues, clock, data_dir / _QUEUE_FILE if data_dir else None)
    except QueueFileError as error:
        log.error("%s. Notifications wait in memory until the next start.", error)  # noqa: TRY400
        outbox = Outbox(queues, clock)
    outbox.router.external_url = settings.external_url
    outbox.router.silences.configured = settings.silences
    if settings.partner:
        from etcdscope.app.partner import HttpPartner

        outbox.serve(HttpPartner(settings.partner, settings.token))
    elif serves:
        outbox.serve(None)
    return outbox


def make_exporter(outbox: "Outbox | Relay | None") -> "HistoryExporter | None":
    """Return what sends the history to receivers, if there are any."""
    if outbox is None:
        return None
    from etcdscope.agent.store.remote_write import HistoryExporter

    return HistoryExporter(outbox.put_history)


async def resume(
    watchers: Sequence[ClusterWatcher],
    reader: "HistoryReader | None",
    outbox: "Outbox | Relay | None",
    incidents: "Mapping[str, tuple[Incident, ...]] | None" = None,
    notified: "Mapping[str, tuple[Incident, ...]] | None" = None,
) -> None:
    """Restore the incidents that were open when the previous run ended.

    ``incidents``: those by cluster name, if they are known without the history. ``notified``:
    those that receivers know; after a crash, the history may lack one.
    """
    clusters = await _known(reader) if reader else ()
    for one in watchers:
        await one.restore(clusters)
        if incidents is not None:
            one.incidents = ()
        by_name = (notified or {}) if incidents is None else incidents
        for name in (*one.former_names, one.name):
            one.adopt(by_name.get(name, ()))
    if outbox:
        outbox.resume([incident for one in watchers for incident in one.incidents])


async def _known(reader: "HistoryReader") -> Sequence[str]:
    """Return the clusters in the history; none if a Prometheus does not answer."""
    try:
        return await reader.clusters()
    except StoreError as error:
        log.error("the history cannot be read: %s", error)  # noqa: TRY400 - no traceback
        return ()


def own_health(
    history: "History | None",
    outbox: "Outbox | Relay | None",
    clock: Clock,
    wanted_at: float | None = None,
) -> Iterable[Observation]:
    """Yield the health of the agent's own receivers, store and partner.

    ``wanted_at``: since when the agent should keep a history, if it should.
    """
    now = clock.now()
    for health in outbox.health() if outbox else ():
        since = health.failing_since
        yield Observation(SINK_FAILING, now - since if since else 0.0, health.name)
        yield Observation(SINK_DROPPED, float(health.dropped), health.name)
    if history or wanted_at is not None:
        since = history.health().failing_since if history else wanted_at
        yield Observation(STORE_FAILING, now - since if since else 0.0)
    if outbox:
        presence = outbox.presence()
        if presence.gap is not None:
            yield Observation(MONITORING_GAP, presence.gap, presence.unasked)
        if presence.partner:
            yield Observation(PARTNER_ABSENT, presence.partner_absent, presence.partner)
            yield Observation(PARTNER_UNEXPLAINED, presence.unexplained, presence.partner)
