"""An application that reads and writes on every member at a steady rate, and logs each result."""

import asyncio
import io
import json
import secrets
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import asdict, dataclass
from typing import Any, ClassVar, Final, Literal, Self

import aiohttp

from etcdscope_lab.gateway import after, encoded, tls_context
from etcdscope_lab.member import LabMember
from etcdscope_lab.running import LabCluster
from etcdscope_lab.spec import LabError

Kind = Literal["read", "write", "login", "watch", "grant", "renewal"]
Answer = dict[str, Any]

PREFIX: Final = b"/lab/application/"
TIMEOUT_S: Final = 5.0
LOG: Final = "application.log"
_OLD_TOKEN: Final = ("invalid auth token", "revision of auth store is old")


@dataclass(frozen=True, slots=True)
class Result:
    """``at``: when the request ended, in Unix seconds. ``error`` is empty for a success."""

    at: float
    member: str
    kind: Kind
    error: str


class RequestRefused(LabError):
    """A request of the application has failed, and is in its log."""


class Application:
    """It works until `spoil`, and again after `repair`. A subclass says what happens between.

    ``rate``: reads a second on each member, and as many writes. With authentication, it has a user
    and a role of its own, and logs in again when its token is refused, as etcd's Go client does.
    """

    name: ClassVar[str]
    # The requests that fail between `spoil` and `repair`, and a part of etcd's error.
    failing: ClassVar[tuple[Kind, ...]] = ()
    error: ClassVar[str] = ""
    needs_auth: ClassVar[bool] = False
    needs_flags: ClassVar[tuple[str, ...]] = ()

    def __init__(self, lab: LabCluster, session: aiohttp.ClientSession, rate: float) -> None:
        self.lab = lab
        self.rate = rate
        self.session = session
        self.log: list[Result] = []
        self.spoiled = False
        self.user = f"application-{secrets.token_hex(3)}"
        self.password = secrets.token_hex(8)
        self.token = ""
        self.revision = 1  # of its latest write

    @classmethod
    @asynccontextmanager
    async def running(cls, lab: LabCluster, rate: float = 2.0) -> AsyncIterator[Self]:
        """Run it for the length of the block. The log is also in the lab's directory."""
        cls._check(lab, rate)
        connector = aiohttp.TCPConnector(limit=0, ssl=tls_context(lab.certificates) or True)
        timeout = aiohttp.ClientTimeout(total=None)
        async with aiohttp.ClientSession(connector=connector, timeout=timeout) as session:
            application = cls(lab, session, rate)
            await application.prepare()
            task = asyncio.create_task(application._run())
            lab.tasks.add(task)
            try:
                yield application
            finally:
                lab.tasks.discard(task)
                task.cancel()
                (ending,) = await asyncio.gather(task, return_exceptions=True)
                if isinstance(ending, Exception):
                    raise ending

    @classmethod
    def _check(cls, lab: LabCluster, rate: float) -> None:
        if rate <= 0:
            raise LabError(f"{cls.name}: write a rate above 0")
        if cls.needs_auth and not lab.spec.auth:
            raise LabError(f"{cls.name} needs authentication: start the lab with --rights root")

    # ---- what a subclass changes

    async def prepare(self) -> None:
        if self.lab.spec.auth:
            await self.lab.call("auth/role/add", name=self.user)
            await self.permit("READWRITE")
            await self.lab.call("auth/user/add", name=self.user, password=self.password)
            await self.lab.call("auth/user/grant", user=self.user, role=self.user)
            await self.log_in(self.lab.members[0])

    async def spoil(self) -> None:
        self.spoiled = True

    async def repair(self) -> None:
        self.spoiled = False

    def jobs(self) -> list[Callable[[LabMember], Awaitable[None]]]:
        """Return what is done ``rate`` times a second on each member."""
        return [self.read, self.write]

    async def read(self, member: LabMember) -> None:
        await self.ask(member, "read", "kv/range", key=key(member.name))

    async def write(self, member: LabMember) -> None:
        answer = await self.ask(member, "write", "kv/put", key=key(member.name), value=value())
        self.revision = int(answer["header"]["revision"])

    def renews_its_token(self) -> bool:
        return bool(self.token)

    # ---- requests

    async def permit(self, rights: str) -> None:
        keys = {"key": encoded(PREFIX), "range_end": encoded(after(PREFIX))}
        await self.lab.call("auth/role/grant", name=self.user, perm={"permType": rights, **keys})

    async def log_in(self, member: LabMember) -> None:
        login = {"name": self.user, "password": self.password}
        self.token = (await self._post(member, "login", "auth/authenticate", login))["token"]

    async def ask(
        self,
        member: LabMember,
        kind: Kind,
        method: str,
        **fields: Any,  # noqa: ANN401
    ) -> Answer:
        try:
            return await self._post(member, kind, method, fields)
        except RequestRefused as error:
            if not self.renews_its_token() or not any(old in str(error) for old in _OLD_TOKEN):
                raise
        await self.log_in(member)
        return await self._post(member, kind, method, fields)

    def note(self, member: LabMember, kind: Kind, error: str = "") -> None:
        self.log.append(Result(time.time(), member.name, kind, error))
        with (self.lab.directory / LOG).open("a") as file:
            file.write(json.dumps(asdict(self.log[-1])) + "\n")

    @property
    def headers(self) -> dict[str, str]:
        return {"Authorization": self.token} if self.token else {}

    async def _post(self, member: LabMember, kind: Kind, method: str, fields: Answer) -> Answer:
        url, headers = f"{member.gateway_url}/v3/{method}", {} if kind == "login" else self.headers
        body = io.BytesIO(json.dumps(fields).encode())  # aiohttp warns of large plain bytes
        answer: Answer = {}
        try:
            async with (
                asyncio.timeout(TIMEOUT_S),
                self.session.post(url, data=body, headers=headers) as response,
            ):
                text = await response.text()
                answer = json.loads(text) if response.ok else {}
                problem = "" if response.ok else f"HTTP {response.status}: {text[:200]}"
        except (aiohttp.ClientError, OSError, ValueError) as error:
            problem = f"no response: {error!r}"
        self.note(member, kind, problem)
        if problem:
            raise RequestRefused(problem)
        return answer

    async def _run(self) -> None:
        async with asyncio.TaskGroup() as group:
            for job in self.jobs():
                for member in self.lab.members:
                    group.create_task(self._repeat(job, member))

    async def _repeat(self, job: Callable[[LabMember], Awaitable[None]], on: LabMember) -> None:
        while True:
            due = time.monotonic() + 1 / self.rate
            with suppress(RequestRefused):
                await job(on)
            await asyncio.sleep(due - time.monotonic())


def key(name: str) -> str:
    return encoded(PREFIX + name.encode())


def value() -> str:
    return encoded(secrets.token_bytes(64))
