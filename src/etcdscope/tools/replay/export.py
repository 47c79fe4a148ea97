"""Makes a recording with pseudonyms, for a bug report."""

import asyncio
import logging
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import aclosing
from typing import Final

from etcdscope.agent.store.codec import encode, frames
from etcdscope.agent.store.recording import whole_recording
from etcdscope.model.evaluation import Criteria
from etcdscope.model.finding import Limits
from etcdscope.model.protocols import Evaluation
from etcdscope.model.records import replace
from etcdscope.tools.replay.masking.masker import Masker

log = logging.getLogger(__name__)

_CLUSTER: Final = "cluster-1"
_EVALUATIONS_AT_ONCE: Final = 128


async def masked_recording(
    evaluations: AsyncGenerator[Evaluation],
    limits: Mapping[str, Limits] | None = None,
    pause: Callable[[], None] = lambda: None,
) -> bytes:
    """Return the file. The work is done in a thread, which calls ``pause`` between its pieces.

    ``limits``: the thresholds that the file gets instead of the recorded ones.
    """
    masker, batch = Masker(), list[Evaluation]()
    encoded: list[bytes] = []
    count, began = 0, 0.0
    async with aclosing(evaluations):
        async for evaluation in evaluations:
            count, began = count + 1, began or evaluation.now
            batch.append(evaluation if limits is None else _with_limits(evaluation, limits))
            if len(batch) == _EVALUATIONS_AT_ONCE:
                encoded += await asyncio.to_thread(_masked_frames, masker, batch, pause)
                batch = []
    encoded += await asyncio.to_thread(_masked_frames, masker, batch, pause)
    if masker.left_out:
        log.warning("cannot mask, and left out: %s", ", ".join(sorted(masker.left_out)))
    return whole_recording(_CLUSTER, began, encoded, count)


def _with_limits(evaluation: Evaluation, limits: Mapping[str, Limits]) -> Evaluation:
    return replace(evaluation, criteria=replace(evaluation.criteria or Criteria(), limits=limits))


def _masked_frames(
    masker: Masker, evaluations: Sequence[Evaluation], pause: Callable[[], None]
) -> list[bytes]:
    masked = []
    for evaluation in evaluations:
        masked.append(masker.mask(evaluation))
        pause()
    return [encode(frame, level=9) for frame in frames(masked)]
