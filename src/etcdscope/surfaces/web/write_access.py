"""Access control for requests that change the agent's state, such as a new silence."""

import hmac
from dataclasses import dataclass, field
from typing import Final

from aiohttp import web

from etcdscope.model.text.addresses import split_url
from etcdscope.surfaces.web.answers import Refusal

_PROXY_HEADERS: Final = ("Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-IP")


@dataclass(slots=True)
class AgentTokens:
    """The token that may only read, and the one that may also write. Either may be empty."""

    read: str = field(default="", repr=False)
    write: str = field(default="", repr=False)


TOKENS: Final = web.AppKey("tokens", AgentTokens)


def has_bearer_token(request: web.Request, token: str) -> bool:
    """Return whether the request has this bearer token. No request has the empty one."""
    presented = request.headers.get("Authorization", "").removeprefix("Bearer ")
    # Invalid UTF-8 arrives as surrogates.
    same = hmac.compare_digest(presented.encode(errors="surrogateescape"), token.encode())
    return same and bool(token)


def require_write_access(request: web.Request) -> None:
    """Errors: ``Refusal``, unless the client may change the agent's state.

    An agent without any token listens only on loopback, and trusts direct clients there.
    """
    tokens = request.app[TOKENS]
    if tokens.write:
        if not has_bearer_token(request, tokens.write):
            raise Refusal(403, "This request needs the write token (serve --write-token-file).")
    elif tokens.read or any(name in request.headers for name in _PROXY_HEADERS):
        raise Refusal(403, "This agent is read-only. Start it with --write-token-file FILE.")
    elif _from_another_site(request):
        raise Refusal(403, "Requests from other web sites cannot change this agent.")
    # A page of another site cannot send this type without a CORS preflight, which fails.
    if request.method == "POST" and request.content_type != "application/json":
        raise Refusal(415, "Use Content-Type: application/json.")


def _from_another_site(request: web.Request) -> bool:
    origin = request.headers.get("Origin")
    if origin is not None and split_url(origin).netloc != request.host:
        return True
    return request.headers.get("Sec-Fetch-Site", "same-origin") != "same-origin"
