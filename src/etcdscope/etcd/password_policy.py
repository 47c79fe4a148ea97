"""Decides which endpoints get the user's password.

A member list may name any address: by mistake, because an address was reused, or because somebody
wants the password.
"""

from collections.abc import Iterable

from etcdscope.net.endpoint import Endpoint

_MOST_VOTERS = 7


class PasswordPolicy:
    """Trusts the configured endpoints, and members that prove to belong to their cluster.

    ``given``: URLs of the configured endpoints. ``found``: DNS or Kubernetes named them, not the
    user; then those without TLS count for nothing beside others with TLS. ``members``: hex ids of
    the cluster's members, if they are known from before. ``needs_tls``: even if none that was found
    has it, since there are certificates.
    """

    def __init__(
        self,
        given: Iterable[str] = (),
        *,
        found: bool = False,
        members: Iterable[str] = (),
        needs_tls: bool = False,
    ) -> None:
        urls = frozenset(url.lower() for url in given)
        encrypted = frozenset(url for url in urls if url.startswith("https:"))
        self._needs_tls = needs_tls or bool(encrypted)
        self._given = encrypted if found and self._needs_tls else urls
        self._members = set(members)
        self._recent_logins: tuple[str, ...] = ()

    @property
    def login_urls(self) -> tuple[str, ...]:
        """Return where a login is likely to work, the most likely first."""
        return tuple(dict.fromkeys((*self._recent_logins, *sorted(self._given))))

    def logged_in(self, endpoint: Endpoint) -> None:
        urls = dict.fromkeys((endpoint.url, *self._recent_logins))
        self._recent_logins = tuple(urls)[:_MOST_VOTERS]

    def learn(self, members: Iterable[str]) -> None:
        """Take the ids of the members that a configured endpoint lists; removed ones go."""
        self._members = set(members)

    def trusts(self, endpoint: Endpoint) -> bool:
        """Return whether it is one of the configured endpoints."""
        return endpoint.url.lower() in self._given

    def refuses_scheme(self, endpoint: Endpoint) -> bool:
        """Return whether the endpoint has no TLS although configured ones have it."""
        return self._needs_tls and not endpoint.tls and not self.trusts(endpoint)

    def knows(self, member: str) -> bool:
        """Return whether a member belongs to the cluster."""
        return member in self._members
