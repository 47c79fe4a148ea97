"""How a member is started, and what it will find in its files."""

from collections.abc import Mapping

from msgspec import Struct, field

from etcdscope.model.knowledge.place import K3S, platform_from_flags

# k3s rewrites this file for its embedded etcd at every start (pkg/etcd in k3s).
_K3S_CONFIG_FILE = "/var/lib/rancher/k3s/server/db/etcd/config"


class StartOptions(Struct, frozen=True):
    """The startup configuration of a member.

    ``flags``: the command line without secrets.
    ``variables``: the ETCD_* variables by flag name, or None if the environment is unreadable.
    ``program``: the first word of the command line.
    ``source``: where this configuration was read.
    ``settings``: the contents of the configuration file, or None if no file was read.
    """

    flags: Mapping[str, str]
    variables: Mapping[str, str] | None = None
    program: str = ""
    source: str = ""
    settings: Mapping[str, str] | None = None

    @property
    def config_file(self) -> str:
        """Return the file whose settings etcd takes instead of flags and variables, if any."""
        explicit = self.flags.get("config-file") or (self.variables or {}).get("config-file", "")
        return explicit or (_K3S_CONFIG_FILE if platform_from_flags([self.program]) == K3S else "")


class StoredMembers(Struct, frozen=True):
    """The membership in a database file. etcd 3.6 uses it, while 3.5 uses the v2 store.

    ``learners``: maps each hex member id to whether the file lists that member as a learner.
    ``member``: the member that owns the file, empty for a snapshot.
    """

    path: str
    learners: Mapping[str, bool]
    auth_on: bool = False
    member: str = ""


class V2Data(Struct, frozen=True):
    """The v2 API data in a data directory.

    ``keys``: the top-level keys.
    ``requests``: counts, by method, of the v2 requests that etcd 3.6 rejects and that are in the
        WAL after the newest snapshot. etcd 3.4 writes a QGET for every request to /health.
    ``published``: the number of requests that 3.6 accepts and 3.7 rejects. etcd 3.5 writes one at
        every start.
    """

    path: str
    keys: tuple[str, ...] = ()
    requests: Mapping[str, int] = field(default_factory=dict)
    published: int = 0
    member: str = ""
