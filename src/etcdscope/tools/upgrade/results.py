"""The input and the result of the readiness checks of ``etcdscope upgrade``."""

from collections.abc import Callable, Mapping

from msgspec import Struct, field

from etcdscope.model.finding import BlindSpot
from etcdscope.model.incident import Incident, Level, Step, Verdict
from etcdscope.model.restart import RestartOutlook
from etcdscope.model.values.kubernetes import BackupSnapshot
from etcdscope.model.values.start import StartOptions, StoredMembers, V2Data


class Deployment(Struct, frozen=True):
    """Platform-specific upgrade instructions from ``core/reference/places.toml``.

    ``flags``: a sentence that explains where flags are set.
    ``install``: the steps that install RELEASE on one member, or on all if ``rolls`` is set.
    ``rolls``: the platform performs the rolling upgrade itself.
    ``fit``: adapts the commands of steps to the platform.
    ``sets``: settings that the platform manages for the etcd version that it ships.
    """

    flags: str = ""
    install: tuple[Step, ...] = ()
    rolls: bool = False
    fit: Callable[[tuple[Step, ...]], tuple[Step, ...]] = tuple
    sets: tuple[str, ...] = ()


class UpgradeFacts(Struct, frozen=True):
    """The observed state before an upgrade to ``release``. Mappings are keyed by hex member id.

    ``v2_keys``: the keys at the root of the v2 API, for members that serve it.
    ``auth_on``: whether authentication is enabled, or None if unknown.
    ``hashed``: the members whose data was compared.
    ``backup_jobs``: Kubernetes CronJobs that back up etcd and are not overdue.
    ``unread``: an error message for each file or page that could not be read.
    ``exact``: the user specified the patch version, so an earlier patch is not sufficient.
    """

    release: tuple[int, int, int]
    verdict: Verdict
    at: float
    incidents: tuple[Incident, ...] = ()
    options: Mapping[str, StartOptions] = field(default_factory=dict)
    storage_versions: Mapping[str, str] = field(default_factory=dict)
    downgrade_to: str = ""
    v2_keys: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    auth_on: bool | None = None
    hashed: frozenset[str] = frozenset()
    backup: BackupSnapshot | None = None
    backup_jobs: tuple[str, ...] = ()
    stored: tuple[StoredMembers, ...] = ()
    v2_data: tuple[V2Data, ...] = ()
    unread: tuple[str, ...] = ()
    deployment: Deployment = field(default_factory=Deployment)
    blind_spots: tuple[BlindSpot, ...] = ()
    exact: bool = False
    restarts: Mapping[str, RestartOutlook] = field(default_factory=dict)


class Check(Struct, frozen=True):
    """The result of checking one requirement of an upgrade.

    ``level``: critical if it blocks the upgrade, unknown if it could not be checked.
    ``before``: the version that must not be installed until the requirement is met.
    """

    id: str
    level: Level
    summary: str
    why: tuple[str, ...] = ()
    steps: tuple[Step, ...] = ()
    before: str = ""


class UpgradeReport(Struct, frozen=True):
    """Whether a cluster is ready for an upgrade.

    ``path``: the releases to install, in order.
    ``checks``: sorted in the order in which their steps must be done.
    ``steps``: the upgrade procedure, if no check blocks it.
    ``notes``: information that needs no action now.
    """

    target: str
    level: Level
    summary: str
    verdict: Verdict
    at: float
    path: tuple[str, ...] = ()
    checks: tuple[Check, ...] = ()
    steps: tuple[Step, ...] = ()
    notes: tuple[str, ...] = ()
    blind_spots: tuple[BlindSpot, ...] = ()
