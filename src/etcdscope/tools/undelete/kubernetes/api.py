"""The requests to the API server.

A POST cannot overwrite. A PATCH only completes a new object, and fails if that is another one.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import Final, NamedTuple, TypeVar
from urllib.parse import quote

import msgspec

from etcdscope.clients.kubernetes.bodies import body_of
from etcdscope.clients.kubernetes.client import LINE_BYTES, KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.model.reading import Failure
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.redact import masked_url
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes.protobuf import Fields
from etcdscope.tools.undelete.kubernetes.rejections import Rejection, rejection_of
from etcdscope.tools.undelete.kubernetes.stored import Metadata, StoredObject, parse_object

# The API server itself gives up after 60 s.
REQUEST_SECONDS: Final = 70.0
PARALLEL_REQUESTS: Final = 8
# The client's error for an unexpected status would quote the server's message.
_ANY_STATUS: Final = tuple(range(200, 600))
_ONLY_METADATA: Final = (
    "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"
)
_JSON, _PROTOBUF = "application/json", "application/vnd.kubernetes.protobuf"
_MANAGER: Final = "fieldManager=etcdscope-undelete"
_T = TypeVar("_T")


class _Resource(msgspec.Struct):
    name: str
    kind: str
    namespaced: bool


class _Answer(msgspec.Struct):
    """An object, a list, or the discovery document of an API version."""

    metadata: Metadata = Metadata()
    resources: tuple[_Resource, ...] = ()
    items: tuple["_Answer", ...] = ()


class ServedKind(NamedTuple):
    """``has_status``: the status is a subresource, which a new object does not keep."""

    plural: str
    namespaced: bool
    has_status: bool


class ObjectApi:
    """Errors: KeyRejectedError if the server refuses, KubernetesError without an answer."""

    def __init__(self, client: KubernetesClient) -> None:
        self._client = client
        self._resources: dict[tuple[str, str], ServedKind] = {}
        self.server = masked_url(client.server)

    async def revision(self) -> int | None:
        """Return the current revision of the etcd behind this API server."""
        answer = await self._get("/api/v1/namespaces?limit=1")
        return parse_uint(answer.metadata.resource_version) if answer else None

    async def namespace(self, name: str) -> Metadata | None:
        """This needs the same permission as ``revision``: to list namespaces."""
        selector = quote(f"metadata.name={name}", safe="")
        answer = await self._get(f"/api/v1/namespaces?fieldSelector={selector}")
        return answer.items[0].metadata if answer and answer.items else None

    async def served(self, api_version: str, kind: str) -> ServedKind | None:
        if (api_version, kind) not in self._resources and (
            found := await self._get(_root(api_version))
        ):
            names = {one.name for one in found.resources}
            self._resources |= {
                (api_version, one.kind): ServedKind(
                    one.name, one.namespaced, f"{one.name}/status" in names
                )
                for one in found.resources
                if "/" not in one.name
            }
        return self._resources.get((api_version, kind))

    async def collection(self, api_version: str, kind: str, namespace: str) -> str | None:
        """Return the path of the objects of a kind; None if it is not served."""
        if (served := await self.served(api_version, kind)) is None:
            return None
        scope = f"/namespaces/{quote(namespace, safe='')}" if served.namespaced else ""
        return f"{_root(api_version)}{scope}/{served.plural}"

    async def find(self, api_version: str, kind: str, namespace: str, name: str) -> Metadata | None:
        if (api_version, kind) == ("v1", "Namespace"):
            return await self.namespace(name)
        if (path := await self.collection(api_version, kind, namespace)) is None:
            return None
        answer = await self._get(f"{path}/{quote(name, safe='')}", _ONLY_METADATA)
        return answer.metadata if answer else None

    async def current(self, old: StoredObject) -> StoredObject | None:
        """Return the object of the same name, in the same version and encoding."""
        path = await self._path_of(old)
        body = path and await self._body(path, _PROTOBUF if old.is_protobuf else _JSON)
        return parse_object(body) if body else None

    async def volume(self, name: str) -> Fields | None:
        body = await self._body(f"/api/v1/persistentvolumes/{quote(name, safe='')}", _JSON)
        return parse_object(body).fields if body else None

    async def create(
        self, collection: str, stored: StoredObject, *, dry_run: bool = False
    ) -> StoredObject | Rejection:
        """Return the object that the API server has made of it, in JSON."""
        content_type, body = stored.request()
        path = f"{collection}?{_MANAGER}{'&dryRun=All' if dry_run else ''}"
        status, answer = await self._request("POST", path, {"Content-Type": content_type}, body)
        return parse_object(answer) if status < 300 else rejection_of(status, answer)

    async def patch(self, stored: StoredObject, kind: str, patch: object) -> bool:
        """Return whether it was applied. ``kind``: "json" or "merge"."""
        headers = {"Content-Type": f"application/{kind}-patch+json"}
        path = f"{await self._path_of(stored)}?{_MANAGER}"
        status, _ = await self._request("PATCH", path, headers, msgspec.json.encode(patch))
        return status < 300

    async def _path_of(self, stored: StoredObject) -> str | None:
        head = stored.head
        collection = await self.collection(head.api_version, head.kind, head.metadata.namespace)
        return collection and f"{collection}/{quote(head.metadata.name, safe='')}"

    async def _body(self, path: str, accept: str) -> bytes | None:
        status, body = await self._request("GET", path, {"Accept": accept})
        if status not in (200, 404):
            raise KeyRejectedError(rejection_of(status, body).sentence)
        return body if status == 200 else None

    async def _get(self, path: str, accept: str = _JSON) -> _Answer | None:
        if (body := await self._body(path, accept)) is None:
            return None
        try:
            return msgspec.json.decode(body, type=_Answer)
        except (ValueError, RecursionError):
            detail = f"{self.server} does not answer like a Kubernetes API server."
            raise KubernetesError(Failure.REJECTED, detail) from None

    async def _request(
        self, method: str, path: str, headers: dict[str, str], body: bytes | None = None
    ) -> tuple[int, bytes]:
        request = self._client.open(
            path, method=method, headers=headers, body=body, statuses=_ANY_STATUS
        )
        try:
            async with asyncio.timeout(REQUEST_SECONDS), request as answer:
                if answer.status == 401:
                    detail = f"{self.server} does not accept the kubeconfig's credentials."
                    raise KubernetesError(Failure.UNAUTHENTICATED, detail, answer.status)
                return answer.status, await body_of(answer, LINE_BYTES) or b""
        except TimeoutError:
            detail = f"{self.server} did not answer in time."
            raise KubernetesError(Failure.TIMEOUT, detail) from None


def _root(api_version: str) -> str:
    return f"/{'apis' if '/' in api_version else 'api'}/{quote(api_version)}"


async def for_each(items: Iterable[_T], work: Callable[[_T], Awaitable[None]]) -> None:
    """Work on several items at a time. The first error ends all work, and is raised."""
    pending = iter(items)

    async def worker() -> None:
        for item in pending:
            await work(item)

    try:
        async with asyncio.TaskGroup() as group:
            for _ in range(PARALLEL_REQUESTS):
                group.create_task(worker())
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
