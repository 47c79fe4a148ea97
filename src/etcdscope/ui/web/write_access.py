"""Access control for requests that change the agent's state, such as a new silence."""

import hmac
import shlex
from dataclasses import dataclass, field
from typing import Final

from aiohttp import web

from etcdscope.model.text.addresses import is_loopback
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.generated_token import CHALLENGE_HEADER, GeneratedToken

# Pages of other origins cannot send these types without a CORS preflight, which fails.
JSON_MEDIA_TYPES: Final = frozenset({"application/x-ndjson", "application/json"})


@dataclass(slots=True)
class AgentTokens:
    """The configured tokens, which may be empty. ``generated``: used without a write token."""

    read: str = field(default="", repr=False)
    write: str = field(default="", repr=False)
    generated: GeneratedToken | None = None

    @property
    def for_changes(self) -> str:
        return self.write or (self.generated.value if self.generated else "")


TOKENS: Final = web.AppKey("tokens", AgentTokens)


def has_bearer_token(request: web.Request, token: str) -> bool:
    """Return whether the request has this bearer token. No request has the empty one."""
    presented = request.headers.get("Authorization", "").removeprefix("Bearer ")
    # Invalid UTF-8 arrives as surrogates.
    same = hmac.compare_digest(presented.encode(errors="surrogateescape"), token.encode())
    return same and bool(token)


def require_write_access(request: web.Request) -> None:
    """Errors: ``Refusal``, unless the request has the write token."""
    tokens = request.app[TOKENS]
    if not has_bearer_token(request, tokens.for_changes):
        raise Refusal(403, _how_to_get_token(tokens))
    # A proxy may add the token to whatever a browser sends.
    if request.method == "POST" and request.content_type not in JSON_MEDIA_TYPES:
        raise Refusal(415, "Use Content-Type: application/json.")


def _how_to_get_token(tokens: AgentTokens) -> str:
    if tokens.write:
        return (
            "This change needs the write token, which the agent got from --write-token-file, its"
            " configuration or ETCDSCOPE_WRITE_TOKEN."
        )
    if tokens.generated:
        return (
            "This change needs the write token. To get it, run this on the agent's host or in its"
            f" container, as its user or as root: cat {shlex.quote(str(tokens.generated.path))}"
        )
    return "This agent is read-only. Start it with --write-token-file FILE."


def directions_to_token(request: web.Request) -> dict[str, str]:
    """Return the headers with which a command on the agent's host finds the generated token."""
    tokens, challenge = request.app[TOKENS], request.headers.get(CHALLENGE_HEADER)
    own = request.get_extra_info("sockname")
    if tokens.write or not (tokens.generated and challenge and isinstance(own, tuple)):
        return {}
    is_local = request.remote == own[0] or is_loopback(request.remote or "?")
    return tokens.generated.headers(challenge, own[1]) if is_local else {}
