"""Follows findings over time, and groups them by their root cause.

A finding is one detector's result in one evaluation. A track is the history of that finding across
evaluations. Its key is the detector id and the subject, such as a member or a link.
"""

from collections.abc import Collection, Mapping, Sequence
from math import inf

from msgspec import Struct

from etcdscope.core.detect.causality import KUBERNETES
from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.families.consensus.quorum import quorum_lost
from etcdscope.core.detect.families.kubernetes.kubelets import node_leases_stale
from etcdscope.core.detect.families.members.planned import member_stopped
from etcdscope.core.detect.families.workload.clients import errors_rising
from etcdscope.core.diagnose.causes import (
    ABSENT,
    ONE_INCIDENT_PER_CLUSTER,
    PAST_EVENTS,
    SYMPTOMS,
    Explanation,
    explanations_for,
    subjects_match,
)
from etcdscope.model.finding import CLUSTER, Finding, Severity, Subject
from etcdscope.model.records import replace
from etcdscope.model.usage import HOST

Key = tuple[str, Subject]
# A track is dropped when its finding has not been seen for this long.
FORGET_AFTER_SECONDS = 60.0
# The end of one finding and the start of another may be seen by different evaluations.
TWO_EVALUATIONS_SECONDS = 0.5
# In an idle cluster, detector runs are further apart than this. The findings of the previous run
# are assumed to have continued in between.
PAUSE_SECONDS = 1.25
# When the grace of a shutdown ends, its member is reported as missing within this time.
STOP_HANDOVER_SECONDS = 15.0
# An agent that lacks CPU scrapes rarely, and may find a cause this much later than its symptom.
LATE_SCRAPES_SECONDS = 30.0
# Once the quorum is back, all members have a leader and have emptied their queues in this time.
OUTAGE_ECHO_SECONDS = 3.0
# A placeholder for findings that have no catalog entry, such as the report of a crashed detector.
NO_DETECTOR = Detector("", lambda _, __: iter(()), "")


class Track(Struct, frozen=True):
    """The history of one finding. Times are Unix seconds.

    ``finding`` is its latest version, and ``since`` and ``last`` are when it was first and last
    seen. It counts as present for ``hold_seconds`` seconds after ``last``.

    ``observed`` is when a detector last produced it, or 0 if none has since the agent restarted.
    ``last`` advances beyond that while the finding's source is unavailable.

    ``interval`` is the scrape interval if the cluster is observed through Prometheus, where a cause
    and its effect may appear two scrapes apart.

    ``last_info_at`` is when its severity was last INFO, because an escalation may have a more
    recent cause. ``last_non_latent_at`` is when it was last seen while not latent. A latent
    finding, such as a forecast, does not affect the member yet, so it cannot explain a symptom.

    ``first_outage_at`` is when it was first seen together with a lost quorum.
    ``last_milder_at`` is when it was last seen while not critical.
    ``stopped_at`` is when its member was shut down, if it continues that planned work.
    ``found_late``: the agent lacked CPU when it first saw the finding.
    """

    finding: Finding
    since: float
    last: float
    hold_seconds: float
    observed: float = 0.0
    interval: float = 0.0
    last_info_at: float = 0.0
    last_non_latent_at: float = -inf
    last_milder_at: float = 0.0
    first_outage_at: float = inf
    stopped_at: float = inf
    found_late: bool = False

    @property
    def seconds(self) -> float:
        """Return how long the finding has lasted."""
        return self.last - self.since

    @property
    def is_critical_symptom(self) -> bool:
        return self.finding.detector in SYMPTOMS and self.finding.severity is Severity.CRITICAL

    def present(self, now: float) -> bool:
        """Return whether the finding was seen within its hold time."""
        return now - self.last <= self.hold_seconds


