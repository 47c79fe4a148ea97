"""upgrade."""

import re
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from cyclopts import Parameter

from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import Cluster, Json, Output
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import write_json
from etcdscope.etcd.errors import SettingsError
from etcdscope.inputs.age import read_identities
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from etcdscope.model.knowledge.version import Version


def upgrade(
    *,
    to: Annotated[
        str,
        Parameter(help="Version to upgrade to: 3.5, 3.6, 3.7, or a patch release such as 3.6.14."),
    ],
    snapshot: Annotated[
        list[Path] | None,
        Parameter(
            help="Snapshot, member/snap/db or data directory to check as well; repeatable.",
            negative="",
        ),
    ] = None,
    identity: IdentityFiles = None,
    json: Json = False,
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Check whether a cluster is ready for another version of etcd. Changes nothing.

    Exit code 0 ready, 1 ready with warnings, 2 not ready, 3 could not evaluate.
    """
    from etcdscope.app.upgrading import upgrade as judge
    from etcdscope.surfaces import upgrade as surface

    output.open_log()
    release = _release(to)
    settings, notices = settings_of(cluster)
    settings = replace(settings, identities=read_identities(identity))
    report, more = run(judge(settings, release, snapshot or (), exact=to.count(".") > 1))
    if json:
        write_json(surface.objects(report))
    else:
        output.write(lambda width: surface.text(report, (*notices, *more), width))
    return report.level.exit_code


def _release(text: str) -> "Version":
    """Return the release that is meant; the newest known one of a minor version."""
    from etcdscope.diagnose.upgrade.releases import NEWEST

    found = re.fullmatch(r"v?3\.(\d+)(?:\.(\d+))?", text)
    newest = NEWEST.get((3, int(found[1]))) if found else None
    if not found or newest is None:
        raise SettingsError(f"--to {text}: write 3.5, 3.6 or 3.7, or a release such as 3.6.14.")
    return (*newest[:2], int(found[2])) if found[2] else newest
