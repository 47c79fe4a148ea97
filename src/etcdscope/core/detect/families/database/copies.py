"""Detects several processes with one member id: a cloned member, or separate clusters."""

from collections.abc import Iterable, Iterator

from etcdscope.core.detect.causality import UNLIMITED_SECONDS, on_any_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.copies import are_separate_clusters, running_copies
from etcdscope.model.cluster import SAME_ID_AT
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import PROCESS_AT
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window


@detector(
    "member-id-duplicate",
    closes_after=1.0,
    kubernetes="data differ",
    impact="Both processes vote as the same member: acknowledged writes may be lost.",
    runbook=(
        Step(
            "Find the original: it runs at the peer URL in the member list.",
            "etcdctl --endpoints {endpoints} member list -w table",
        ),
        Step("Stop the copy at once, and move its data directory aside so that it cannot start."),
    ),
)
def member_id_duplicate(window: Window, limits: Limits) -> Iterator[Finding]:
    """Two processes run with the same member id, from copies of one data directory.

    Signal:  two endpoints answer with one member id, and each process was already running when the
             other one answered.
    Source:  Maintenance.Status, /metrics (process start) of both endpoints.
    Means:   Somebody cloned a virtual machine or a volume, or started a backup beside the original.
    Not:     one member with two addresses, which is one process; a member that moved, whose
             processes ran one after the other. If a quorum runs twice, that is clusters-separate.
    """
    if are_separate_clusters(window):
        return
    for member, copies in running_copies(window).items():
        number = "Two" if len(copies.urls) == 2 else len(copies.urls)
        yield Finding(
            Subject.member(member),
            Severity.CRITICAL,
            f"{number} processes run as {window.label(member)} ({member}): at"
            f" {join_with_and(copies.urls)}",
            _evidence(member, copies.urls),
            confidence=0.93,
        )


@detector(
    "clusters-separate",
    closes_after=1.0,
    # The answers of all processes count as those of one member, whose state seems to jump.
    explains=(
        on_any_subject(
            *("member-restarting", "leader-changed", "leader-flapping"),
            *("keys-deleted", "quota-forecast", "identity-changed"),
            before=UNLIMITED_SECONDS,
        ),
    ),
    kubernetes="data differ",
    impact="Nothing is replicated between them. A client can read only what was written to the"
    " cluster that it has reached, and a lock can be held once in each.",
    runbook=(
        Step("If they are meant to be separate, monitor each with its own --endpoints, and stop."),
        Step("Otherwise stop their clients, so that the data no longer changes."),
        remedy(
            Procedure.SAVE_ENDPOINTS,
            "Save a snapshot of each. Erase nothing before that: each may have writes of its own.",
            "{same_id_urls}",
        ),
        Step(
            "Choose the one whose data stays. Compare its keys with those of each other one, and"
            " write the ones that you need to it.",
            'for url in {same_id_urls}; do etcdctl --endpoints "$url" get "" --prefix'
            ' > "separate-$(basename "$url").txt"; done',
        ),
        Step(
            "Give the chosen member a peer URL that the other hosts can reach: set"
            " --listen-peer-urls and --initial-advertise-peer-urls, restart it, and run `etcdctl"
            " member update` with that URL."
        ),
        Step(
            "On one other host at a time, stop etcd and move its data directory aside. Run `etcdctl"
            " member add --learner` for it on the chosen cluster, and start it with a name and a"
            " peer URL of its own and the settings that this command prints. Then run `etcdctl"
            " member promote`."
        ),
    ),
)
def clusters_separate(window: Window, limits: Limits) -> Iterator[Finding]:
    """The endpoints belong to separate clusters that have the same cluster id and member ids.

    Signal:  a quorum of the voters, usually the only one, answers at several endpoints, with
             different start times or client URLs at the same moment.
    Source:  /metrics (process start) and Cluster.MemberList of each endpoint.
    Means:   etcd derives its ids from the peer URLs and the cluster token. Hosts that start it with
             the default settings, as packages do, each found a cluster of one with the same ids.
             Later changes of --initial-cluster are ignored. Cloning all machines does the same.
    Not:     one member with two addresses, which is one process.
    """
    if not are_separate_clusters(window):
        return
    copies = running_copies(window)
    urls = sorted(url for one in copies.values() for url in one.urls)
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"{join_with_and(urls)} belong to separate clusters with the same ids: each may hold writes"
        " of its own",
        tuple(item for member, one in copies.items() for item in _evidence(member, one.urls)),
        (RuledOut("member-id-duplicate", "each side has a quorum of its own"),),
        confidence=0.95,
    )


def _evidence(member: str, urls: Iterable[str]) -> tuple[Evidence, ...]:
    says = f"another process answers there as {member}"
    return tuple(Evidence(SAME_ID_AT, url, source=PROCESS_AT.source, says=says) for url in urls)
