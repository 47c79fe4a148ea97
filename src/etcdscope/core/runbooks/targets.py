"""Aims a command at one member: at its unit, process, pod and data directory.

A host or a Kubernetes cluster can have several etcd clusters. A name therefore goes into a command
only if it was matched to the member. Otherwise the step says what it assumes, or has a placeholder.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from etcdscope.core.runbooks.platforms import PlatformAdapter, platform_entry
from etcdscope.core.runbooks.values import healthy_voter
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.printable import shell_word
from etcdscope.model.text.regex import regex

_USUAL_UNIT: Final = "etcd"
_USUAL_PEER_PORT: Final = 2380
_UNKNOWN_UNIT: Final = "UNIT"
_UNIT: Final = regex(r"(\bsystemctl [a-z]+ (?:--now )?|\bjournalctl -u )etcd(?![\w.@-])")
_PROCESS: Final = regex(r"\$\(pidof etcd\)|-C etcd\b")
_POD_NAMES: Final = regex(r"\b(?:HEALTHY_POD|ETCD_POD|POD|STATEFULSET)\b|(?<=\bpvc )CLAIM\b")
_LIST_UNITS: Final = "`systemctl list-units -a '*etcd*'`"
_ONE_PROCESS: Final = "This assumes that the host runs no other etcd: `pidof etcd` prints one pid."
_NODE_NAMES: Final = (
    "This assumes that the nodes have the names of their members. To confirm that, compare the"
    " members' addresses with `kubectl get nodes -o wide`."
)


def aimed_at(
    member: MemberFacts,
    step: Step,
    cluster: ClusterState,
    adapter: PlatformAdapter,
    *,
    is_healthy: bool = False,
) -> Iterator[Step]:
    """Yield the step as it is done for the member, after any set-up that it needs.

    ``member`` may be unknown. The step is then for any member of the cluster.
    ``is_healthy``: etcdctl runs in this member's pod. Another one may be about to stop.
    """
    run = _with_process(with_data_dir(step.run, member, adapter.platform), member)
    for adapted in adapter.adapt(step if run == step.run else step.reworded(step.say, run)):
        aimed = _with_unit(adapted, member, cluster) if cluster.members else adapted
        if _PROCESS.search(aimed.run) and cluster.members:
            aimed = aimed.reworded(f"{aimed.say} {_ONE_PROCESS}", aimed.run)
        healthy = member if is_healthy else healthy_voter(cluster, besides=member)
        yield _with_pod(aimed, member, healthy, cluster)


def with_assumptions_once(steps: Iterable[Step], cluster: ClusterState) -> Iterator[Step]:
    """Keep each assumption only at its first step. An alternative is read without the others."""
    guessed = [shell_word(member.node) for member in cluster.members if member.node_assumed]
    sentences = {_ONE_PROCESS, _NODE_NAMES}
    sentences.update(_unit_of(member, cluster)[1] for member in (*cluster.members, MemberFacts()))
    said = set[tuple[str, str]]()
    for step in steps:
        say = step.say
        if any(f"{kind}{node} " in step.run for node in guessed for kind in ("node ", "etcd-")):
            say = f"{say} {_NODE_NAMES}"
        for sentence in (sentence for sentence in sentences if sentence and sentence in say):
            if (step.alternative, sentence) in said:
                say = say.replace(f" {sentence}", "")
            said.add((step.alternative, sentence))
        yield step if say == step.say else step.reworded(say, step.run)


def for_all(say: str, members: Sequence[MemberFacts]) -> str:
    """Make the words for the first member true for all: each may have its own peer port."""
    return say.replace(f" has {_peer_address(members[:1])}.", f" has {_peer_address(members)}.")


def with_data_dir(command: str, member: MemberFacts, platform: str) -> str:
    """Fill in DATA_DIR, if the path that the member reports is also the one on its host."""
    if platform_entry(platform).host_paths and member.data_dir.startswith("/"):
        return command.replace("DATA_DIR", shell_word(member.data_dir.rstrip("/"), "DATA_DIR"))
    return command


def _with_process(run: str, member: MemberFacts) -> str:
    if not _PROCESS.search(run):
        return run
    if member.pid:
        pid = str(member.pid)
    elif (port := _peer_port(member)) != _USUAL_PEER_PORT:
        pid = f"$(ss -Hltnp sport = :{port} | grep -oP 'pid=\\K\\d+' | head -1)"
    else:
        return run
    return run.replace("$(pidof etcd)", pid).replace("-C etcd", f"-p {pid}")


def _with_unit(step: Step, member: MemberFacts, cluster: ClusterState) -> Step:
    if not (_UNIT.search(step.run) or _UNIT.search(step.say)):
        return step
    unit, remark = _unit_of(member, cluster)
    say, run = (_UNIT.sub(rf"\g<1>{unit}", text) for text in (step.say, step.run))
    return step.reworded(f"{say} {remark}" if remark else say, run)


def _unit_of(member: MemberFacts, cluster: ClusterState) -> tuple[str, str]:
    """Return the member's systemd unit, and what the reader must know if that is not certain."""
    meant = (member,) if member.id or member.peer_url else cluster.members
    own = {shell_word(candidate.unit) for candidate in meant}
    if len(own) == 1 and "" not in own:
        return own.pop(), ""
    if (likely := _likely_unit(meant, cluster)) == _USUAL_UNIT:
        return likely, f"This assumes that {_LIST_UNITS} shows only etcd.service."
    if likely:
        return likely, (
            f"This assumes the systemd unit {likely}.service. If {_LIST_UNITS} shows several, take"
            f" the one whose configuration has {_peer_address(meant)}."
        )
    return _UNKNOWN_UNIT, (
        f"{_UNKNOWN_UNIT} is the member's systemd unit: of those in {_LIST_UNITS}, the one whose"
        f" configuration has {_peer_address(meant)}."
    )


def _likely_unit(meant: Iterable[MemberFacts], cluster: ClusterState) -> str:
    """A second etcd on a host needs other ports than the usual ones, and has another unit."""
    seen = {member.unit for member in cluster.members if member.unit}
    if not seen:
        usual = all(_peer_port(member) == _USUAL_PEER_PORT for member in meant)
        return _USUAL_UNIT if usual else ""
    unit, *others = seen
    is_personal = any(member.name and member.name in unit for member in cluster.members)
    same_port = len({_peer_port(member) for member in cluster.members}) == 1
    return shell_word(unit) if same_port and not (others or is_personal) else ""


def _peer_address(members: Iterable[MemberFacts]) -> str:
    ports = {_peer_port(member) if member.peer_url else None for member in members}
    port = ports.pop() if len(ports) == 1 else None
    return f"the peer port {port}" if port else "the member's peer URL"


def _peer_port(member: MemberFacts) -> int:
    return split_url(member.peer_url.partition(",")[0]).port or _USUAL_PEER_PORT


def _with_pod(step: Step, member: MemberFacts, healthy: MemberFacts, cluster: ClusterState) -> Step:
    if not (cluster.members and _POD_NAMES.search(step.run)):
        return step
    owners = {candidate.statefulset for candidate in cluster.members} - {""}
    names = {
        "POD": member.pod,
        "ETCD_POD": member.pod,
        "HEALTHY_POD": healthy.pod,
        "STATEFULSET": owners.pop() if len(owners) == 1 else "",
        "CLAIM": member.claim,
    }
    run = _POD_NAMES.sub(lambda found: shell_word(names[found[0]], found[0]), step.run)
    return step.reworded(step.say, run)
