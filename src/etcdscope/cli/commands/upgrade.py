"""upgrade."""

import re
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from cyclopts import Parameter

from etcdscope.cli.configuration.file import read
from etcdscope.cli.configuration.fleet import fleet_of
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import AllContexts, Cluster, Json, Output
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.fleet import examine_all, print_fleet
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import write_json
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.age import read_identities
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from etcdscope.agent.wiring.settings import Settings
    from etcdscope.model.knowledge.version import Version
    from etcdscope.tools.upgrade.results import UpgradeReport


def upgrade(
    *,
    to: Annotated[
        str,
        Parameter(help="Version to upgrade to: 3.5, 3.6, 3.7, or a patch release such as 3.6.18."),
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
    all_contexts: AllContexts = False,
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Check whether a cluster is ready for another version of etcd. Changes nothing.

    Exit code 0 ready, 1 ready with warnings, 2 not ready, 3 could not evaluate. Several
    clusters get one line each, and the code of the worst.
    """
    from etcdscope.tools.upgrade import text as upgrade_text
    from etcdscope.tools.upgrade.command import upgrade as judge

    output.open_log()
    release, file, identities = _release(to), read(cluster.config), read_identities(identity)

    async def evaluate(one: "Settings") -> "tuple[UpgradeReport, tuple[str, ...]]":
        one = replace(one, identities=identities)
        return await judge(one, release, snapshot or (), exact=to.count(".") > 1)

    if fleet := fleet_of(
        cluster, file, all_contexts=all_contexts, for_one={"--snapshot": snapshot}
    ):
        results = examine_all(fleet, evaluate, lambda why: (_not_evaluated(release, why), ()))
        reports = {name: report for name, (report, _) in results.items()}
        json_of = upgrade_text.objects if json else None
        return print_fleet(reports, upgrade_text.fleet_line, json_of, output.color)
    settings, notices = settings_of(cluster, file=file)
    report, more = run(evaluate(settings))
    if json:
        write_json(upgrade_text.objects(report))
    else:
        output.write(lambda width: upgrade_text.text(report, (*notices, *more), width))
    return report.level.exit_code


def _not_evaluated(release: "Version", reason: str) -> "UpgradeReport":
    from etcdscope.model.knowledge.version import format_version
    from etcdscope.tools.check.command import not_checked
    from etcdscope.tools.upgrade.results import UpgradeReport

    checked, name = not_checked(reason), format_version(release[:2])
    summary = f"Readiness for etcd {name} unknown: {reason}"
    return UpgradeReport(name, checked.verdict.level, summary, checked.verdict, checked.at)


def _release(text: str) -> "Version":
    """Return the release that is meant; the newest known one of a minor version."""
    from etcdscope.model.knowledge.releases import releases
    from etcdscope.model.knowledge.version import format_version

    known, found = releases(), re.fullmatch(r"v?3\.(\d+)(?:\.(\d+))?", text)
    series = known.by_minor.get((3, int(found[1]))) if found else None
    if not found or series is None:
        *earlier, last = (format_version(minor) for minor in known.by_minor)
        raise SettingsError(
            f"--to {text} is not known to the {known.name}: write {', '.join(earlier)} or {last},"
            f" or a release such as {format_version(known.series[-1].newest)}."
        )
    return (*series.newest[:2], int(found[2])) if found[2] else series.newest
