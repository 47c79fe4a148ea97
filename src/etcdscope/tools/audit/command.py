"""`audit`: of a cluster that is observed once, of one that the agent monitors, or of a file."""

import asyncio
import os
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Final

from etcdscope.agent.sources.kubernetes.own_node import local_ca_certificates
from etcdscope.agent.sources.registry.changes.members import member_to_read
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.wiring.access import EtcdRoute, endpoints_of, route_to
from etcdscope.agent.wiring.connection import connection_of
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.nodes import pods
from etcdscope.core.detect.families.members.security import certificate_expiring
from etcdscope.core.diagnose.step import State
from etcdscope.inputs.age import Identities
from etcdscope.model.public.audit import AuditSection
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import APISERVER
from etcdscope.runtime.clock import SystemClock
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.audit.authorities import bundle_of
from etcdscope.tools.audit.encryption import (
    Progress,
    assess_flags,
    count_file,
    count_live,
    not_searched,
    secret_checks,
)
from etcdscope.tools.audit.member import MemberAuditor
from etcdscope.tools.audit.policy import AuditPolicy
from etcdscope.tools.audit.probes import PortProber
from etcdscope.tools.audit.report import AuditReport, SecretCount, check_of, report_of
from etcdscope.tools.audit.review.sections import review
from etcdscope.tools.audit.reviewing import awaits_round_trips, review_facts, with_writers
from etcdscope.tools.audit.targets import targets_of, with_local_pids
from etcdscope.tools.check.command import check

SECRET_CHECKS: Final = frozenset({"secrets-encrypted", "encryption-provider"})
_TLS_BEFORE: Final = {"1.2": "1.1", "1.3": "1.2"}
_NOT_KUBERNETES: Final = (
    "No Kubernetes keys were found, so Secrets were not checked. If the API servers use another"
    " prefix, name it with --etcd-prefix."
)
_NO_KNOWN_KEYS: Final = (
    "The encryption of stored values was not checked, because no key has a known prefix."
    " --etcd-prefix names another one."
)


def _no_progress(_done: int, _total: int) -> None:
    pass


async def audit(
    settings: Settings,
    policy: AuditPolicy,
    progress: Progress = _no_progress,
    history: State | None = None,
) -> AuditReport:
    """Find the members as `check` does, and audit them. ``history``: the state of an agent."""
    latest = deque[State](maxlen=1)
    checked = await check(settings, watched=latest.append, awaits=awaits_round_trips)
    async with AsyncExitStack() as stack:
        route = await route_to(settings, SystemClock(), stack)
        state = latest[0]
        if history is None:
            state = await with_writers(state, route, await endpoints_of(route.access))
        report = await _audit(settings, route, state, policy, progress, history=history)
    why = () if report.complete else (checked.verdict.sentence,)
    return replace(report, notes=(*why, *checked.notices, *report.notes))


async def audit_monitored(
    settings: Settings, state: Callable[[], State], *, reads_keys: bool
) -> AuditReport:
    """Audit a cluster of the agent; one that it only knows from Prometheus is not contacted."""
    policy = AuditPolicy(skip=frozenset() if reads_keys else SECRET_CHECKS)
    try:
        if settings.direct:
            return await audit(settings.direct, policy, history=state())
        async with AsyncExitStack() as stack:
            route = None if settings.scraped else await route_to(settings, SystemClock(), stack)
            return await _audit(settings, route, state(), policy, _no_progress)
    except (KubernetesError, EtcdError) as error:
        report = await _audit(settings, None, state(), policy, _no_progress)
        return replace(report, notes=(str(error), *report.notes))


def audit_snapshot(
    path: Path, policy: AuditPolicy, progress: Progress = _no_progress, identities: Identities = ()
) -> AuditReport:
    """Audit the Secrets in a file. Blocks. Errors: FileError, OSError."""
    count = count_file(path, policy.prefixes, progress, identities)
    checks = secret_checks(count)
    return report_of(
        str(path),
        checks,
        time.time(),
        complete=count.complete,
        skip=policy.skip,
        secrets=count,
        notes=(not_searched(count),),
    )


