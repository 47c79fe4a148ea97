"""Routes that list, create and expire silences."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from typing import Annotated, Final, Protocol
from uuid import uuid4

from msgspec import Meta, Struct

from etcdscope.agent.sinks.matchers import parse_matchers
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.silences import (
    CONFIGURED_PREFIX,
    NO_END,
    Silence,
    SilenceState,
    SilenceWindows,
)
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.weekly_windows import MAX_CHARACTERS
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.handle import ONLY
from etcdscope.ui.web.routes import Call, Moment, NoQuery, Route, json_body

UNKNOWN_SILENCE: Final = "Unknown silence."
MAX_MATCHERS: Final = 32
# A hung disk must not keep anybody from silencing the alert about it.
_SAVE_SECONDS: Final = 3.0


class NewSilence(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A silence to create, with either ``seconds`` or ``ends_at``. One that recurs needs neither.

    ``matchers``: in Alertmanager's syntax; all must match. ``starts_at``: now by default. ``id``:
    random by default; a silence with the same id is replaced. ``every``: the windows in which it
    recurs, such as "Sun 22:00-06:00", by the clock of ``timezone``, such as "Europe/Berlin".
    """

    matchers: Annotated[tuple[str, ...], Meta(min_length=1, max_length=MAX_MATCHERS)]
    comment: Annotated[str, Meta(max_length=2_000)]
    seconds: Annotated[float, Meta(gt=0, le=10 * 365 * 86_400)] | None = None
    starts_at: Moment | None = None
    ends_at: Moment | None = None
    created_by: Annotated[str, Meta(max_length=200)] = ""
    id: Annotated[str, Meta(pattern=r"^[A-Za-z0-9][A-Za-z0-9-]{0,63}$")] | None = None
    every: Annotated[str, Meta(max_length=MAX_CHARACTERS)] | None = None
    timezone: Annotated[str, Meta(max_length=MAX_CHARACTERS)] | None = None


class MatchedIncident(Struct, frozen=True, kw_only=True):
    """An open incident that a silence matches. ``cluster``: its key.

    ``passes``: the causes for which it is sent all the same; empty if it is silenced.
    """

    cluster: str
    incident: str
    summary: str
    passes: tuple[str, ...]


class RecurrenceObject(Struct, frozen=True, kw_only=True):
    """The windows of a silence. ``until``: when it stops recurring; null if it never does."""

    every: str
    timezone: str
    until: float | None


class SilenceObject(Struct, frozen=True, kw_only=True):
    """A silence. Only an active one has ``incidents``.

    ``selects_cluster``: false if it fits none of the clusters, as after a typing error.
    With a ``recurrence``, ``starts_at`` and ``ends_at`` are those of the current or next window.
    ``configured``: it is set in the configuration file, and can be removed only there.
    """

    id: str
    state: SilenceState
    matchers: tuple[str, ...]
    starts_at: float
    ends_at: float
    comment: str
    created_by: str
    selects_cluster: bool
    incidents: tuple[MatchedIncident, ...]
    recurrence: RecurrenceObject | None = None
    configured: bool = False


class SilencesObject(Struct, frozen=True, kw_only=True):
    """Silences, ordered by their end.

    ``durable``: they survive a restart. ``failures``: of agents behind this one.
    """

    silences: tuple[SilenceObject, ...]
    durable: bool
    failures: tuple[str, ...] = ()


class SilenceBackend(Protocol):
    """Where silences are kept: in this agent, or in the agents behind it. Errors: ``Refusal``."""

    async def all(self) -> SilencesObject: ...
    async def add(self, new: NewSilence) -> SilencesObject: ...
    async def expire(self, silence_id: str) -> SilencesObject: ...


def routes(backend: SilenceBackend) -> Iterator[Route]:
    async def list_silences(_: Call[NoQuery]) -> SilencesObject:
        return await backend.all()

    async def add(call: Call[NoQuery]) -> SilencesObject:
        return await backend.add(await json_body(call.request, NewSilence))

    async def expire(call: Call[NoQuery]) -> SilencesObject:
        return await backend.expire(call.names["silence"])

    yield Route(
        "/silences", "All silences, also recently expired ones.", list_silences, SilencesObject
    )
    yield Route(
        "/silences",
        "Creates a silence and returns it.",
        add,
        SilencesObject,
        body="application/json",
        accepts=NewSilence,
        writes=True,
    )
    yield Route(
        "/silences/{silence}",
        "Ends a silence now and returns it.",
        expire,
        SilencesObject,
        missing=UNKNOWN_SILENCE,
        writes=True,
    )


