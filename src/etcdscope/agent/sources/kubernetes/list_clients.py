"""Reads whose lists the API servers are working on, from API Priority and Fairness."""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from typing import Final

from etcdscope.agent.sources.consumers import ConsumerRanking, Usage, use_observations
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.net.deadline import Deadline
from etcdscope.model.knowledge.rbac import with_rule
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import NEIGHBOURS_UNSEEN
from etcdscope.model.source import SourceName
from etcdscope.model.text.printable import one_line
from etcdscope.model.usage import CLIENT, HOLD_LISTS, LISTS, REQUESTS, ResourceUse, UsageOwner

PATH: Final = "/debug/api_priority_and_fairness/dump_requests"
# One dump shows a moment. A client of a storm is in most of them, and others are in few.
DUMPS, PAUSE_SECONDS = 4, 0.25
READ_SECONDS: Final = 8.0
MAX_BYTES: Final = 8 << 20
_MAX_NAME_CHARS: Final = 320
_SERVICE_ACCOUNT: Final = "system:serviceaccount:"


class ListClientsSource:
    """``servers``: returns the URLs of the API servers. Errors: never raised."""

    name = SourceName.NEIGHBOURS
    schedule = Schedule(interval=5.0, timeout=READ_SECONDS + 2.0)

    def __init__(self, client: KubernetesClient, servers: Callable[[], Collection[str]]) -> None:
        self._client = client
        self._servers = servers
        self._ranking = ConsumerRanking()

    async def read(self, endpoint: str, at: float) -> Reading:
        poll, lists = Poll(self.name, endpoint, at), Counter[tuple[str, str]]()
        problems = await asyncio.gather(*(self._count(one, lists) for one in self._servers()))
        if problems and all(problems) and not lists:
            return poll.result([Observation(NEIGHBOURS_UNSEEN, problems[0])])
        usages = (
            Usage(_owner(user), number / DUMPS, target=resource)
            for (user, resource), number in lists.items()
        )
        consumers = self._ranking.largest(usages, at, 0.0)
        use = ResourceUse(lists.total() / DUMPS, consumers=consumers, source=REQUESTS)
        return poll.result(use_observations(LISTS, use))

    async def _count(self, server: str, lists: Counter[tuple[str, str]]) -> str:
        """Add the server's lists by user and resource. Return why that failed, if it did."""
        try:
            async with Deadline(READ_SECONDS):
                for number in range(DUMPS):
                    await asyncio.sleep(PAUSE_SECONDS if number else 0)
                    _, dump = await self._client.get(
                        PATH,
                        {"includeRequestDetails": "1"},
                        accept="*/*",
                        server=server,
                        max_bytes=MAX_BYTES,
                    )
                    lists.update(parse_lists(dump.decode(errors="replace")))
        except KubernetesError as error:
            return with_rule(error.detail).rstrip(".")
        except TimeoutError:
            return f"{server} did not show its requests in {READ_SECONDS:.0f} s"
        return ""


def parse_lists(dump: str) -> Iterator[tuple[str, str]]:
    """Yield the user and resource of each list. The columns differ between releases.

    Nothing is quoted (apf_controller_debug.go), so a row with a comma in a name is left out.
    So is a list that a step holds back, which never reaches etcd.
    """
    header, *rows = ([cell.strip() for cell in line.split(",")] for line in dump.split("\n"))
    for row in rows:
        cells = dict(zip(header, row, strict=False))
        if cells.get("PriorityLevelName", "").startswith(HOLD_LISTS):
            continue
        if len(row) == len(header) and cells.get("Verb") == "list" and cells.get("UserName"):
            yield cells["UserName"], one_line(cells.get("Resource", ""), _MAX_NAME_CHARS)


def _owner(user: str) -> UsageOwner:
    namespace, _, name = user.removeprefix(_SERVICE_ACCOUNT).partition(":")
    if user.startswith(_SERVICE_ACCOUNT) and name:
        return UsageOwner(
            CLIENT, one_line(name, _MAX_NAME_CHARS), one_line(namespace, _MAX_NAME_CHARS)
        )
    return UsageOwner(CLIENT, one_line(user, _MAX_NAME_CHARS))
