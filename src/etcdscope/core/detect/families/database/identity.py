"""Detects restores, lost data directories, and changed or conflicting cluster and member ids."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import (
    KUBERNETES,
    LINKS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import Advice, detector
from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.restores import (
    emptied,
    is_wipe,
    loss_by_backup,
    may_have_begun_anew,
    recent_change,
    was_bumped_since,
    wipe,
)
from etcdscope.core.detect.facts.rewinds import backup_ahead
from etcdscope.core.detect.inquiry import DIAGNOSIS_SECONDS, Inquiry
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.persisted import UNSEEN, IdentityChange
from etcdscope.model.remedy import Procedure, alternative, last_resort, remedy, stop
from etcdscope.model.signal import (
    CLUSTER_ID,
    COMMITTED_INDEX,
    MEMBER_LIST,
    PROCESS_START,
    REVISION,
    Unit,
)
from etcdscope.model.signal_kubernetes import BACKUP
from etcdscope.model.text.formatting import ago
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.logs import CLUSTER_ID_MISMATCH, SERVER_READY, SERVER_STARTING

REPORT_CHANGE_SECONDS = 60.0
# A member that returns with an empty database shows less than this share of its former raft index.
EMPTY_INDEX_RATIO = 0.5
# Peers reconnect every few seconds, and both sides log each cluster id mismatch.
MISMATCH_MAX_AGE_SECONDS = 60.0

_CLIENTS_AHEAD = (
    "Clients with a cached revision are ahead of the cluster: watches can miss events or hang,"
    " and caches can stay stale."
)
# A restore or a wipe stops all members. It continues the incident of that outage.
_AFTER_OUTAGE = on_any_subject(
    "cluster-unreachable", "quorum-lost", before=UNLIMITED_SECONDS, only_past_effects=True
)
_REVISION_KEPT = "revision-kept"
_NO_CLIENT_AHEAD = Advice(
    "The revision is not lower than before, so clients can go on. Writes that came after the backup"
    " are undone.",
    (Step("If this was not planned, find out who did it, and which backup they used."),),
)
_ALL_DATA_GONE = Advice(
    "Clients can only read an empty database, and a restore discards what they write now. In"
    " Kubernetes: all objects are gone, and kubelets may stop the pods that they no longer find.",
    (
        Step("Pause the backup jobs and keep all backups: a snapshot from now on is empty."),
        Step("Stop the clients, API servers first."),
        Step(
            "Check that each member's volume is mounted and --data-dir points to it. If the old"
            " data is still there, start etcd on it, and stop here."
        ),
        *last_resort("Only if it is gone"),
    ),
)
_BEHIND_BACKUP = "behind-backup"
_ACCEPT = Step(
    "If this was intended, run your `etcdscope backup save` once with --accept-new-state. That ends"
    " this report."
)
_EMPTY_BESIDE_BACKUP = Advice(_ALL_DATA_GONE.impact, (_ACCEPT, *_ALL_DATA_GONE.runbook))
_OLDER_THAN_BACKUP = Advice(
    f"The cluster lacks writes that its backup has. {_CLIENTS_AHEAD}",
    (
        _ACCEPT,
        Step("Pause the backup jobs and keep all backups: only they may have the lost writes."),
        *last_resort("Only if no member has usable data"),
    ),
)


def _behind_backup(window: Window, fall: IdentityChange, what: str) -> Finding:
    return Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"{what}: etcd is at revision {fall.after:.0f}, but its last good backup has revision"
        f" {fall.before:.0f}",
        (
            Evidence("backup_revision", float(fall.before), source=BACKUP.source),
            window.evidence("", REVISION, fall.after, says="after a linearizable read"),
        ),
        (RuledOut("apply-lag", "a linearizable read has succeeded since"),),
        confidence=0.95,
        variant=_BEHIND_BACKUP,
    )


def _awaits_revisions(inquiry: Inquiry) -> Iterator[float]:
    if not inquiry.has_fault and backup_ahead(inquiry.window):
        yield inquiry.after(DIAGNOSIS_SECONDS)


@detector(
    "revision-rewound",
    undecided=_awaits_revisions,
    traits=Trait.PAST_EVENT,
    closes_after=1.0,
    explains=(
        on_any_subject("identity-changed", "leader-changed"),
        on_any_subject(*KUBERNETES, within=60),
        _AFTER_OUTAGE,
    ),
    advice_by_variant={_REVISION_KEPT: _NO_CLIENT_AHEAD, _BEHIND_BACKUP: _OLDER_THAN_BACKUP},
    kubernetes="data differ",
    etcd_impact=_CLIENTS_AHEAD,
    impact=f"{_CLIENTS_AHEAD} In Kubernetes: API servers, controllers and kubelets can act on"
    " objects that no longer exist.",
    runbook=(
        Step("Check the data. If it is empty or too old, save nothing: restore another snapshot."),
        Step("Restart all clients with a cache: API servers, controllers, schedulers, kubelets."),
        # Under its usual name, the snapshot would be suspect beside the earlier backups.
        remedy(
            Procedure.SAVE_SNAPSHOT,
            "To make sure that no revision repeats, save a snapshot.",
            "rewound",
        ),
        remedy(
            Procedure.RESTORE,
            "Then restore it with a revision bump (etcd 3.4.27, 3.5.10):",
            heading=True,
        ),
    ),
)
def revision_rewound(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster's revision or raft index is lower than before.

    Signal:  the highest revision that a quorum ever showed, compared with the revision after a
             linearizable read. etcdscope remembers it across restarts of etcd and of itself. The
             last good backup with the same cluster id also shows a revision that was reached.
    Source:  Maintenance.Status; etcdscope's persisted state in its data directory; the files of
             --backup.
    Means:   Somebody restored the cluster from a backup. Later writes are lost, and clients hold
             revisions that no longer exist. etcdscope reports this for an hour. If only a backup
             shows it, that lasts until `etcdscope backup save --accept-new-state`.
    Not:     a member that lags; a linearizable read rules that out. After a restore with
             --bump-revision only the raft index is lower, which is info and needs no repair. A
             cluster that restarted without its data is data-dir-empty. Once clients have written
             a tenth of the former revisions to it, it looks like an older copy of the data
             directories, and the finding names both.
    """
    if (fall := loss_by_backup(window)) and not is_wipe(window, fall):
        yield _behind_backup(window, fall, "The cluster has lost writes")
        return
    loss = emptied(window)
    if loss and (wipe(window) or window.persisted.revision.value >= float(loss.before)):
        return  # still empty, or repaired so that no client is ahead
    change = recent_change(window, "revision") or recent_change(window, "index")
    if change is None:
        return
    id_change = recent_change(window, "cluster")
    revision_fell = change.what == "revision"
    signal = REVISION if revision_fell else COMMITTED_INDEX
    clients_ahead = revision_fell and not was_bumped_since(window, change)
    yield Finding(
        CLUSTER,
        Severity.CRITICAL if clients_ahead else Severity.INFO,
        f"{_what_happened(window, change)}: "
        + (
            f"revision fell from {change.before:.0f} to {change.after:.0f}"
            if revision_fell
            else "raft index restarted, revision did not fall"
        )
        + (", and a later restore has bumped it" if revision_fell and not clients_ahead else "")
        + (f", new cluster id {id_change.after}" if id_change else ""),
        (
            window.evidence("", signal, change.before, says="reached before"),
            window.evidence("", signal, change.after, says="after a linearizable read"),
        ),
        (RuledOut("apply-lag", "a linearizable read has succeeded since"),),
        confidence=0.95,
        variant="" if clients_ahead else _REVISION_KEPT,
    )