class LocalSilences:
    """The silences of this agent. A process without an outbox, such as a worker, has none."""

    def __init__(self, outbox: Outbox | None) -> None:
        self._outbox = outbox

    async def all(self) -> SilencesObject:
        if self._outbox is None:
            return SilencesObject(silences=(), durable=False)
        objects = []
        for silence in self._outbox.router.silences.all():
            objects.append(_silence_object(silence, self._outbox))
            await asyncio.sleep(0)  # with many silences and incidents, evaluation has priority
        return SilencesObject(silences=tuple(objects), durable=self._outbox.durable)

    async def add(self, new: NewSilence) -> SilencesObject:
        if self._outbox is None:
            raise Refusal(403, "This process sends no notifications, so it has no silences.")
        try:
            silence = _silence(new, self._outbox.queue.clock.now())
            self._outbox.router.silences.add(silence)
        except SettingsError as error:
            raise Refusal(400, str(error)) from None
        return await _saved(silence, self._outbox)

    async def expire(self, silence_id: str) -> SilencesObject:
        configured = self._outbox.router.silences.configured if self._outbox else ()
        if any(one.id == silence_id for one in configured):
            table = f"[silences.{silence_id.removeprefix(CONFIGURED_PREFIX)}]"
            raise Refusal(409, f"It is set in the configuration file. Remove {table} there.")
        if self._outbox and (silence := self._outbox.router.silences.expire(silence_id)):
            return await _saved(silence, self._outbox)
        raise Refusal(404, UNKNOWN_SILENCE)


def _silence(new: NewSilence, now: float) -> Silence:
    ends = [one for one in (new.seconds, new.ends_at) if one is not None]
    if len(ends) > 1 or (not ends and new.every is None):
        raise SettingsError("Give either seconds or ends_at.")
    if new.timezone is not None and new.every is None:
        raise SettingsError("Only a recurring silence has a timezone. Give every as well.")
    matchers = parse_matchers(new.matchers)
    if len(matchers) > MAX_MATCHERS:
        raise SettingsError(f"A silence may have at most {MAX_MATCHERS} matchers.")
    start = new.starts_at or now
    return Silence(
        id=new.id or str(uuid4()),
        matchers=matchers,
        starts_at=max(start, now),
        ends_at=(new.ends_at or start + (new.seconds or 0.0)) if ends else NO_END,
        recurrence=None if new.every is None else SilenceWindows(new.every, new.timezone or ""),
        comment=new.comment,
        created_by=new.created_by,
    )


async def _saved(silence: Silence, outbox: Outbox) -> SilencesObject:
    durable = False
    with suppress(TimeoutError):
        async with asyncio.timeout(_SAVE_SECONDS):
            await outbox.queue.saved()
            durable = outbox.durable
    return SilencesObject(silences=(_silence_object(silence, outbox),), durable=durable)


def _silence_object(silence: Silence, outbox: Outbox) -> SilenceObject:
    now = outbox.queue.clock.now()
    state, (starts_at, ends_at) = silence.state(now), silence.span(now)
    matched = outbox.router.matched_by(silence) if state == "active" else ()
    return SilenceObject(
        id=silence.id,
        state=state,
        matchers=tuple(map(str, silence.matchers)),
        starts_at=starts_at,
        ends_at=ends_at,
        recurrence=_recurrence_object(silence),
        configured=silence in outbox.router.silences.configured,
        comment=silence.comment,
        created_by=silence.created_by,
        selects_cluster=outbox.router.selects_any_cluster(silence),
        incidents=tuple(
            MatchedIncident(
                cluster=tracked.cluster or ONLY,
                incident=tracked.incident.id,
                summary=tracked.incident.summary,
                passes=tuple(sorted(passes)),
            )
            for tracked, passes in matched
        ),
    )


def _recurrence_object(silence: Silence) -> RecurrenceObject | None:
    if (recurrence := silence.recurrence) is None:
        return None
    until = None if silence.ends_at >= NO_END else silence.ends_at
    return RecurrenceObject(every=recurrence.every, timezone=recurrence.timezone, until=until)
