"""The parts of a period's report that the web UI's view of a month has too."""

from collections.abc import Iterator
from datetime import tzinfo

from etcdscope.model.text.formatting import length, moment
from etcdscope.output.document.blocks import Block, HeadingBlock, TableBlock
from etcdscope.tools.report.costs import greatest_costs
from etcdscope.tools.report.history import ClusterHistory


def month_blocks(cluster: ClusterHistory, zone: tzinfo) -> Iterator[Block]:
    def time_of(at: float) -> str:
        return f"{moment(at, zone):%Y-%m-%d %H:%M:%S}"

    if cluster.allowance:
        yield f"{cluster.allowance.service}: {cluster.allowance.text}"
    costs, count = greatest_costs(cluster.service)
    if costs:
        yield HeadingBlock(3, "What cost the most")
        rows = [
            (time_of(one.began), length(one.seconds), one.text, one.cause_text or "unknown")
            for one in costs
        ]
        yield TableBlock(("Start", "Duration", "What clients got", "Cause"), rows)
    if count > len(costs):
        yield f"The table has the worst {len(costs)} of {count}."
    if cluster.changes:
        yield HeadingBlock(3, "Upgrades and changes of members")
        changes = [(time_of(one.began), one.change, one.text) for one in cluster.changes]
        yield TableBlock(("First seen", "Change", "Latency"), changes)
