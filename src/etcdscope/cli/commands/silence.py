"""silence add, list, expire, run and close."""

import getpass
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import tzinfo
from pathlib import Path
from typing import Annotated, Final
from urllib.parse import quote

from cyclopts import App, Parameter

from etcdscope.agent.sinks.matchers import parse_matchers
from etcdscope.agent.views.shapes import ClustersObject
from etcdscope.cli import FAILED
from etcdscope.cli.commands.configured_agent import ConfiguredAgent
from etcdscope.cli.commands.silence_close import close_at_agent
from etcdscope.cli.configuration.matcher_warnings import KnownCluster, matcher_warnings
from etcdscope.cli.flags.agent_client import AgentFlags
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.moments import is_time_of_day, parse_moment
from etcdscope.inputs.weekly_windows import parse_days_and_times, parse_regional_zone
from etcdscope.model.records import replace
from etcdscope.model.text.printable import one_line
from etcdscope.output.terminal.columns import columns
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.silences import NewSilence, SilenceObject, SilencesObject

silence = App(name="silence", help="Stops the notifications of matching incidents for a time.")

LOCAL_AGENT: Final = ConfiguredAgent()
DURATION: Final = "1h"
_LATE_START_SECONDS: Final = 3600.0
_WEEKDAY_AND_TIME: Final = re.compile(r"(mon|tue|wed|thu|fri|sat|sun)[a-z]*( [0-9:-]+)?")
Matchers = Annotated[
    str,
    Parameter(
        help="Matchers that select incidents, such as cluster=prod or 'cause=~\"member-.*\"'. A"
        " first argument without an operator is read as a cause."
    ),
]
Comment = Annotated[str, Parameter(name=("--comment", "-c"), help="Why the silence exists.")]
Author = Annotated[
    str | None,
    Parameter(name=("--author", "-a"), help="Author of the silence. Default: your user name."),
]
AsJson = Annotated[bool, Parameter(negative="", help="Print the API's response as JSON.")]
_FOR: Final = ("--for", "--duration", "-d")


@silence.command
def add(
    *matchers: Matchers,
    comment: Comment,
    duration: Annotated[
        str | None,
        Parameter(
            name=_FOR, help=f"Duration of the silence. Default: {DURATION}, unless it recurs."
        ),
    ] = None,
    start: Annotated[str | None, Parameter(help="When the silence starts. Default: now.")] = None,
    end: Annotated[
        str | None, Parameter(help="When the silence ends, such as 18:00 or 2026-01-31T06:00.")
    ] = None,
    every: Annotated[
        str | None,
        Parameter(
            help="Silence only in these recurring windows, such as 'Sun 22:00-06:00'. They go on"
            " until --end, the end of --for, or `silence expire`."
        ),
    ] = None,
    timezone: Annotated[
        str | None, Parameter(help="The time zone of --every, such as Europe/Berlin or UTC.")
    ] = None,
    author: Author = None,
    json: AsJson = False,
    agent: ConfiguredAgent = LOCAL_AGENT,
) -> int:
    """Create a silence and print its id.

    A lost quorum or corrupt data is still reported, unless a matcher names that cause.
    """
    if duration and end:
        raise SettingsError("Give either --for or --end.")
    new = _new(matchers, comment, author, duration or DURATION)
    now, zone = time.time(), _zone_of_windows(every, timezone)
    if zone:
        seconds = new.seconds if duration else None
        new = replace(new, every=every, timezone=str(zone), seconds=seconds)
    if start:
        new = replace(new, starts_at=_start(start, now, zone))
    if end:
        # 22:00 to 06:00 is one night, but a duration counts from now.
        after = new.starts_at if is_time_of_day(end) else None
        ends_at = parse_moment(end, "--end", after or now, zone=zone, ahead=True)
        new = replace(new, seconds=None, ends_at=ends_at)
    created = _create(agent, new)
    if json:
        write_json(created)
    else:
        _print([created.silences[0].id])
    return _exit_code(created)


