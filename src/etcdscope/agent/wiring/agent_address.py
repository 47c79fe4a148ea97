"""The address of another agent."""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class AgentAddress:
    """Where an agent responds.

    ``name``: host:port. ``socket``: path, of an agent on this machine. ``clusters``: the names of
    its clusters, if they are known. ``absent``: what is reported instead of the reason while it
    does not respond. ``finds_token``: use the agent's generated token, if this user can read it.
    """

    name: str
    url: str = "http://localhost"
    token: str = field(default="", repr=False)
    socket: str = ""
    clusters: tuple[str, ...] = ()
    absent: str = ""
    option: str = "--agents-token-file"  # where the token is from, for error messages
    finds_token: bool = False
    server_name: str = ""  # the name in its certificate, if that is not the URL's host
    fingerprint: bytes = b""  # the SHA-256 of its certificate, which then needs no authority
