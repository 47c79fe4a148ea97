"""Adds what only the files on this machine show about the members."""

from etcdscope.agent.sources.procfs.by_url import process_at
from etcdscope.agent.sources.procfs.database_file import is_database_deleted, is_wal_deleted
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.matches import ProcessMatcher
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.records import replace


def with_local_files(cluster: ClusterState) -> ClusterState:
    """Note the running members whose database file or WAL was deleted. Blocks."""
    matcher = ProcessMatcher()

    def checked(member: MemberFacts) -> MemberFacts:
        if not (process := process_at(matcher, member.endpoint)):
            return member
        return replace(
            member,
            db_deleted=is_database_deleted(Files(), process.pid, process.place),
            wal_deleted=is_wal_deleted(Files(), process.pid, process.place),
        )

    return replace(cluster, members=tuple(map(checked, cluster.members)))