def _when(window: Window, fall: IdentityChange) -> str:
    return "while etcdscope was not running" if fall.key == UNSEEN else ago(window.now - fall.at)


def _what_happened(window: Window, fall: IdentityChange) -> str:
    when = _when(window, fall)
    if may_have_begun_anew(window, fall):
        return f"Cluster was reset {when}, to an older copy of its data or to an empty database"
    return f"Cluster was restored from a backup {when}"


@detector(
    "data-dir-empty",
    traits=Trait.WRONG_DATA,
    opens_after=1.0,
    closes_after=1.0,
    explains=(
        _AFTER_OUTAGE,
        on_any_subject("leader-changed"),
        on_any_subject("cluster-id-mixed", "quorum-margin-zero", before=UNLIMITED_SECONDS),
        on_same_subject("identity-changed", "member-isolated"),
        on_same_subject("member-down", "member-unreachable", before=UNLIMITED_SECONDS),
        on_member_or_its_links(*LINKS),
    ),
    advice_by_subject={CLUSTER.kind: _ALL_DATA_GONE},
    advice_by_variant={_BEHIND_BACKUP: _EMPTY_BESIDE_BACKUP},
    kubernetes="data differ",
    impact="If clients use this endpoint, they read an empty database, and their writes never"
    " reach the cluster. The cluster has one member less.",
    runbook=(
        stop(
            "Stop this etcd. Check that its volume is mounted and --data-dir points to it.",
            at_once=True,
        ),
        *alternative(
            remedy(
                Procedure.REPLACE_MEMBER,
                "Only if its data is lost, replace the member:",
                heading=True,
            )
        ),
    ),
)
def data_dir_empty(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member came back without its data, as a cluster of its own; or all members did.

    Signal:  another member id and cluster id at the URL of a listed member, with a small part of
             its former raft index, while the other members go on. For the whole cluster: a
             revision that fell to a tenth or less, with a raft log that began at the first one.
             The last good backup with the same cluster id also shows the former revision.
    Source:  Maintenance.Status; etcdscope's persisted state; the files of --backup.
    Means:   A volume that was not mounted, a wrong --data-dir or a wiped disk, together with
             --initial-cluster-state=new.
    Next:    If no member has the data, pause the backups and restore a snapshot from before the
             loss. etcdscope reports that loss until the data is back, for at most an hour. While a
             backup shows it, that lasts until `etcdscope backup save --accept-new-state`.
    """
    if (fall := loss_by_backup(window)) and is_wipe(window, fall):
        yield _behind_backup(window, fall, "The data is gone")
    if loss := wipe(window):
        yield Finding(
            CLUSTER,
            Severity.CRITICAL,
            f"The data is gone: etcd restarted with an empty database {_when(window, loss)},"
            f" and its revision fell from {loss.before:.0f} to {loss.after:.0f}",
            (
                window.evidence("", REVISION, loss.before, says="reached before"),
                window.evidence("", REVISION, loss.after, says="after a linearizable read"),
            ),
            (RuledOut("revision-rewound", "a restored snapshot would keep its revision"),),
            confidence=0.95,
        )
    listed = {m.id for m in window.members}
    for url, current_id in window.endpoints.items():
        before = window.persisted.at(url)
        if before is None or before.id == current_id or before.id not in listed:
            continue
        cluster = window.string(current_id, CLUSTER_ID)
        index = window.number(current_id, COMMITTED_INDEX)
        if current_id in listed or not cluster or cluster == window.persisted.cluster:
            continue
        if index is None or index >= before.index * EMPTY_INDEX_RATIO:
            continue
        if not _others_kept_running(window, before.id, current_id):
            continue
        name = window.label(before.id)
        yield Finding(
            Subject.member(before.id),
            Severity.CRITICAL,
            f"{name} restarted without its data: {url} now serves a new cluster ({cluster})",
            (
                window.evidence(current_id, CLUSTER_ID, cluster),
                window.evidence(
                    current_id,
                    COMMITTED_INDEX,
                    index,
                    limit=before.index,
                    says=f"{name} had {before.index:.0f}",
                ),
            ),
            (RuledOut("cluster-id-mixed", f"{url} belonged to {name} before"),),
            confidence=0.97,
        )


def _others_kept_running(window: Window, old_id: str, new_id: str) -> bool:
    """Return whether another listed member has responded since the new id was first seen.

    This rules out a restore, in which all members stop before the first returns with a new id.
    """
    since = window.points(new_id, CLUSTER_ID)[0].at
    others = [window.last_response_at(m.id) for m in window.members if m.id != old_id]
    return any(responded_at is not None and responded_at > since for responded_at in others)


_CHANGE_SUMMARIES = {
    "cluster": "Cluster id changed from {before} to {after}",
    "replaced": "Another cluster responds at these endpoints: its id is {after}, and not {before}",
    "member": "Member id of {member} changed from {before} to {after}",
    "certificate": "{member} has a new certificate on its {port} port ({after}, was {before})",
}


@detector(
    "identity-changed",
    closes_after=1.0,
    impact="None: a restore, a replacement or a certificate renewal causes this.",
    runbook=(Step("If this was not planned, find out who did it."),),
)
def identity_changed(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster, a member or a certificate has a new identity.

    Signal:  the cluster id, member ids by name and peer URL, and certificate fingerprints compared
             with those remembered, also across restarts.
    Source:  Maintenance.Status, Cluster.MemberList, TLS handshakes; etcdscope's persisted state.
    Means:   Useful for later investigations. etcdscope reports it for a minute.
    """
    latest = dict[Subject, IdentityChange]()
    for change in window.persisted.changes:
        if change.what in _CHANGE_SUMMARIES and 0 <= window.now - change.at < REPORT_CHANGE_SECONDS:
            latest[Subject.member(change.member) if change.member else CLUSTER] = change
    for subject, change in latest.items():
        before, after = str(change.before), str(change.after)
        if change.what == "certificate":
            before, after = before[:12], after[:12]
        yield Finding(
            subject,
            Severity.INFO,
            _CHANGE_SUMMARIES[change.what].format(
                member=window.label(change.member), before=before, after=after, port=change.key
            ),
            (
                Evidence(
                    change.what,
                    after,
                    source="etcdscope's persisted state",
                    member=change.member,
                    says=f"was {before}",
                ),
            ),
            confidence=1.0,
        )


@detector(
    "cluster-id-mixed",
    opens_after=1.0,  # etcdscope must find the members of both clusters first
    closes_after=1.0,
    explains=(
        on_any_subject("quorum-margin-zero", before=UNLIMITED_SECONDS, within=30),
        on_any_subject(*KUBERNETES, within=60),
        on_same_subject(
            "member-frozen", before=UNLIMITED_SECONDS
        ),  # etcd does not respond until it has a leader
    ),
    kubernetes="data differ",
    impact="If clients use all these endpoints, they read from and write to different clusters.",
    runbook=(
        Step(
            "Compare the cluster ids of the endpoints.",
            "etcdctl --endpoints {endpoints} endpoint status -w fields | grep -i cluster",
        ),
        Step("If the endpoint list mixes two clusters, correct the list."),
        *alternative(
            remedy(
                Procedure.REPLACE_MEMBER,
                "Only if the member was bootstrapped by mistake:",
                heading=True,
            )
        ),
    ),
)
def cluster_id_mixed(window: Window, limits: Limits) -> Iterator[Finding]:
    """The given endpoints belong to different clusters.

    Signal:  the cluster ids in the headers of their answers; the log of a member that does not
             answer and that its peers refuse.
    Source:  Maintenance.Status; etcd's log.
    Means:   A member was bootstrapped again, or the endpoint list mixes clusters.
    Next:    etcdscope monitors the cluster with the most endpoints.
    """
    yield from _check_rejected_members(window)
    urls_by_cluster: dict[str, list[str]] = {}
    for url, member in window.endpoints.items():
        cluster = window.string(member, CLUSTER_ID, within=30.0)
        if cluster:
            urls_by_cluster.setdefault(cluster, []).append(url)
    if len(urls_by_cluster) < 2:
        return
    listed = {m.id for m in window.members}
    main_cluster = max(
        urls_by_cluster,
        key=lambda c: (
            len(urls_by_cluster[c]),
            any(window.endpoints[u] in listed for u in urls_by_cluster[c]),
            c,
        ),
    )
    for cluster, urls in urls_by_cluster.items():
        if cluster == main_cluster:
            continue
        for url in urls:
            yield Finding(
                Subject.endpoint(url),
                Severity.CRITICAL,
                f"{url} belongs to cluster {cluster}, the other endpoints to {main_cluster}",
                (window.evidence(window.endpoints[url], CLUSTER_ID, cluster),),
                confidence=0.98,
            )


def _check_rejected_members(window: Window) -> Iterator[Finding]:
    """Report members that serve no clients because their cluster id differs from their peers'.

    Such a member still serves /metrics, with an id that is not in the member list. Its peers log
    the same mismatch, but keep serving clients.
    """
    urls = {url: member for member in window.members for url in member.client_urls}
    for url, member in urls.items():
        reported_id = window.endpoints.get(url, "")
        # An unlisted id that has responded to Status belongs to a member that was just replaced.
        unknown = window.member(reported_id) is None and not window.points(reported_id, CLUSTER_ID)
        starts = window.points(reported_id, PROCESS_START) if unknown else ()
        lists = [latest for m in window.members if (latest := window.last(m.id, MEMBER_LIST))]
        if (
            starts
            and not responds(window, member.id)
            and any(point.at > starts[0].at for point in lists)
        ):
            yield Finding(
                Subject.member(member.id),
                Severity.WARNING,
                f"{member.label} runs without the data of its cluster: its id is {reported_id}",
                (
                    window.evidence(
                        reported_id, PROCESS_START, reported_id, name="member_id", unit=Unit.NONE
                    ),
                ),
                confidence=0.95,
            )
            return
    for writer in logs.writers(window):
        mismatch = logs.last_event(
            window, writer, CLUSTER_ID_MISMATCH, within=MISMATCH_MAX_AGE_SECONDS
        )
        if mismatch is None or responds(window, writer) or _has_served(window, writer, mismatch.at):
            continue
        if window.points(writer, CLUSTER_ID) and writer not in window.endpoints.values():
            continue  # another member has its URL now
        name = logs.writer_label(window, writer)
        member_id = next((m.id for m in window.members if name in (m.name, m.id)), "")
        if name == writer and not member_id:
            continue  # another process writes that log now
        yield Finding(
            Subject.member(member_id) if member_id else logs.writer_subject(window, writer),
            Severity.WARNING,
            f"{name} belongs to a different cluster from its peers, and does not respond",
            (logs.event_evidence(window, writer, mismatch),),
            confidence=0.95,
        )


def _has_served(window: Window, writer: str, mismatch_at: float) -> bool:
    """Return whether the process that logged a mismatch has served clients.

    Both sides log the mismatch, but only the side with the right cluster id becomes ready.
    """
    ready, started = (
        logs.last_event(window, writer, kind) for kind in (SERVER_READY, SERVER_STARTING)
    )
    served_at = max(window.last_response_at(writer) or 0.0, ready.at if ready else 0.0)
    return served_at > 0 and not (started and served_at < started.at < mismatch_at)
