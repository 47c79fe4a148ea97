"""The upgrade path to a target release, according to etcd's upgrade guides."""

from etcdscope.model.knowledge.version import Version

Minor = tuple[int, int]
# The newest patch of each minor version when this was written.
NEWEST: dict[Minor, Version] = {
    (3, 4): (3, 4, 45),
    (3, 5): (3, 5, 33),
    (3, 6): (3, 6, 14),
    (3, 7): (3, 7, 1),
}
# The patch that every member must run before the next minor version. 3.5.26 stores learners and
# removed members correctly (etcd-io/etcd#19557, #20793, #20967); 3.6.11: upgrade guide of 3.7.
REQUIRED: dict[Minor, Version] = {(3, 6): (3, 5, 26), (3, 7): (3, 6, 11)}
# The upgrade guide of 3.6 recommends this patch, whose `etcdutl check v2store` also reads the WAL.
ADVISED: dict[Minor, Version] = {(3, 6): (3, 5, 32)}


def format_version(version: tuple[int, ...]) -> str:
    return ".".join(map(str, version))


def minors_between(oldest: Version, target: Minor) -> tuple[Minor, ...]:
    """Return the minor versions above ``oldest`` up to ``target``: etcd allows no gaps."""
    return tuple((3, minor) for minor in range(oldest[1] + 1, target[1] + 1))


def upgrade_path(oldest: Version, release: Version) -> tuple[Version, ...]:
    """Return the releases to install, one after the other."""
    minors = minors_between(oldest, release[:2])
    wanted = {**REQUIRED, **ADVISED}
    first = [NEWEST[oldest[:2]]] if minors and oldest < wanted.get(minors[0], oldest) else []
    return (*first, *(NEWEST[minor] for minor in minors[:-1]), *([release] if minors else []))
