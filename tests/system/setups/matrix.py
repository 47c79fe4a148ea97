"""The set-ups in which real etcd is tested, and what etcdscope can know in each."""

from dataclasses import astuple, dataclass

from etcdscope_lab.platforms import PLATFORMS

VERSIONS = ("3.4", "3.5.16", "3.5", "3.6.5")
RIGHTS = ("root", "read-only", "no-role")
HOSTS = ("member", "elsewhere")
DIMENSIONS = (tuple(PLATFORMS), VERSIONS, RIGHTS, HOSTS)


@dataclass(frozen=True)
class Setup:
    """``version`` 3.6.5 is etcd 3.5 with the Status of 3.6.5. ``host``: where etcdscope runs."""

    platform: str
    version: str
    rights: str
    host: str

    def __str__(self):
        return "-".join(astuple(self))

    @property
    def members_with_metrics(self):
        if self.platform == "k0s":
            return 1
        if self.platform in ("k3s", "rke2") and self.version != "3.4":
            return 1 if self.host == "member" else 0
        return 3

    @property
    def detected_platform(self):
        """The imitations have neither Bitnami's paths nor a unit of systemd."""
        if self.platform in ("k3s", "rke2") and not self.members_with_metrics:
            return ""  # the command line is on the same listener as the metrics
        return {"bitnami": "statefulset", "patroni": ""}.get(self.platform, self.platform)

    @property
    def unknown_signs(self):
        """The vital signs of a healthy cluster that no source has."""
        in_status = self.version == "3.6.5" and self.rights == "root" and self.platform != "k0s"
        if not self.members_with_metrics:
            return {"writes", "space"}
        return set() if self.members_with_metrics == 3 or in_status else {"space"}


# One column for each of VERSIONS. Under 3.6.5 some metrics must be readable: the real release
# reports a quota as small as the test's, while the relay always reports the default.
_TABLE = """
kubeadm    no-role,member       root,member          read-only,elsewhere  root,elsewhere
k3s        no-role,elsewhere    root,elsewhere       read-only,member     root,member
rke2       root,member          no-role,member       read-only,elsewhere  read-only,member
k0s        read-only,elsewhere  root,elsewhere       no-role,member       root,member
talos      root,elsewhere       read-only,member     no-role,elsewhere    root,elsewhere
openshift  read-only,member     no-role,elsewhere    root,member          read-only,elsewhere
bitnami    root,elsewhere       read-only,elsewhere  root,member          no-role,elsewhere
patroni    read-only,member     no-role,elsewhere    read-only,elsewhere  root,member
"""
SETUPS = [
    Setup(platform, version, *cell.split(","))
    for platform, *cells in map(str.split, _TABLE.strip().splitlines())
    for version, cell in zip(VERSIONS, cells, strict=True)
]


@dataclass(frozen=True)
class Expected:
    """The right answer: a cause with the vital sign that it makes bad, or no fault."""

    verdict: str = "ok"
    cause: str = ""
    bad_sign: str = ""


NO_FAULT = Expected()
_STATES = {
    "healthy": NO_FAULT,
    "90 % of the quota": Expected("warning", "quota-near", "space"),
    "NOSPACE": Expected("critical", "quota-exhausted", "writes"),
    "a member killed": Expected("warning", "member-down", "voters"),
    "the quorum lost": Expected("critical", "quorum-lost", "quorum"),
}


def expectations(setup):
    """Return the right answer in each state."""
    return _STATES if setup.members_with_metrics else _STATES | {"90 % of the quota": NO_FAULT}