@silence.command(name=("list", "query"))
def list_silences(
    *matchers: Annotated[str, Parameter(help="List only silences with these matchers.")],
    expired: Annotated[bool, Parameter(negative="", help="List expired silences instead.")] = False,
    quiet: Annotated[
        bool, Parameter(name=("--quiet", "-q"), negative="", help="Print only ids.")
    ] = False,
    json: AsJson = False,
    agent: ConfiguredAgent = LOCAL_AGENT,
) -> int:
    """List the active and pending silences."""
    wanted = {*_normalized(matchers)}
    found = run(agent.request("GET", "/silences", None, SilencesObject))
    shown = tuple(
        one
        for one in found.silences
        if (one.state == "expired") == expired and wanted <= {*one.matchers}
    )
    if json:
        write_json(replace(found, silences=shown))
    elif quiet:
        _print([one.id for one in shown])
    else:
        _print([*_table(shown)] if shown else ["No silences."])
    return _exit_code(found)


@silence.command
def expire(
    *ids: Annotated[str, Parameter(help="The ids that `silence list` prints.")],
    agent: ConfiguredAgent = LOCAL_AGENT,
) -> int:
    """End silences now. Their incidents are sent if they are still open."""
    if not ids:
        raise SettingsError("Give the id of a silence; `silence list` prints them.")
    return max(_expire(agent, one) for one in ids)


@silence.command(
    name="run", usage="Usage: etcdscope silence run [OPTIONS] MATCHERS... -- COMMAND..."
)
def run_silenced(
    *words: Annotated[str, Parameter(show=False)],
    duration: Annotated[
        str,
        Parameter(
            name=_FOR,
            help="Maximum duration of the silence. It also applies if this process is killed.",
        ),
    ] = DURATION,
    comment: Comment = "",
    author: Author = None,
    agent: ConfiguredAgent = LOCAL_AGENT,
) -> int:
    """Silence matching incidents while a command runs, and exit with its exit code.

    The command does not start unless the silence was created.
    """
    # The parser drops the separator.
    command = sys.argv[sys.argv.index("--") + 1 :] if "--" in sys.argv else []
    if not command:
        raise SettingsError("Give the command after --: silence run cluster=prod -- ./upgrade.sh")
    if shutil.which(command[0]) is None:
        raise SettingsError(f"{command[0]} is not a program that can be run.")
    # Its arguments may contain passwords.
    comment = comment or f"While {Path(command[0]).name} runs"
    new = _new(words[: -len(command)], comment, author, duration)
    created = _create(agent, new)
    try:
        return _exit_code(created) or _run_child(command, new.seconds)
    finally:
        _expire(agent, created.silences[0].id)


@silence.command
def close(
    incident: Annotated[
        str, Parameter(help="The cause of the open incident, such as keys-deleted, or its id.")
    ],
    /,
    *,
    comment: Annotated[str, Parameter(name=("--comment", "-c"), help="Why it was intended.")],
    cluster: Annotated[
        str | None, Parameter(help="The cluster's name, if several have such an incident.")
    ] = None,
    author: Annotated[
        str | None,
        Parameter(name=("--author", "-a"), help="Who closes it. Default: your user name."),
    ] = None,
    json: AsJson = False,
    agent: ConfiguredAgent = LOCAL_AGENT,
) -> int:
    """Close one incident about a deletion or a restore that was intended.

    The next such event is reported again. A fault that is still present cannot be closed.
    """
    result = run(close_at_agent(agent, incident, cluster, comment, _author(author)))
    if json:
        write_json(result)
    else:
        _print([f"{result.summary}.", result.note])
    if not result.closed:
        notice("the incident closes with the agent's next evaluation.")
    return 0


def _run_child(command: Sequence[str], seconds: float | None) -> int:
    with subprocess.Popen(command) as child:
        interrupt = signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C reaches the child itself
        for number in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda received, _: child.send_signal(received))
        try:
            child.wait(seconds)
        except subprocess.TimeoutExpired:
            notice("the silence has reached the end of --for, but the command still runs.")
        code = child.wait()
        signal.signal(signal.SIGINT, interrupt)
    return code if code >= 0 else 128 - code


def _normalized(words: Sequence[str]) -> tuple[str, ...]:
    if words and words[0].replace("-", "").isalnum():  # as amtool takes it for the alert's name
        words = [f"cause={words[0]}", *words[1:]]
    return tuple(map(str, parse_matchers(words)))


def _new(words: Sequence[str], comment: str, author: str | None, duration: str) -> NewSilence:
    if not (matchers := _normalized(words)):
        raise SettingsError("Give at least one matcher, such as cluster=prod.")
    seconds = parse_duration(duration, "--for")
    return NewSilence(
        matchers=matchers, comment=comment, created_by=_author(author), seconds=seconds
    )


