"""The output of ``etcdscope logs --json``. Times are unix seconds; 0 where a log has none."""

from collections.abc import Mapping
from typing import Any

from msgspec import Struct

from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.public.reshaping import reshape
from etcdscope.tools.logs.digest import Episode, LogDigest
from etcdscope.tools.logs.text import sentence
from etcdscope.tools.logs.troubles import troubles


class LogFileObject(Struct, omit_defaults=True):
    """One log: how much of it was read, and of which kinds; one without times begins never."""

    name: str
    member_id: str
    lines: int
    unknown: int
    kinds: dict[str, int]
    begin: float | None = None
    end: float | None = None
    year_guessed: bool = False


class EpisodeObject(Struct, omit_defaults=True):
    """Events of one kind without a long pause between them; ``message`` is the worst one's."""

    since: float
    until: float
    log: str
    kind: str
    level: str
    count: int
    says: str
    message: str
    member: str | None = None
    peer: str | None = None
    term: int | None = None
    index: int | None = None
    seconds: float | None = None
    bytes: float | None = None
    error: str | None = None
    host: str | None = None


class RequestObject(Struct):
    """Slow requests of one client for one prefix: how many, and the largest of each measure."""

    client: str
    operation: str
    prefix: str
    count: int
    seconds: float
    bytes: float
    entries: float


class TraceObject(Struct):
    """Traced requests of one operation, and in which steps their time was spent."""

    operation: str
    count: int
    slowest_seconds: float
    seconds_by_step: dict[str, float]
    slowest_step: dict[str, int]


class UnknownObject(Struct):
    """A message that etcdscope does not know, numbers taken out."""

    message: str
    count: int


class TroubleObject(Struct):
    """What is wrong by one log. ``lines``: those that show it; ``name`` may be not-understood."""

    log: str
    name: str
    says: str
    lines: list[str]
    confidence: str | None = None
    over: bool = False


class LogsObject(Struct):
    """What ``etcdscope logs --json`` prints. ``read`` and ``skipped`` are a bundle's files."""

    logs: list[LogFileObject]
    timeline: list[EpisodeObject]
    left_out: int
    requests: list[RequestObject]
    traces: list[TraceObject]
    unknown: list[UnknownObject]
    troubles: list[TroubleObject]
    read: list[str] = []
    skipped: dict[str, str] = {}


def schema() -> dict[str, Any]:
    return schema_of(
        "logs", "What etcdscope logs --json prints", LogsObject, LogFileObject="LogObject"
    )


def objects(digest: LogDigest) -> LogsObject:
    names = digest.names
    return LogsObject(
        [
            LogFileObject(
                log.name,
                log.member,
                log.tally.lines,
                log.tally.unknown.total(),
                dict(log.tally.kinds.most_common()),
                log.begin if log.timed else None,
                log.end if log.timed else None,
                log.timed and not log.dated,
            )
            for log in digest.logs
        ],
        [_episode(episode, names) for episode in digest.timeline],
        digest.dropped,
        [reshape(RequestObject, row) for row in digest.requests.values()],
        [
            TraceObject(row.operation, row.count, row.slowest, dict(row.seconds), dict(row.stages))
            for row in digest.traced.values()
        ],
        [UnknownObject(message, count) for message, count in digest.unknown.most_common()],
        [
            TroubleObject(
                log, page.name, page.says, list(page.lines), page.confidence or None, page.over
            )
            for log, page in troubles(digest).items()
        ],
        digest.files,
        digest.skipped,
    )


def _episode(episode: Episode, names: Mapping[str, str]) -> EpisodeObject:
    event = episode.event
    return reshape(
        EpisodeObject,
        event,
        since=episode.since,
        until=episode.until,
        log=episode.log,
        count=episode.count,
        says=sentence(event, episode.count, names),
        message=event.text,
    )
