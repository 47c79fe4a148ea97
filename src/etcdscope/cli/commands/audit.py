"""audit."""

import time
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

from cyclopts import Parameter

from etcdscope.cli.configuration.file import Configuration, read
from etcdscope.cli.configuration.fleet import fleet_of
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import AllContexts, Cluster, Json, Output
from etcdscope.cli.flags.agent_client import AgentFlags
from etcdscope.cli.flags.identity import IdentityFiles
from etcdscope.cli.fleet import examine_all, print_fleet
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.text import read_text
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from collections.abc import Mapping

    from etcdscope.tools.audit.authorities import Bundle
    from etcdscope.tools.audit.policy import AuditPolicy
    from etcdscope.tools.audit.report import AuditReport


def audit(
    *,
    snapshot: Annotated[
        Path | None, Parameter(help="Audit the Secrets in this snapshot instead of a cluster.")
    ] = None,
    identity: IdentityFiles = None,
    skip: Annotated[
        list[str] | None,
        Parameter(help="Check id, CIS number or CVE to leave out; repeatable.", negative=""),
    ] = None,
    strict: Annotated[
        bool, Parameter(help="Exit with code 3 if a security check is unknown.", negative="")
    ] = False,
    min_tls: Annotated[
        Literal["1.2", "1.3"], Parameter(help="Oldest TLS version that ports may accept.")
    ] = "1.2",
    kubernetes_ca: Annotated[
        Path | None,
        Parameter(help="CA certificate of Kubernetes; by default from the kubeconfig or the node."),
    ] = None,
    etcd_prefix: Annotated[
        str | None, Parameter(help="The API servers' --etcd-prefix, if it is not the default.")
    ] = None,
    verbose: Annotated[
        bool, Parameter(help="Also print the checks that passed or are unknown.", negative="")
    ] = False,
    json: Json = False,
    sarif: Annotated[bool, Parameter(help="Print SARIF 2.1.0, for CI.", negative="")] = False,
    all_contexts: AllContexts = False,
    agent: AgentFlags = AgentFlags(),
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Review restarts, recovery, capacity, settings and security. Changes nothing.

    Exit code 0 if no check failed, 2 if one failed, 3 if a member or the file could not be read.
    A danger is a failed check; advice is not. With --agent, the agent audits, with its history.
    Several clusters get one line each, and the code of the worst.
    """
    from etcdscope.tools.audit import text as audit_text
    from etcdscope.tools.audit.encryption import PREFIXES
    from etcdscope.tools.audit.policy import AuditPolicy, skipped_ids

    output.open_log()
    if json and sarif:
        raise SettingsError("--json and --sarif both write to standard output; use one of them.")
    if snapshot and (cluster.given or all_contexts):
        raise SettingsError("--snapshot reads only the file; audit the cluster in a separate run.")
    policy = AuditPolicy(
        skip=skipped_ids(skip or ()),
        min_tls=min_tls,
        kubernetes_ca=_read_ca(kubernetes_ca) if kubernetes_ca else (),
        prefixes=(etcd_prefix,) if etcd_prefix else PREFIXES,
    )
    file, for_one = read(cluster.config), {"--kubernetes-ca": kubernetes_ca, "--verbose": verbose}
    if agent.agent:
        from etcdscope.cli.commands.audit_agent import audits_of_agent

        other = bool(snapshot or identity or all_contexts)
        reports = audits_of_agent(agent, cluster, policy, has_other_source=other)
        if len(reports) > 1:
            return _print_reports(reports, output, json=json, sarif=sarif, strict=strict)
        (report,) = reports.values()
    elif fleet := fleet_of(cluster, file, all_contexts=all_contexts, for_one=for_one):
        from etcdscope.tools.audit import command as auditing

        reports = examine_all(fleet, partial(auditing.audit, policy=policy), _not_audited)
        return _print_reports(reports, output, json=json, sarif=sarif, strict=strict)
    elif snapshot:
        report = _of_file(expand_path(snapshot), policy, identity)
    else:
        report = _of_cluster(cluster, file, policy)
    if json or sarif:
        write_json(audit_text.sarif(report) if sarif else report)
    else:
        output.write(lambda width: audit_text.text(report, width, verbose=verbose))
    return report.exit_code(strict=strict)


def _print_reports(
    reports: "Mapping[str, AuditReport]", output: Output, *, json: bool, sarif: bool, strict: bool
) -> int:
    from etcdscope.output.terminal.fleet_lines import worst_code
    from etcdscope.tools.audit.fleet_text import audit_line, fleet_sarif

    line_of = partial(audit_line, strict=strict)
    if sarif:
        write_json(fleet_sarif(reports))
        return worst_code(map(line_of, reports.values()))
    json_of = (lambda report, name: replace(report, cluster_name=name)) if json else None
    return print_fleet(reports, line_of, json_of, output.color)


def _not_audited(reason: str) -> "AuditReport":
    from etcdscope.tools.audit.report import report_of

    return report_of("", (), time.time(), complete=False, notes=(reason,))


def _of_cluster(cluster: Cluster, file: Configuration, policy: "AuditPolicy") -> "AuditReport":
    from etcdscope.cli.terminal.progress_bar import bar
    from etcdscope.tools.audit import command as auditing

    settings, notices = settings_of(cluster, file=file)
    notice(*notices)
    with bar("auditing", "keys") as progress:
        return run(auditing.audit(settings, policy, progress))


def _of_file(path: Path, policy: "AuditPolicy", identity: list[Path] | None) -> "AuditReport":
    from etcdscope.cli.terminal.progress_bar import bar
    from etcdscope.inputs.age import read_identities
    from etcdscope.tools.audit.command import audit_snapshot

    try:
        with bar("reading", "bytes") as progress:
            return audit_snapshot(path, policy, progress, read_identities(identity))
    except OSError as error:
        raise SettingsError(f"--snapshot {path}: {reason_of(error)}.") from None


def _read_ca(path: Path) -> "Bundle":
    from etcdscope.tools.audit.authorities import bundle_of

    try:
        bundle = bundle_of(read_text(path).encode())
    except OSError as error:
        raise SettingsError(f"--kubernetes-ca {path}: {reason_of(error)}.") from None
    if not bundle:
        raise SettingsError(f"--kubernetes-ca {path} contains no certificate; use a PEM file.")
    return bundle
