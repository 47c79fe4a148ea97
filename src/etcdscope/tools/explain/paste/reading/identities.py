"""Identifies a member from its start line, even if it has been renamed."""

from typing import Final, NamedTuple

from etcdscope.model.text.regex import regex

# The patterns match both the raw JSON line and its parsed name=value form.
_SEPARATOR: Final = r'(?:=|":\[?")'
_NAME: Final = regex(
    rf'(?:\A(?>.*?an etcd server).*?[ "]name{_SEPARATOR}|(?:^|embed: )name = )([\w.\-]+)'
)
_DIRECTORY: Final = regex(rf'[ "]data-dir{_SEPARATOR}([^\s"]+)')
_ADDRESS: Final = regex(rf'advertise-peer-urls{_SEPARATOR}\w+://(?!local|127\.|0\.|\[:)([^\s",]+)')
# k3s and RKE2 first start a temporary etcd on a copy of the data directory.
_TEMPORARY_DIRECTORIES: Final = ("/db/etcd-tmp", "/db/tmp-etcd")
# They also give a member's name a new suffix each time it joins.
_SUFFIX: Final = regex(r"-[0-9a-f]{8}$")


class PastedIdentity(NamedTuple):
    """A member's name and peer address. The address is empty if it is unknown or local."""

    name: str = ""
    address: str = ""

    def is_same(self, other: "PastedIdentity") -> bool:
        """Return whether both are one member, perhaps with a corrected name."""
        return self.name == other.name or (bool(self.address) and self.address == other.address)


def identity_in(line: str) -> PastedIdentity | None:
    """Return the identity in a member's start line, or None for any other line."""
    if not (match := _NAME.search(line)):
        return None
    directory = "".join(_DIRECTORY.findall(line)[:1])
    if directory.endswith(_TEMPORARY_DIRECTORIES):
        return None
    name = _SUFFIX.sub("", match[1]) if directory.endswith("/server/db/etcd") else match[1]
    return PastedIdentity(name, "".join(_ADDRESS.findall(line)[:1]))
