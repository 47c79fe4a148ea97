"""etcd's JSON gateway: the same calls over HTTP/1.1, if something blocks gRPC."""

import json
import re

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.failures import error_from_message, etcd_error, status_name
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.etcd.proto import Message, Method
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.model.reading import Failure

MAX_VARS_BYTES = 1 << 20
_MEMBER_ID = re.compile(rb'"raft\.status": ?\{"id":"([0-9a-f]{1,16})"')
# The google.api.http paths of the RPCs that etcdscope uses, unchanged since etcd 3.4.
_PATHS = {
    "Range": "kv/range",
    "LeaseLeases": "lease/leases",
    "MemberList": "cluster/member/list",
    "Status": "maintenance/status",
    "HashKV": "maintenance/hashkv",
    "Authenticate": "auth/authenticate",
}


class Gateway:
    """Sends RPCs as JSON in POST requests. 64-bit numbers are strings, and bytes are base64."""

    def __init__(self, endpoint: Endpoint, security: Security, max_bytes: int) -> None:
        self._endpoint = endpoint
        # Bytes are a third longer in JSON, and numbers and names a few times as long.
        self._max_bytes = max_bytes * 4 // 3 + 10_000
        self._http = HttpClient(security)

    async def unary(self, method: Method, request: Message, token: str) -> Message:
        """Make one call. Errors: EtcdError."""
        from google.protobuf import json_format  # noqa: PLC0415

        address = self._endpoint.address
        if method.name not in _PATHS:
            raise etcd_error(Failure.UNSUPPORTED, address, f"{method.name} has no JSON form")
        response = await self._http.post(
            f"{self._endpoint.url}/v3/{_PATHS[method.name]}",
            json_format.MessageToJson(request, preserving_proto_field_name=True).encode(),
            max_bytes=self._max_bytes,
            headers={"Authorization": token} if token else {},
        )
        try:
            body = json.loads(response.body)
            if response.status == 200 and isinstance(body, dict):
                return json_format.ParseDict(body, method.answer(), ignore_unknown_fields=True)
        except (ValueError, RecursionError, json_format.ParseError):
            body = None
        raise self._error(response.status, body)

    async def member_id(self) -> str:
        """Read the hex member id from /debug/vars, which needs no login. Errors: EtcdError."""
        url = f"{self._endpoint.url}/debug/vars"
        match = _MEMBER_ID.search((await self._http.get(url, max_bytes=MAX_VARS_BYTES)).body)
        if not match:
            raise etcd_error(Failure.UNSUPPORTED, self._endpoint.address, "no raft.status")
        return match[1].decode()

    async def aclose(self) -> None:
        await self._http.aclose()

    def _error(self, status: int, body: object) -> EtcdError:
        address = self._endpoint.address
        fields = body if isinstance(body, dict) else {}
        # Before etcd 3.5, this response is plain text.
        if status == 404 and "etcdserver" not in str(fields.get("message")):
            return etcd_error(
                Failure.UNSUPPORTED, address, "its JSON gateway does not have the path"
            )
        if "code" not in fields:
            return etcd_error(Failure.NOT_ETCD, address, f"HTTP status {status} from the gateway")
        number, message = fields["code"], str(fields.get("message") or fields.get("error") or "")
        code = status_name(number)
        if code == "DEADLINE_EXCEEDED":
            return etcd_error(Failure.TIMEOUT, address, code=code)
        return error_from_message(message, code, address) or etcd_error(
            Failure.REJECTED, address, message or code, code
        )
