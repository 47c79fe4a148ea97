"""Whether a member runs the release to which a runbook would tell it to upgrade."""

from etcdscope.model.knowledge.behaviours import Behaviour
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import Window

# The variant of a runbook for members that have the release to which it would tell them to upgrade.
UPGRADED = "upgraded"


def upgrade_variant(window: Window, member: str, improvement: Behaviour[bool]) -> str:
    return UPGRADED if holds(window, member, improvement) else ""
