"""Reads what the review of an audit needs beside the monitor's own observations."""

from collections.abc import Sequence
from functools import partial

from etcdscope.agent.sources.registry.changes.members import member_to_read
from etcdscope.agent.sources.registry.changes.source import ChangesSource
from etcdscope.agent.wiring.access import EtcdRoute
from etcdscope.agent.wiring.changes import READ_SECONDS
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.restore_record import last_restore_at
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.detect.facts.round_trips import round_trips
from etcdscope.core.detect.inquiry import LOOK_SECONDS
from etcdscope.core.diagnose.load import WRITE_CAUSES
from etcdscope.core.diagnose.step import State
from etcdscope.core.runbooks.platforms import platform_entry
from etcdscope.model.changes.summary import CHANGES_ENDPOINT
from etcdscope.model.records import replace
from etcdscope.model.signal import PROCESS_START
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.clock import SystemClock
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.audit.host import config_has_changed, running_settings
from etcdscope.tools.audit.review.sections import ReviewFacts, with_value
from etcdscope.tools.audit.targets import AuditTarget

_ONE_AT_A_TIME = "Restart one member at a time."


def awaits_round_trips(window: Window) -> bool:
    """Return whether some more reads will measure the round trips between the members."""
    leader_id = leader(window)
    if not leader_id or len(window.voters) < 2 or window.through_pod(leader_id):
        return False
    trips = round_trips(window, leader_id)
    is_complete = trips is not None and len(trips.followers) == len(window.voters) - 1
    return not is_complete and window.now - window.began < LOOK_SECONDS


async def review_facts(
    settings: Settings, window: Window, targets: Sequence[AuditTarget], *, kubernetes: bool
) -> ReviewFacts:
    """``targets``: in the order of the window's members."""

    platform = detect_platform(window)

    def read() -> ReviewFacts:
        processes = {
            member.id: (target.pid, window.number(member.id, PROCESS_START))
            for member, target in zip(window.members, targets, strict=False)
            if target.pid
        }
        local = {member: running_settings(*process) for member, process in processes.items()}
        return ReviewFacts(
            settings={member: found for member, found in local.items() if found is not None},
            changed=tuple(member for member, one in processes.items() if config_has_changed(*one)),
            restored_at=last_restore_at(settings.backups) if settings.backups else None,
            kubernetes=kubernetes,
            how_to_change=(platform and platform_entry(platform).flags) or _ONE_AT_A_TIME,
        )

    return await in_thread(read)


async def with_writers(state: State, route: EtcdRoute, endpoints: Sequence[str]) -> State:
    """Read the latest changes if the database fills up, as the agent does by itself."""
    window, findings = state.window, state.judged.findings
    fills_up = any(finding.detector in WRITE_CAUSES for finding in findings)
    if route.through or not fills_up or not member_to_read(window):
        return state
    clients = route.clients(endpoints, members=[member.id for member in window.members])
    connect, clock = partial(clients.caller, deadline_seconds=READ_SECONDS), SystemClock()
    source = ChangesSource(connect, clock, lambda: window, lambda: findings)
    try:
        reading = await source.read(CHANGES_ENDPOINT, clock.now())
    finally:
        await clients.aclose()
    for one in reading.observations:
        window = with_value(window, CHANGES_ENDPOINT, one.signal, one.value)
    return replace(state, window=window)