def _author(given: str | None) -> str:
    with suppress(KeyError, OSError):  # a container's user may have no name
        return given or getpass.getuser()
    return ""


def _zone_of_windows(every: str | None, timezone: str | None) -> tzinfo | None:
    """Check --every and --timezone. The zone also applies to --start and --end."""
    if every is None:
        if timezone is not None:
            raise SettingsError("--timezone is for a recurring silence; give --every as well.")
        return None
    parse_days_and_times(every)
    if not timezone:
        raise SettingsError("--every needs --timezone, such as Europe/Berlin or UTC.")
    return parse_regional_zone(timezone)


def _start(text: str, now: float, zone: tzinfo | None) -> float:
    """Parse --start. A time of day that has only just passed means today, not tomorrow."""
    after = now - _LATE_START_SECONDS if is_time_of_day(text) else now
    if _WEEKDAY_AND_TIME.fullmatch(text.strip().lower()):
        raise SettingsError(
            f"--start {text} has no date. For a silence that recurs, use --every 'Sun 22:00-06:00'"
            " with --timezone."
        )
    return parse_moment(text, "--start", after, zone=zone, ahead=True)


def _create(agent: AgentFlags, new: NewSilence) -> SilencesObject:
    created = run(agent.request("POST", "/silences", new, SilencesObject))
    one = created.silences[0]
    span = f"from {_local(one.starts_at)} to {_local(one.ends_at)}"
    if one.recurrence:
        span = f"{_recurrence(one)}, {'now' if one.state == 'active' else 'first'} {span}"
    notice(f"{', '.join(one.matchers)} is silenced {span}.")
    for incident in one.incidents:
        state = (
            f"still sent because of {', '.join(incident.passes)}" if incident.passes else "silenced"
        )
        notice(f"{state}: {incident.cluster}: {incident.summary}")
    warnings = run(silence_warnings(agent, one.matchers))
    if not (warnings or one.selects_cluster):
        warnings = ["these matchers select none of the agent's clusters."]
    notice(*(f"warning: {warning}" for warning in warnings))
    if not created.durable:
        notice("the agent has no working data directory, so a restart loses this silence.")
    return created


async def silence_warnings(agent: AgentFlags, matchers: Sequence[str]) -> list[str]:
    """Compare the matchers with the causes, and with the agent's clusters and their members."""
    clusters = None
    with suppress(Refusal):  # the silence exists already, and its id must still be printed
        listed = await agent.request("GET", "/clusters", None, ClustersObject)
        clusters = [
            KnownCluster(
                one.key, one.labels, tuple(m.name for m in one.members), one.cluster_id or ""
            )
            for one in listed.clusters
        ]
    return [*matcher_warnings(parse_matchers(matchers), clusters)]


def _expire(agent: AgentFlags, silence_id: str) -> int:
    path = f"/silences/{quote(silence_id, safe='')}"
    try:
        return _exit_code(run(agent.request("DELETE", path, None, SilencesObject)))
    except Refusal as refusal:
        notice(f"silence {silence_id} was not expired. {refusal}")
        return FAILED


def _exit_code(response: SilencesObject) -> int:
    notice(*response.failures)
    return FAILED if response.failures else 0


def _table(silences: Sequence[SilenceObject]) -> Iterator[str]:
    recurs = any(one.recurrence for one in silences)
    rows = [("ID", "STATE", "MATCHERS", "ENDS", *["RECURS"] * recurs, "CREATED BY", "COMMENT")]
    for one in silences:
        when = _local(one.ends_at), *[_recurrence(one)] * recurs
        rows.append(
            (one.id, one.state, ", ".join(one.matchers), *when, one.created_by, one.comment)
        )
    return (line.body.plain for line in columns(rows))


def _recurrence(one: SilenceObject) -> str:
    if (recurrence := one.recurrence) is None:
        return ""
    until = f" until {_local(recurrence.until)}" if recurrence.until else ""
    return f"every {recurrence.every} ({recurrence.timezone}){until}"


def _local(at: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S %Z", time.localtime(at))


def _print(lines: Sequence[str]) -> None:
    sys.stdout.writelines(f"{one_line(line)}\n" for line in lines)
