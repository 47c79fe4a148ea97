"""Values for the placeholders in runbook commands, such as ``{member_id}``."""

from collections.abc import Iterable, Mapping
from functools import lru_cache

from etcdscope.core.detect.facts.apiservers import apiserver_url
from etcdscope.core.detect.facts.deletions import last_deletion
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.locations import location_of
from etcdscope.core.detect.facts.nodes import apiserver_name, apiservers, bindings, kubernetes_fact
from etcdscope.core.detect.status.members import status
from etcdscope.model.cluster import SAME_ID_AT, Member
from etcdscope.model.finding import Evidence, Subject
from etcdscope.model.incident import Step
from etcdscope.model.restart import REPAIR
from etcdscope.model.signal_kubernetes import KUBE_LEASES
from etcdscope.model.text.addresses import host_port, split_url
from etcdscope.model.text.printable import shell_word
from etcdscope.model.text.regex import regex
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.deletion import LAST_REVISION
from etcdscope.model.values.kubernetes import UNREADABLE_RESOURCE, Leases

Values = Mapping[str, str]
_ADDRESS = regex(r"endpoint$|client_|peer_")
_OF_FAR_END = ("member", "peer_host", "peer_port")


class ShellText(str):
    """Several words that are already safe for a shell."""

    __slots__ = ()


@cached_per_window
def placeholder_values(window: Window) -> Mapping[str, Values]:
    """Return the known values by hex member id or API server; "" for the cluster."""
    # A Prometheus scrape target is not necessarily a client URL.
    clients = () if window.interval else window.members
    urls = {m.id: url for m in clients if (url := window.polled_url(m.id))}
    common = _cluster_values(window, urls)
    nodes = {m.id: node for m in window.members if (node := location_of(window, m).node)}
    healthy = {
        m.id: nodes[m.id] for m in window.voters if m.id in nodes and status(window, m.id).responds
    }
    first = next(iter(healthy.values()), "")
    values = {"": common | _non_empty(healthy_node=first, node=_stale_node(window))}
    values[""] |= _deletion_values(window) | _values_for_any_member(window, urls)
    for endpoint in apiservers(window):
        own = _non_empty(apiserver_url=apiserver_url(window, endpoint))
        values[apiserver_name(window, endpoint)] = values[""] | own
        values[""] = own | values[""]  # a finding about all of them addresses the first
    for member in window.members:
        another = next((node for member_id, node in healthy.items() if member_id != member.id), "")
        member_values = _member_values(member, urls.get(member.id, ""))
        node = nodes.get(member.id, "")
        values[member.id] = (
            common | member_values | _non_empty(node=node, member_node=node, healthy_node=another)
        )
    return values


def _values_for_any_member(window: Window, urls: Values) -> dict[str, str]:
    """Return the values for a finding about the whole cluster: the addresses of one voter."""
    silent = [m for m in window.voters if not status(window, m.id).responds]
    values: dict[str, str] = {}
    for member in sorted(window.voters, key=lambda m: (m in silent, m.label))[:1]:
        addresses = _member_values(member, urls.get(member.id, ""))
        values |= {name: url for name, url in addresses.items() if not name.startswith("member")}
    return values


def _deletion_values(window: Window) -> dict[str, str]:
    """Return the prefix for `undelete`, widened to all keys if it is unsafe in a shell."""
    deletion = last_deletion(window)
    if deletion is None or not deletion.lost:
        return {}
    prefix = shell_word(deletion.prefix, "''")
    if deletion.kubernetes or (deletion.unread and bindings(window)):
        prefix = f"{shell_word(deletion.prefix, '/registry/')} --kubernetes"
    return {"prefix": ShellText(prefix)}


def _stale_node(window: Window) -> str:
    """Return the node with the oldest expired lease, or "" if no lease has expired."""
    leases = kubernetes_fact(window, KUBE_LEASES, Leases)
    return leases.stale[0].node if leases and leases.stale else ""


def _cluster_values(window: Window, urls: Values) -> dict[str, str]:
    leader_url = urls.get(leader(window), "")
    return _non_empty(endpoints=",".join(urls.values()), leader_url=leader_url)


def _member_values(member: Member, url: str) -> dict[str, str]:
    peer_url = (member.peer_urls or ("",))[0]
    return _non_empty(
        member=member.label,
        member_id=member.id,
        endpoint=url,
        peer_url=peer_url,
        **_url_values("client", url),
        **_url_values("peer", peer_url),
    )


def _non_empty(**values: str) -> dict[str, str]:
    return {name: value for name, value in values.items() if value}


@lru_cache(maxsize=4096)
def _url_values(prefix: str, url: str) -> Values:
    """Return scheme, host, port and host:port of a URL; nothing if it is invalid.

    etcd accepts and advertises any port, even past 65535.
    """
    parts = split_url(url)
    named = {"scheme": parts.scheme, "host": parts.hostname or "", "port": str(parts.port or "")}
    named["address"] = (
        host_port(parts.hostname, parts.port) if parts.hostname and parts.port else ""
    )
    return {f"{prefix}_{name}": value for name, value in named.items()}


# The placeholder that is filled with the subject's name, by kind of Kubernetes subject.
_PLACEHOLDER_BY_KIND = {
    "node": "node",
    "apiserver": "node",
    "namespace": "namespace",
    "resource": "resource",
}


class PlaceholderMap(dict[str, str]):
    """Values by placeholder. An unknown placeholder yields its name in capitals, such as MEMBER."""

    def __missing__(self, key: str) -> str:
        return key.upper()


def subject_values(subject: Subject, known: Mapping[str, Mapping[str, str]]) -> PlaceholderMap:
    """Return the values for an incident's subject, from the result of ``placeholder_values``."""
    values = PlaceholderMap(known.get(subject.name) or known.get("", {}))
    if not known.get(subject.name) and subject.kind in ("member", "link", "endpoint"):
        # Commands about one member must not get the addresses of another.
        values = PlaceholderMap({n: v for n, v in values.items() if not _ADDRESS.match(n)})
    far_end = known.get(subject.to or subject.name, {})  # of a link, or the member itself
    values.update({f"far_{name}": far_end[name] for name in _OF_FAR_END if name in far_end})
    if subject.kind == "endpoint":
        values.update(_non_empty(**_url_values("client", subject.name)))
    if name := _PLACEHOLDER_BY_KIND.get(subject.kind):
        values[name] = subject.name
    return values


def evidence_values(evidence: Iterable[Evidence]) -> Values:
    """Return the values that belong to one finding."""
    items = [*evidence]
    first = {item.signal: str(item.value) for item in reversed(items)}
    urls = (shell_word(str(item.value), "URL") for item in items if item.signal == SAME_ID_AT)
    return _non_empty(
        revision=first.get(LAST_REVISION, ""),
        resource=first.get(UNREADABLE_RESOURCE, ""),
        repair=first.get(REPAIR, ""),
        same_id_urls=ShellText(" ".join(urls)),
    )


def shell_safe_values(values: Mapping[str, str]) -> PlaceholderMap:
    """Return only the values that are safe to insert into a shell command."""
    return PlaceholderMap(
        {
            name: value
            for name, value in values.items()
            if isinstance(value, ShellText) or shell_word(value)
        }
    )


def fill_step(step: Step, values: Mapping[str, str]) -> Step:
    say, run = step.say.format_map(PlaceholderMap(values)), step.run
    return step.reworded(say, run.format_map(shell_safe_values(values)))
