"""The upgrade path to a target release, according to etcd's upgrade guides."""

from etcdscope.model.knowledge.releases import releases
from etcdscope.model.knowledge.version import Version
from etcdscope.tools.upgrade.checks.seen import oldest, versions
from etcdscope.tools.upgrade.results import UpgradeFacts

Minor = tuple[int, int]


def minors_between(oldest: Version, target: Minor) -> tuple[Minor, ...]:
    """Return the minor versions above ``oldest`` up to ``target``: etcd allows no gaps."""
    return tuple((3, minor) for minor in range(oldest[1] + 1, target[1] + 1))


def upgrade_path(facts: UpgradeFacts) -> tuple[Version, ...]:
    """Return the releases to install, one after the other; none within a minor version."""
    low = oldest(facts)
    if not (minors := minors_between(low, facts.release[:2])):
        return ()
    series = releases().by_minor
    wanted = max(series[minors[0]].requires, series[minors[0]].advises)
    on_the_way = [low[:2]] * (low < wanted) + [*minors[:-1]]
    return (*(newest_patch(facts, series[minor].newest) for minor in on_the_way), facts.release)


def newest_patch(facts: UpgradeFacts, release: Version) -> Version:
    """Return the release, or a later patch of it that a member already runs."""
    return max([release, *(one for one in versions(facts).values() if one[:2] == release[:2])])


def required_before(minor: Minor) -> Version:
    """Return the patch that every member must run before the upgrade to this minor version."""
    return releases().by_minor[minor].requires
