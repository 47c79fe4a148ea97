"""serve."""

import logging
import os
from typing import TYPE_CHECKING

from etcdscope.cli.configuration.discovery import fingerprint
from etcdscope.cli.configuration.file import (
    parse,
)
from etcdscope.cli.configuration.prometheus import Prometheus, through
from etcdscope.cli.configuration.receiver_settings import (
    NONE_GIVEN,
    Receivers,
)
from etcdscope.cli.flags.access import Cluster, Json, Output
from etcdscope.cli.flags.event_output import printers
from etcdscope.cli.monitor.agent_settings import (
    NO_FLAGS,
    Agent,
    agent_options,
    agent_settings,
    data_dir_of,
)
from etcdscope.cli.monitor.agents import workers_for
from etcdscope.cli.monitor.watching import Record, several
from etcdscope.cli.process.running import run, use_all_descriptors
from etcdscope.cli.terminal.output import notice
from etcdscope.inputs.paths import expand_path
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from etcdscope.monitoring.fleet import Publish


log = logging.getLogger(__name__)


def serve(
    *,
    agent: Agent = NO_FLAGS,
    receivers: object = NONE_GIVEN,
    record: Record = None,
    json: Json = False,
    prometheus: Prometheus = Prometheus(),
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Monitor clusters, keep history, notify receivers and serve the web UI, until SIGTERM.

    The --config file is reloaded when it changes, and on SIGHUP.
    """
    from etcdscope.app.live import serve as run_agent
    from etcdscope.app.reloading import ConfigReloader
    from etcdscope.cli.configuration.inventory import load_inventory
    from etcdscope.cli.monitor.reloading import SettingsLoader
    from etcdscope.surfaces.outlet import nonblocking_output

    file = parse(cluster.config)
    chosen = agent_options(agent, file, os.environ)
    inventory = load_inventory(data_dir_of(chosen, os.environ) if file.path else None)
    seen = fingerprint(file.sources.values())
    file = file.discovered(inventory.discovery)
    inventory = inventory.updated(file)
    settings, notices = agent_settings(cluster, agent, receivers, record=record, file=file)
    settings = through(prometheus, cluster, settings, shard=chosen.shard, waits=True, file=file)
    workers = workers_for(
        chosen.workers, len(settings.clusters), output, growing=settings.discovers
    )
    settings = replace(inventory.identified(settings), workers=workers)
    loader = SettingsLoader(
        cluster, agent, receivers, file, settings, several(settings), inventory, seen
    )
    reloader = None
    if file.path and expand_path(file.path).is_file():  # a pipe can be read only once
        reloader = ConfigReloader(file.path, file.text, loader)
        reloader.status.successful = not settings.problems
    printer = printers(json=json, output=output, several=True)

    def printed(name: str) -> "Publish":
        return printer(name if loader.had_several or name != settings.name else "")

    use_all_descriptors()
    with nonblocking_output(_unread, _behind):
        output.open_log("info")
        notice(*notices)
        if settings.data_dir is None and not settings.agents:
            notice(_without_data_dir(notifies=bool(settings.receivers)))
        run(run_agent(settings, printed, reloader=reloader), terminated=0)
    return 0


def _without_data_dir(*, notifies: bool) -> str:
    lost = "without --data-dir a restart loses the history and undelivered notifications."
    if not notifies:
        return lost
    return (
        f"warning: {lost} The agent then repeats the message about a fault that goes on, and never"
        " sends the end of one that is over."
    )


def _unread() -> None:
    log.warning(
        "nobody reads standard output any more: events are not printed, but monitoring continues"
    )


def _behind() -> None:
    log.warning("standard output was full: some events were not printed")


serve.__annotations__["receivers"] = Receivers
