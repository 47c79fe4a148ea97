"""The upgrade path to a target release, according to etcd's upgrade guides."""

from etcdscope.model.knowledge.releases import releases
from etcdscope.model.knowledge.version import Version

Minor = tuple[int, int]


def minors_between(oldest: Version, target: Minor) -> tuple[Minor, ...]:
    """Return the minor versions above ``oldest`` up to ``target``: etcd allows no gaps."""
    return tuple((3, minor) for minor in range(oldest[1] + 1, target[1] + 1))


def upgrade_path(oldest: Version, release: Version) -> tuple[Version, ...]:
    """Return the releases to install, one after the other."""
    minors = minors_between(oldest, release[:2])
    if not minors:
        return ()
    series = releases().by_minor
    wanted = max(series[minors[0]].requires, series[minors[0]].advises)
    on_the_way = [oldest[:2]] * (oldest < wanted) + [*minors[:-1]]
    return (*(series[minor].newest for minor in on_the_way), release)


def required_before(minor: Minor) -> Version:
    """Return the patch that every member must run before the upgrade to this minor version."""
    return releases().by_minor[minor].requires
