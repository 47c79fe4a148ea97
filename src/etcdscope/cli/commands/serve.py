"""serve."""

import logging
import os
from contextlib import ExitStack
from typing import TYPE_CHECKING

from etcdscope.cli.commands.serve_agents import workers_for
from etcdscope.cli.commands.serve_settings import (
    NO_FLAGS,
    Agent,
    agent_options,
    agent_settings,
    listen_of,
)
from etcdscope.cli.commands.watching import Record, several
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
from etcdscope.cli.process.running import run, use_all_descriptors
from etcdscope.cli.terminal.output import notice
from etcdscope.inputs.paths import expand_path, optional_path
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from etcdscope.agent.monitoring.fleet import Publish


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
    from etcdscope.app.data_directory import AgentListener, data_directory
    from etcdscope.app.live import serve as run_agent
    from etcdscope.app.reloading import ConfigReloader
    from etcdscope.cli.commands.serve_reloading import SettingsLoader
    from etcdscope.cli.configuration.inventory import load_inventory
    from etcdscope.runtime.outlet import nonblocking_output

    file = parse(cluster.config)
    chosen = agent_options(agent, file, os.environ)
    listener = AgentListener(listen_of(chosen), optional_path(chosen.listen_cert))
    with ExitStack() as stack:
        directory = stack.enter_context(data_directory(chosen.data_dir, listener))
        inventory = load_inventory(directory.path if file.path else None)
        seen = fingerprint(file.sources.values())
        file = file.discovered(inventory.discovery)
        inventory = inventory.updated(file)
        settings, notices = agent_settings(cluster, agent, receivers, record=record, file=file)
        settings = replace(settings, data_dir=directory.path)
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

        def ready(_: object) -> None:
            directory.listening()
            if settings.history_dir:
                log.info("keeping the history in %s", settings.history_dir)

        use_all_descriptors()
        stack.enter_context(nonblocking_output(_unread, _behind))
        output.open_log("info")
        notice(*notices)
        if directory.problem and not settings.agents:
            log.log(
                logging.ERROR if settings.history else logging.WARNING,
                "there is no data directory (%s), so a restart loses silences and undelivered"
                " notifications. Give --data-dir%s.",
                directory.problem,
                ", or --no-history to run without a history" if settings.history else "",
            )
        run(run_agent(settings, printed, ready, reloader), terminated=0)
    return 0


def _unread() -> None:
    log.warning(
        "nobody reads standard output any more: events are not printed, but monitoring continues"
    )


def _behind() -> None:
    log.warning("standard output was full: some events were not printed")


serve.__annotations__["receivers"] = Receivers
