"""Prints a plan as steps, for incidents, ``explain``, ``upgrade`` and ``--dry-run`` alike."""

import shlex
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from etcdscope.core.runbooks.commands import ANY_ENDPOINT, command_of
from etcdscope.core.runbooks.connection import NO_CONNECTION, UsedConnection
from etcdscope.core.runbooks.finishing import finished
from etcdscope.core.runbooks.platforms import COMMENT, PlatformAdapter
from etcdscope.core.runbooks.targets import aimed_at, for_all
from etcdscope.core.runbooks.values import command_values, fill, healthy_voter
from etcdscope.model.incident import Step
from etcdscope.model.plan import (
    Action,
    ClusterState,
    Defragment,
    Manual,
    MemberFacts,
    MoveLeader,
    Plan,
    Promote,
    SaveSnapshot,
    member_of,
)
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.text.printable import shell_word

# These programs act over the network, so their commands name no host to run them on.
_REMOTE: Final = (
    *("etcdctl --endpoints ", "etcdctl endpoint ", "etcdctl member ", "etcdctl alarm "),
    *("etcdscope backup save ", "etcdscope ok-to-stop "),
    *("etcdscope explain ", "etcd-manager-ctl ", "helm ", "k0s etcd ", "kubectl ", "oc ", "rke "),
    "talosctl ",
)


def render(
    plan: Plan,
    cluster: ClusterState,
    platform: str = "",
    connection: UsedConnection = NO_CONNECTION,
) -> tuple[Step, ...]:
    """Return the plan's actions as steps, without its refusal, warnings and notes."""
    steps = render_actions(plan.actions, cluster, PlatformAdapter(platform, connection))
    return finished(steps, platform, cluster, connection)


def render_actions(
    actions: Sequence[Action], cluster: ClusterState, adapter: PlatformAdapter, say: str = ""
) -> Iterator[Step]:
    """Yield the steps for the actions. ``say`` replaces their own sentences."""
    for _, group in groupby(actions, _kind_of_work):
        same = list(group)
        rendered = [_steps(action, cluster, adapter, say) for action in same]
        if isinstance(same[0], Manual):
            yield from rendered[0][:-1]
            yield from _on_hosts([steps[-1] for steps in rendered], same)
        else:
            yield from (step for steps in rendered for step in steps)


def _kind_of_work(action: Action) -> object:
    return (action.say, action.run) if isinstance(action, Manual) else action


def _steps(action: Action, cluster: ClusterState, adapter: PlatformAdapter, say: str) -> list[Step]:
    member = member_of(action) or MemberFacts()
    values = _values(action, cluster, member)
    step = command_of(action, cluster, adapter)
    run = step.run if "healthy_endpoint" in values else step.run.replace(ANY_ENDPOINT, "")
    if member.paths_from_user:
        run = run.replace("DATA_DIR", "{data_dir}") if member.data_dir else run
        values |= {"data_dir": shlex.quote(member.data_dir), "wal_dir": shlex.quote(member.wal_dir)}
    why = "" if isinstance(action, Manual) else action.why
    written = Step(f"{say or step.say} {why}".rstrip(), run)
    words = values | {"label": member.label}
    aimed = aimed_at(member, written, cluster, adapter, is_healthy=isinstance(action, SaveSnapshot))
    return [Step(fill(one.say, words), fill(one.run, values)) for one in aimed]


def _values(action: Action, cluster: ClusterState, member: MemberFacts) -> dict[str, str]:
    if isinstance(action, SaveSnapshot | Defragment):
        return command_values(cluster, member, member)
    # A member that is added again is still listed here, under its former ID.
    former = (one for one in cluster.members if one.peer_url and one.peer_url == member.peer_url)
    contact = healthy_voter(cluster, besides=next(former, member))
    if member_of(action) and not (member.id or member.peer_url):
        contact = MemberFacts()  # any member may turn out to be the broken one
    values = command_values(cluster, member, contact)
    if isinstance(action, Promote) and cluster.leader_id is None and contact.endpoint:
        # With authentication only the leader promotes, and the loop must be able to reach it.
        running = (one.endpoint for one in cluster.voters if one.up and one.endpoint)
        values["healthy_endpoint"] = shell_word(",".join(running))
    if isinstance(action, MoveLeader):
        # An earlier step may have moved leadership already. etcdctl finds the leader among these.
        running = (voter.endpoint for voter in cluster.voters if voter.up and voter.endpoint)
        urls = dict.fromkeys((action.leader.endpoint, *running)) if action.leader.endpoint else ()
        values["leader_url"] = shell_word(",".join(urls))
    return values


def _on_hosts(steps: Sequence[Step], actions: Sequence[Action]) -> Iterator[Step]:
    """Yield the same work on several members: each distinct command once, with its hosts."""
    hosts = dict[str, list[str]]()
    members = [member_of(action) or MemberFacts() for action in actions]
    first = for_all(steps[0].say, members)
    for step, member in zip(steps, members, strict=True):
        name = member.name or member.scraped_as
        hosts.setdefault(step.run, []).append(shell_word(name, shell_word(member.id)))
    for position, (run, names) in enumerate(hosts.items()):
        say = f"Do the same for {join_with_and(names)}." if position else first
        local = run and all(names) and not run.removeprefix("until ").startswith(_REMOTE)
        if local and not position:  # a narrow page hides the end of a long command
            say += f" Run this on {join_with_and(names)}."
        yield Step(say, f"{run}{COMMENT}on {join_with_and(names)}" if local else run)
