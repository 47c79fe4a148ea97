"""config check, routes and schema."""

import os
import sys
from pathlib import Path
from typing import Annotated

import msgspec
from cyclopts import App, Parameter

from etcdscope.cli import FAILED
from etcdscope.cli.commands.config_routes import routes
from etcdscope.cli.commands.serve_agents import workers_for
from etcdscope.cli.commands.serve_settings import NO_FLAGS, agent_options, agent_settings
from etcdscope.cli.configuration.file import AGENT, parse, read
from etcdscope.cli.configuration.receiver_settings import NONE_GIVEN, receivers_of
from etcdscope.cli.configuration.warnings import file_warnings, routing_warnings
from etcdscope.cli.flags.access import Cluster, Output
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.text.printable import one_line

config = App(
    name="config", help="Checks a configuration file, tests its routes, or prints its schema."
)


class ConfigCheck(msgspec.Struct, frozen=True, kw_only=True):
    """The result of ``config check``. ``receivers``: the named ones. ``limits``: their causes."""

    valid: bool
    error: str | None = None
    warnings: tuple[str, ...] = ()
    clusters: tuple[str, ...] = ()
    receivers: tuple[str, ...] = ()
    limits: tuple[str, ...] = ()


@config.command
def check(
    file: Annotated[Path, Parameter(help="The TOML file.")],
    /,
    *,
    syntax_only: Annotated[
        bool,
        Parameter(negative="", help="Check only keys, types and matchers; read no other file."),
    ] = False,
    strict: Annotated[bool, Parameter(negative="", help="Exit with 1 on warnings too.")] = False,
    json: Annotated[bool, Parameter(negative="", help="Print JSON.")] = False,
) -> int:
    """Check a file as `serve` would, without connecting to anything. Exit code 1 if invalid."""
    try:
        result = _checked(file, syntax_only=syntax_only)
    except SettingsError as error:
        result = ConfigCheck(valid=False, error=str(error).removeprefix("--config "))
    if not json:
        notice(*(f"warning: {warning}" for warning in result.warnings))
    if json:
        write_json(result)
    elif result.error:
        notice(result.error)
    elif strict and result.warnings:
        notice(f"{file} has warnings, which --strict does not accept.")
    else:
        sys.stdout.write(
            f"{one_line(str(file))} is valid. Clusters: {len(result.clusters)}, named receivers:"
            f" {len(result.receivers)}, causes with custom thresholds: {len(result.limits)}.\n"
        )
    return 0 if result.valid and not (strict and result.warnings) else FAILED


def _checked(path: Path, *, syntax_only: bool) -> ConfigCheck:
    from etcdscope.app.sharding import sharded
    from etcdscope.ui.web.server import ListenError, listen_address

    file = parse(path) if syntax_only else read(path)
    agent = agent_options(NO_FLAGS, file, os.environ)
    warnings: tuple[str, ...] = ()
    if syntax_only:
        receivers = receivers_of(NONE_GIVEN, file, os.environ)
        warnings = (*file_warnings(file), *routing_warnings(file, receivers, syntax_only=True))
    else:
        settings, warnings = agent_settings(Cluster(config=path), file=file)
        if settings.problems:  # the agent would start, but without some of its clusters
            raise SettingsError(settings.problems[0])
        with file.locating(AGENT):
            workers_for(agent.workers, 1, Output())
            if file.clusters:
                sharded(settings, agent.shard, host="pod-0")
            try:
                listen_address(settings.listen, settings.token)
            except ListenError as error:
                raise SettingsError(str(error)) from None
    if not file.text.strip():
        warnings = (*warnings, "the file is empty.")
    causes = (cause for name in ("", *file.clusters) for cause in file.table_of(name).limits)
    return ConfigCheck(
        valid=True,
        warnings=warnings,
        clusters=tuple(file.clusters),
        receivers=tuple(file.receivers),
        limits=tuple(dict.fromkeys(causes)),
    )


config.command(routes)


@config.command
def schema() -> None:
    """Print the JSON Schema of the file, for completion and validation in editors."""
    from etcdscope.cli.commands.config_schema import config_schema

    sys.stdout.write(msgspec.json.format(msgspec.json.encode(config_schema()).decode()) + "\n")