class Group(Struct, frozen=True):
    """The tracks that share a root cause. ``root`` is the track of that cause."""

    root: Track
    tracks: Mapping[Key, Track]

    def ongoing_tracks(self, catalog: Mapping[str, Detector]) -> list[Track]:
        """Return the tracks of conditions, omitting one-off events such as a leader change.

        A critical symptom, such as the failure of most requests, is always a condition.
        """
        return [
            track
            for track in self.tracks.values()
            if not detector_of(track, catalog).momentary or track.is_critical_symptom
        ]

    def is_due(self, catalog: Mapping[str, Detector]) -> bool:
        return any(is_due(track, catalog) for track in self.tracks.values())

    def is_found(self, now: float) -> bool:
        """Return whether a detector produced any of the findings in this evaluation."""
        return any(t.last == now for t in self.tracks.values())

    @property
    def keys(self) -> frozenset[Key]:
        return frozenset(self.tracks) | {self.root.finding.key}


def is_due(track: Track, catalog: Mapping[str, Detector]) -> bool:
    """Return whether the finding has lasted as long as its detector requires."""
    return track.seconds >= detector_of(track, catalog).opens_after


def detector_of(track: Track, catalog: Mapping[str, Detector]) -> Detector:
    return catalog.get(track.finding.detector, NO_DETECTOR)


def update_tracks(
    tracks: Mapping[Key, Track],
    findings: Sequence[Finding],
    now: float,
    catalog: Mapping[str, Detector],
    unobserved: Sequence[Finding],
    interval: float,
    previous: float,
    *,
    is_late: bool,
) -> Mapping[Key, Track]:
    """Return the tracks at ``now``. ``previous`` is the time of the previous detector run."""
    updated = {
        k: t for k, t in tracks.items() if now - t.last <= FORGET_AFTER_SECONDS + 2 * interval
    }
    if not interval and now - previous > PAUSE_SECONDS:
        updated = {
            k: _extend(t, now - PAUSE_SECONDS) if t.last == previous else t
            for k, t in updated.items()
        }
    updated = _rekey_tracks(updated, [*findings, *unobserved], now, catalog)
    outage_at = now if any(finding.detector == quorum_lost.id for finding in findings) else inf
    for finding in (*findings, *unobserved):
        before = updated.get(finding.key) or Track(finding, now, now, 0.0)
        # The evaluations of a lagging agent may be further apart than a finding's hold time.
        continuous = finding.key in tracks and tracks[finding.key].last == previous
        since = before.since if before.present(now) or continuous else now
        updated[finding.key] = Track(
            finding,
            since,
            last=now,
            hold_seconds=catalog.get(finding.detector, NO_DETECTOR).closes_after,
            observed=now,
            interval=interval,
            last_info_at=now if finding.severity is Severity.INFO else before.last_info_at,
            last_non_latent_at=before.last_non_latent_at if finding.latent else now,
            last_milder_at=now if finding.severity < Severity.CRITICAL else before.last_milder_at,
            first_outage_at=min(before.first_outage_at if since < now else inf, outage_at),
            stopped_at=before.stopped_at if since < now else _stopped_at(finding, updated, now),
            found_late=before.found_late if since < now else is_late,
        )
    for finding in unobserved:
        old = tracks.get(finding.key)
        updated[finding.key] = replace(updated[finding.key], observed=old.observed if old else 0.0)
    return updated


def _stopped_at(finding: Finding, tracks: Mapping[Key, Track], now: float) -> float:
    stop = tracks.get((member_stopped.id, finding.subject)) if finding.detector in ABSENT else None
    return stop.since if stop and now - stop.last <= STOP_HANDOVER_SECONDS else inf


def _extend(track: Track, until: float) -> Track:
    """Return the track of a finding that lasted while the detectors did not run."""
    observed = until if track.observed == track.last else track.observed
    return replace(track, last=until, observed=observed)


