"""The report of a short period opens with the answer to "Was it etcd?"."""

from collections.abc import Iterator
from datetime import tzinfo
from typing import Final

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.stored_clusters import StoredCluster
from etcdscope.agent.views.period_lines import MAX_SAMPLED_SECONDS, read_lines
from etcdscope.core.diagnose.period.answer import period_answer
from etcdscope.core.diagnose.period.facts import RECORD_MARGIN_SECONDS, Stored
from etcdscope.model.incident import Step
from etcdscope.model.public.period import PeriodAnswer
from etcdscope.model.records import replace
from etcdscope.output.document.blocks import Block, HeadingBlock, ListBlock
from etcdscope.tools.report.history import ClusterHistory, record_of

SHORT_SECONDS: Final = MAX_SAMPLED_SECONDS


async def with_answer(
    archive: Archive, cluster: StoredCluster, history: ClusterHistory, now: float, zone: tzinfo
) -> ClusterHistory:
    begin, end = history.span
    if end - begin > SHORT_SECONDS:
        return history
    wider = begin - RECORD_MARGIN_SECONDS, end + RECORD_MARGIN_SECONDS
    record = await record_of(archive, cluster, wider)
    # Of a cluster behind a Prometheus, only the verdicts have the names.
    reported = history.last_verdict.members if history.last_verdict else ()
    names = {**cluster.members, **{member.id: member.name for member in reported}}
    lines = await read_lines(archive, cluster.keys, names, history.span)
    stored = Stored(record, lines, history.incidents)
    answer = period_answer(cluster.name, history.span, stored, now=now, zone=zone)
    return replace(history, answer=answer)


def answer_blocks(answer: PeriodAnswer | None) -> Iterator[Block]:
    if answer is None:
        return
    yield HeadingBlock(3, "Was it etcd?")
    yield " ".join((answer.headline, *answer.remarks))
    yield from (f"{one.when}: {one.say}" for one in answer.disturbances)
    if answer.evidence:
        yield ListBlock([Step(f"{one.label}: {one.say}") for one in answer.evidence])
    if answer.limits:
        yield " ".join(answer.limits)
