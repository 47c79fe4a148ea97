"""An administrator's client of one API server, and kubeconfig files."""

import asyncio
import json
import ssl
from pathlib import Path
from typing import Any, Final

import aiohttp

from etcdscope_lab.spec import LabError

Object = dict[str, Any]

REQUEST_S: Final = 10.0


class ApiClient:
    """Errors: LabError if a request is refused, fails or times out."""

    def __init__(self, url: str, ca: Path, token: str) -> None:
        self.url = url
        self._session = aiohttp.ClientSession(
            url,
            headers={"Authorization": f"Bearer {token}"},
            connector=aiohttp.TCPConnector(limit=0, ssl=ssl.create_default_context(cafile=ca)),
        )

    async def close(self) -> None:
        await self._session.close()

    async def send(
        self, method: str, path: str, body: Object | None = None, *, within_s: float = REQUEST_S
    ) -> str:
        """Return the body of the response. A PATCH is a JSON merge patch."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Content-Type": kind}
        try:
            async with (
                asyncio.timeout(within_s),
                self._session.request(method, path, json=body, headers=headers) as answer,
            ):
                text = await answer.text()
        except TimeoutError:
            raise LabError(f"no response in {within_s:g} s") from None
        except (aiohttp.ClientError, OSError) as error:
            raise LabError(f"no connection: {error}") from error
        if not answer.ok:
            raise LabError(f"HTTP {answer.status} for {method} {path}: {text[:300]}")
        return text

    async def create(self, item: Object) -> None:
        """Create an object whose resource is named by its kind and an s."""
        version, namespace = item["apiVersion"], item["metadata"].get("namespace")
        root = f"/apis/{version}" if "/" in version else f"/api/{version}"
        within = f"/namespaces/{namespace}" if namespace else ""
        await self.send("POST", f"{root}{within}/{item['kind'].lower()}s", item)


def write_kubeconfig(path: Path, server: str, ca: Path, token: str) -> Path:
    cluster = {"server": server, "certificate-authority": str(ca)}
    settings = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "lab",
        "clusters": [{"name": "lab", "cluster": cluster}],
        "users": [{"name": "user", "user": {"token": token}}],
        "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "user"}}],
    }
    path.touch(mode=0o600)
    path.write_text(json.dumps(settings))
    return path