async def _audit(
    settings: Settings,
    route: EtcdRoute | None,
    state: State,
    policy: AuditPolicy,
    progress: Progress,
    *,
    history: State | None = None,
) -> AuditReport:
    window = state.window
    endpoints = await endpoints_of(route.access) if route else ()
    targets = targets_of(window, endpoints)
    if route:
        targets = await in_thread(partial(with_local_pids, targets))
    if route and not policy.kubernetes_ca:
        pem = await _kubernetes_ca(route, local=any(target.pid for target in targets))
        policy = replace(policy, kubernetes_ca=bundle_of(pem.encode()))
    secrets = await _secrets(route, endpoints, window, policy, progress)
    thresholds = settings.limits.get(certificate_expiring.id, certificate_expiring.limits)
    auditor = MemberAuditor(
        _prober(route, policy),
        policy,
        now=time.time(),
        expiry_days=thresholds["warning_days"],
        expiry_share=thresholds["warning_share"],
        kubernetes=secrets is not None or bool(policy.kubernetes_ca),
    )
    checks = [one for own in await asyncio.gather(*map(auditor.checks, targets)) for one in own]
    unchecked = _NOT_KUBERNETES if pods(window, APISERVER) else _NO_KNOWN_KEYS
    notes = [] if auditor.kubernetes else [unchecked]
    if isinstance(secrets, SecretCount):
        notes.append(not_searched(secrets))
        checks += secret_checks(secrets)
    elif auditor.kubernetes:
        # With endpoints of the user, these API servers may use another etcd.
        apiservers = pods(window, APISERVER) if secrets and route and route.found else ()
        assessed = assess_flags(apiservers, secrets or _NOT_KUBERNETES)
        checks.append(check_of("secrets-encrypted", "", assessed))
    facts = await review_facts(
        settings, window, targets, kubernetes=isinstance(secrets, SecretCount)
    )
    sections = review(state, facts, history)
    if route:
        connected = connection_of(route, settings, os.environ).repeated_in
        checks = [replace(audited, fix=connected(audited.fix)) for audited in checks]
        sections = tuple(_with_connection(section, connected) for section in sections)
    return report_of(
        (state.verdict.cluster if state.verdict else "") or ",".join(endpoints),
        checks,
        auditor.now,
        complete=all(target.answers for target in targets),
        skip=policy.skip,
        notes=notes,
        secrets=secrets if isinstance(secrets, SecretCount) else None,
        sections=sections,
    )


def _with_connection(section: AuditSection, connected: Callable[[str], str]) -> AuditSection:
    lines = (replace(line, change=connected(line.change)) for line in section.lines)
    return replace(section, lines=tuple(lines))


def _prober(route: EtcdRoute | None, policy: AuditPolicy) -> PortProber | None:
    """Ports are probed even if etcd is asked through pods: most probes need no credentials."""
    if route is None:
        return None
    access = route.access
    return PortProber(access.security, access.command_timeout, _TLS_BEFORE[policy.min_tls])


async def _kubernetes_ca(route: EtcdRoute, *, local: bool) -> str:
    of_node = await in_thread(local_ca_certificates) if local else ""
    return f"{of_node}\n{route.kubernetes.authority if route.kubernetes else ''}"


async def _secrets(
    route: EtcdRoute | None,
    endpoints: Sequence[str],
    window: Window,
    policy: AuditPolicy,
    progress: Progress,
) -> SecretCount | str | None:
    """Return the count, or why there is none; None if Kubernetes does not use this cluster."""
    if policy.skip >= SECRET_CHECKS:
        return "skipped"
    if route is None or route.through:  # their values would pass through a kubelet
        return "Secrets are read only over a direct connection; use --snapshot"
    lead = leader(window)
    if not lead:  # the members' data may be stale
        return "no leader answers; use --snapshot"
    members = [member.id for member in window.members]
    clients = route.clients(endpoints, members=members)
    try:
        async with clients.separate(
            member_to_read(window) or window.polled_url(lead), route.access.command_timeout
        ) as client:
            await client.status()  # an endpoint gets the password once it has identified itself
            return await count_live(MemberReader(client, SystemClock()), policy.prefixes, progress)
    except EtcdError as error:
        return f"the Secrets could not be read: {error}"
