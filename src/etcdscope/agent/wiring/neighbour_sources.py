"""Chooses when the kubelets and the API servers are asked who causes a problem."""

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Final

from etcdscope.agent.sources.kubernetes.kubelet import KubeletSource
from etcdscope.agent.sources.kubernetes.list_clients import ListClientsSource
from etcdscope.core.detect.facts.locations import location_of
from etcdscope.core.diagnose.culprit import members_in_doubt
from etcdscope.core.diagnose.step import State
from etcdscope.model.protocols import Source
from etcdscope.model.signal import HOST_VIEW
from etcdscope.model.usage import LISTS_ENDPOINT, NEIGHBOURS_PREFIX, POD, UsageOwner

if TYPE_CHECKING:
    from etcdscope.agent.sources.kubernetes.opened import Kubernetes

# A healthy member's node is read this often, to show later who has grown.
BASELINE_SECONDS: Final = 600.0
# A fault that comes and goes is followed through its pauses, because rates need several reads.
FOLLOW_SECONDS: Final = 30.0


class NeighbourSources:
    """``keeps_baseline``: for a command that runs on, unlike `check`."""

    def __init__(
        self, kubernetes: "Kubernetes", state: Callable[[], State], *, keeps_baseline: bool
    ) -> None:
        self._kubernetes, self._state = kubernetes, state
        self._keeps_baseline = keeps_baseline
        self._lists = ListClientsSource(kubernetes.client, kubernetes.apiserver_urls)
        self._kubelets: dict[str, KubeletSource] = {}
        self._doubted_at: dict[str, float] = {}

    def when_needed(self) -> Mapping[str, Source]:
        state = self._state()
        sources: dict[str, Source] = dict(self._kubelet_sources(state))
        if any(finding.detector == "list-storm" for finding in state.judged.findings):
            sources[LISTS_ENDPOINT] = self._lists
        return sources

    def _kubelet_sources(self, state: State) -> Iterator[tuple[str, Source]]:
        window, now = state.window, state.window.now
        recent = {m: at for m, at in self._doubted_at.items() if now - at < FOLLOW_SECONDS}
        doubted = members_in_doubt(window, state.judged.findings)
        self._doubted_at = recent | dict.fromkeys(doubted, now)
        self._kubelets = {m: one for m, one in self._kubelets.items() if window.member(m)}
        for member in window.members:
            source, reports = self._kubelets.get(member.id), member.id in self._doubted_at
            is_due = source is None or now - source.tried_at > BASELINE_SECONDS
            if not (reports or (self._keeps_baseline and is_due)):
                continue
            if window.string(member.id, HOST_VIEW, within=HOST_VIEW.keep) == "proc":
                continue
            location = location_of(window, member)
            if access := self._kubernetes.kubelet(location.node):
                source = self._kubelets[member.id] = source or KubeletSource(member.id, access)
                source.access, source.reports = access, reports
                source.pod = (
                    UsageOwner(POD, location.pod, location.namespace) if location.pod else None
                )
                yield f"{NEIGHBOURS_PREFIX}{member.id}", source
