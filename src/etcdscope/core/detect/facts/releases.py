"""Which release of etcd a member runs."""

from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.model.signal import VERSION
from etcdscope.model.timeseries.window import Window

# The variant of a runbook for members that have the release to which it would tell them to upgrade.
UPGRADED = "upgraded"


def upgrade_variant(window: Window, member: str, release: Version) -> str:
    version = version_of(window.string(member, VERSION, within=VERSION.keep))
    return UPGRADED if version and version >= release else ""