def _rekey_tracks(
    tracks: Mapping[Key, Track],
    findings: Sequence[Finding],
    now: float,
    catalog: Mapping[str, Detector],
) -> dict[Key, Track]:
    """Keep the history of a finding whose subject has changed, by moving it to the new key.

    This applies only to detectors that have one incident per cluster.
    """
    keys = {finding.key for finding in findings}
    successors = {
        f.detector: f.key
        for f in findings
        if catalog.get(f.detector, NO_DETECTOR).one_incident_per_cluster
    }
    outdated = [key for key in tracks if key[0] in successors and key not in keys]
    moved = {successors[key[0]]: tracks[key] for key in outdated if tracks[key].present(now)}
    return moved | {key: track for key, track in tracks.items() if key not in outdated}


def current_key(key: Key, tracks: Mapping[Key, Track]) -> Key:
    """Return the current key of a track that ``_rekey_tracks`` may have moved."""
    if key in tracks or key[0] not in ONE_INCIDENT_PER_CLUSTER:
        return key
    return next((other for other in tracks if other[0] == key[0]), key)


def group_by_root_cause(
    tracks: Mapping[Key, Track],
    now: float,
    catalog: Mapping[str, Detector],
    reported: Collection[Key],
) -> list[Group]:
    """Group all present findings by their root cause.

    ``reported`` holds the causes of the open incidents.
    """
    groups: dict[Key, dict[Key, Track]] = {}
    for key, track in tracks.items():
        if track.present(now):
            root = _root(track, tracks, now, catalog, reported)
            if _would_hide(root, track, now, reported):
                root = track
            groups.setdefault(root.finding.key, {})[key] = track
    candidates = [Group(tracks[root], members) for root, members in groups.items()]
    # Drop a group if its root cause has ended and only one-off events remain in it.
    return [g for g in candidates if g.ongoing_tracks(catalog) or g.root.present(now)]


def _would_hide(root: Track, effect: Track, now: float, reported: Collection[Key]) -> bool:
    """A cause that is over opens no incident, so it must not keep a critical symptom from one.

    In a Prometheus, an absence would explain failures for minutes after its end. But the requests
    that it has failed are all in one scrape, and it takes two to show that most fail.
    """
    if not (effect.is_critical_symptom and effect.last == now):
        return False
    is_back = root.finding.detector in ABSENT and root.last < now
    if is_back and effect.interval and effect.finding.detector == errors_rising.id:
        return True
    return not root.present(now) and root.finding.key not in reported


def _root(
    track: Track,
    tracks: Mapping[Key, Track],
    now: float,
    catalog: Mapping[str, Detector],
    reported: Collection[Key],
) -> Track:
    """Follow the chain of causes from a track, and return the one that nothing else explains."""
    seen, first = {track.finding.key}, track
    while True:
        causes = [
            cause
            for key, cause in tracks.items()
            if key not in seen
            and explains(cause, track, now)
            and not _outlasts_harmless_event(first, cause)
            and not (
                track.finding.key in reported and _is_unconfirmed_alternative(cause, track, catalog)
            )
        ]
        if not causes:
            return track
        effect = track.finding
        track = max(
            causes,
            key=lambda c: (
                _is_outage_behind(c, track, now),
                _evidence_names_cause(c.finding, effect),
                c.last,
                c.finding.severity,
                c.finding.confidence,
                c.finding.detector,
            ),
        )
        seen.add(track.finding.key)


def _outlasts_harmless_event(effect: Track, cause: Track) -> bool:
    """The note about a past event, such as a correct restore, explains no problem after it."""
    is_note = cause.finding.detector in PAST_EVENTS and cause.finding.severity is Severity.INFO
    return is_note and effect.finding.severity > Severity.INFO and effect.last >= cause.since


