"""Routes the agent's own failures, which belong to no cluster."""

from collections.abc import Iterable, Mapping

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.matchers import all_match
from etcdscope.agent.sinks.tracking import TrackedIncident
from etcdscope.model.incident_labels import RECEIVER_FAILING, UNNAMED

Labels = Mapping[str, str]


def agent_routes(
    failure: TrackedIncident,
    receivers: Mapping[str, ReceiverQueue],
    clusters: Mapping[str, Labels],
    incidents: Iterable[TrackedIncident],
) -> list[Labels]:
    """Return the sets of labels under which a failure is routed. A receiver must match one.

    It is routed without a cluster, and with each cluster that has an open incident at the failing
    receiver. If no other receiver would get it that way, it is routed with every cluster.
    """
    agent_labels = failure.built_in_labels() | {"cluster": "", "cluster_id": ""}

    def routes_with(names: Iterable[str]) -> list[Labels]:
        return [
            agent_labels,
            *(
                {**clusters.get(one, {}), **agent_labels, "cluster": one or UNNAMED}
                for one in names
            ),
        ]

    failing = failure.incident.subject.name if failure.incident.cause == RECEIVER_FAILING else ""
    routes = routes_with(
        {one.cluster for one in incidents if failing in one.sent and not one.agent}
    )
    for name, receiver in receivers.items():
        available = name != failing and receiver.wants and not receiver.retired
        if available and any(all_match(receiver.matchers, labels) for labels in routes):
            return routes
    return routes_with(clusters)
