"""`report`: reads a period or an incident from an agent's data directory."""

import time
from datetime import tzinfo
from pathlib import Path

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.stored_clusters import stored_clusters
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.disruption import Interval
from etcdscope.model.protocols import StoreError
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.report.history import (
    ClusterHistory,
    read_history,
    with_target_and_changes,
    with_trends,
)
from etcdscope.tools.report.opening import with_answer
from etcdscope.tools.report.period import CHARTS
from etcdscope.tools.report.postmortem import Postmortem, read_postmortem


async def read_report(
    data_dir: Path,
    span: Interval,
    cluster: str | None,
    incident: str | None,
    zone: tzinfo,
    *,
    charts: bool,
) -> Postmortem | list[ClusterHistory]:
    """Errors: StoreError; SettingsError for an unknown cluster or incident."""
    async with Archive.open(data_dir) as archive:
        stored = await stored_clusters(archive)
        if not stored:
            raise StoreError(f"the history in {data_dir} has no cluster yet.")
        chosen = [one for one in stored if cluster in (None, one.name, *one.keys)]
        if not chosen:
            names = join_with_and(one.name for one in stored)
            raise SettingsError(f"--cluster {cluster}: the history has only {names}.")
        if incident is not None:
            return await read_postmortem(archive, chosen, incident, span[1])
        drawn = CHARTS if charts else ()
        histories = []
        for one in chosen:
            history = await with_trends(archive, one, await read_history(archive, one, span, drawn))
            history = await with_target_and_changes(archive, one, history, zone, time.time())
            histories.append(await with_answer(archive, one, history, time.time(), zone))
        return histories
