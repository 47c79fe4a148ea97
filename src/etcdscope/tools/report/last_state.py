"""The members' versions and the last good backup at the end of a report's period."""

from collections.abc import Iterator
from datetime import tzinfo

from etcdscope.model.cluster_facts import version_and_backup, versions_of
from etcdscope.model.text.formatting import moment
from etcdscope.output.document.blocks import Block
from etcdscope.tools.report.history import ClusterHistory


def last_state_blocks(cluster: ClusterHistory, zone: tzinfo) -> Iterator[Block]:
    verdict, at = cluster.last_verdict, cluster.availability.last_observed
    if verdict is None or at is None:
        return
    if facts := version_and_backup(versions_of(verdict), verdict.backup, at):
        yield f"At the last observation, {moment(at, zone):%Y-%m-%d %H:%M}: {facts}."
