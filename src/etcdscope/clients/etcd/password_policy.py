"""Decides which endpoints get the user's password.

A member list may contain any address: by mistake, because an address was reused, or because an
attacker added it to capture the password.
"""

from collections.abc import Iterable

from etcdscope.clients.net.endpoint import Endpoint

_MAX_RECENT_LOGINS = 7


class PasswordPolicy:
    """Trusts the configured endpoints, and members that are verified to belong to their cluster.

    ``endpoints``: the URLs of the configured endpoints.
    ``found``: the endpoints were discovered through DNS or Kubernetes. Plaintext ones are then not
        trusted if any of the others uses TLS.
    ``members``: the hex ids of the cluster's members, if they are already known.
    ``needs_tls``: require TLS even if no discovered endpoint uses it, because certificates are
        configured.
    """

    def __init__(
        self,
        endpoints: Iterable[str] = (),
        *,
        found: bool = False,
        members: Iterable[str] = (),
        needs_tls: bool = False,
    ) -> None:
        urls = frozenset(url.lower() for url in endpoints)
        encrypted = frozenset(url for url in urls if url.startswith("https:"))
        self._needs_tls = needs_tls or bool(encrypted)
        self._trusted_urls = encrypted if found and self._needs_tls else urls
        self._members = set(members)
        self._recent_logins: tuple[str, ...] = ()

    @property
    def login_urls(self) -> tuple[str, ...]:
        """Return the URLs to try for a login, with the most recently successful first."""
        return tuple(dict.fromkeys((*self._recent_logins, *sorted(self._trusted_urls))))

    def logged_in(self, endpoint: Endpoint) -> None:
        urls = dict.fromkeys((endpoint.url, *self._recent_logins))
        self._recent_logins = tuple(urls)[:_MAX_RECENT_LOGINS]

    def learn(self, members: Iterable[str]) -> None:
        """Replace the known member ids with those that a configured endpoint reported."""
        self._members = set(members)

    def trusts(self, endpoint: Endpoint) -> bool:
        """Return whether it is one of the configured endpoints."""
        return endpoint.url.lower() in self._trusted_urls

    def refuses_scheme(self, endpoint: Endpoint) -> bool:
        """Return whether the endpoint has no TLS although configured ones have it."""
        return self._needs_tls and not endpoint.tls and not self.trusts(endpoint)

    def knows(self, member: str) -> bool:
        """Return whether a member belongs to the cluster."""
        return member in self._members