def _is_unconfirmed_alternative(
    cause: Track, effect: Track, catalog: Mapping[str, Detector]
) -> bool:
    """Return whether ``cause`` is a competing diagnosis that is too recent to be trusted.

    Two faults can have similar symptoms. The new one replaces the cause of an open incident only
    after it has lasted long enough to open an incident itself.
    """
    cause_detector, effect_detector = detector_of(cause, catalog), detector_of(effect, catalog)
    are_competing_diagnoses = (
        cause_detector.independent_fault and effect_detector.independent_fault
    ) or (cause_detector.one_incident_per_cluster and effect_detector.one_incident_per_cluster)
    return are_competing_diagnoses and not is_due(cause, catalog)


def _is_outage_behind(cause: Track, effect: Track, now: float) -> bool:
    """The critical symptom of a lost quorum must not make another fault critical too."""
    has_outlasted = now - cause.last > OUTAGE_ECHO_SECONDS or effect.since > cause.last
    is_outage = cause.finding.detector == quorum_lost.id and not has_outlasted
    return is_outage and effect.finding.severity is Severity.CRITICAL


def _evidence_names_cause(cause: Finding, effect: Finding) -> bool:
    """Return whether the effect's evidence names the cause's member.

    That assigns effects to one of two simultaneous faults: a lower fault tolerance to the member
    that is down, not to the one with a slow disk.
    """
    return any(e.member and cause.subject.touches(e.member) for e in effect.evidence)


def can_reach(cause: str, subject: Subject, effect: Finding) -> bool:
    """Return False if the effect is known not to depend on the place of the cause.

    A symptom of the whole, such as an election, stands for the fault of some member. Only the
    kubelets can all stop without a trace in the service record.
    """
    if not effect.depends_on:
        return True
    if subject == CLUSTER:
        return cause == node_leases_stale.id or cause not in SYMPTOMS
    ends = (Subject.member(subject.name), Subject.member(subject.to)) if subject.to else (subject,)
    return any(end in effect.depends_on for end in ends)


def explains(cause: Track, effect: Track, now: float) -> bool:
    if not (explanations := explanations_for(cause.finding.detector, effect.finding.detector)):
        return False
    # A fault that only the previous run has seen is no evidence of anything worse than itself.
    if not cause.observed and effect.finding.severity > cause.finding.severity:
        return False
    return cause.finding.key not in effect.finding.not_caused_by and any(
        _applies(explanation, cause, effect, now) for explanation in explanations
    )


def _applies(explanation: Explanation, cause: Track, effect: Track, now: float) -> bool:
    """Return whether the timing and subjects of two tracks satisfy a row of the causal table."""
    scrape_skew = 2 * cause.interval
    any_age = explanation.any_age_at_first and cause.since <= effect.first_outage_at
    # A kubelet or a Prometheus is asked only after the effect was found, and answers late.
    is_late = cause.finding.shortage is not None and cause.finding.shortage.use.source != HOST
    before = inf if any_age or is_late else explanation.before
    escalated_at = effect.last_info_at if effect.finding.severity > Severity.INFO else 0.0
    last = (
        cause.last_non_latent_at
        if cause.finding.latent and not effect.finding.latent
        else cause.last
    )
    # An API server has failed since its member's shutdown, and not since the end of the grace.
    of_kubernetes = effect.finding.detector in KUBERNETES
    began = min(cause.since, cause.stopped_at) if of_kubernetes else cause.since
    if cause.found_late and effect.finding.detector in SYMPTOMS:
        began -= LATE_SCRAPES_SECONDS
    return (
        now - last <= explanation.within + scrape_skew
        and max(effect.since, escalated_at) >= began - before - scrape_skew
        and (not explanation.only_past_effects or effect.last < cause.since)
        and effect.seconds <= explanation.max_effect_seconds
        and (
            explanation.may_start_after_cause
            or effect.since <= last + max(TWO_EVALUATIONS_SECONDS, cause.hold_seconds)
        )
        and subjects_match(explanation.where, cause.finding.subject, effect.finding.subject)
        and can_reach(*cause.finding.key, effect.finding)
    )
