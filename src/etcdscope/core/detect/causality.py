"""How a detector declares which findings it explains, and which explain it.

    explains=(
        GENERAL_SYMPTOMS,
        on_same_subject("apply-lag"),
        on_member_or_its_links(*LINKS),
    )

Any fault that disturbs Raft can bring elections, cost the margin, and fail or delay requests, so
it declares ``GENERAL_SYMPTOMS``. Its other relations add effects, or replace the timing of one.

A subject is what a finding is about: the cluster, a member or a link, for example. The function
sets how the subjects of cause and effect must be related, and its options limit their timing:

``before``: the effect may begin this many seconds before the cause is detected.
``within``: the cause explains the effect until this many seconds after the cause was last seen.
``max_effect_seconds``: an effect that lasts longer than this must have another cause.
``may_start_after_cause``: even an independent fault that begins after the cause ended is an effect.
``only_past_effects``: the cause explains only findings that had ended when it was detected.
``any_age_at_first``: ``before`` does not apply to the first lost quorum since the effect began.
"""

from enum import Enum
from functools import partial
from typing import Any

from msgspec import Struct

# Use this for ``before`` if the effect's age is irrelevant, because it is a lasting state or
# because its cause is often detected late.
UNLIMITED_SECONDS = float("inf")

# Groups of effects that many causes have in common. LOSS is what follows the loss of a member.
ELECTIONS = ("leader-changed", "leader-missing", "leader-flapping")
LOSS = (*ELECTIONS, "quorum-margin-zero")
WRITES = ("proposals-failing", "apply-lag")
LINKS = ("link-lossy", "link-one-way")
SLOW_REQUESTS = ("proposals-piling", "read-index-slow")
NOT_SERVED = "clients-not-served"
# Node leases expire 40 s after their last renewal, and API servers are scraped every 15 s: use
# ``within=60``.
KUBERNETES = (
    "node-leases-stale",
    "apiserver-writes-failing",
    "apiserver-etcd-slow",
    "apiserver-unready",
    "watch-cache-lagging",
    "node-not-ready",
)


class Where(Enum):
    """How the subjects of a cause and its effect must be related."""

    ANYWHERE = "anywhere in the cluster"
    SAME = "the same subject"
    WITHIN = "the same subject, or the cause is the whole cluster's"
    TOUCHING = "the cause's member is the effect's subject or an end of it, or the other way round"


class Relation(Struct, frozen=True):
    """Detectors whose findings are effects, or causes, of the one that declares this."""

    where: Where
    ids: tuple[str, ...]
    before: float = 15.0
    within: float = 10.0
    max_effect_seconds: float = UNLIMITED_SECONDS
    may_start_after_cause: bool = False
    only_past_effects: bool = False
    any_age_at_first: bool = False


def _relation(where: Where, *ids: str, **timing: Any) -> Relation:  # noqa: ANN401
    return Relation(where, ids, **timing)


on_any_subject = partial(_relation, Where.ANYWHERE)
on_same_subject = partial(_relation, Where.SAME)
# The cause has the same subject as the effect, or applies to the whole cluster.
on_contained_subject = partial(_relation, Where.WITHIN)
on_member_or_its_links = partial(_relation, Where.TOUCHING)

# The advice for a member with wrong data is to stop it.
STOPPED_FOR_REPAIR = on_same_subject("member-down", before=0, within=2)

GENERAL_SYMPTOMS = on_any_subject(*LOSS, *SLOW_REQUESTS, "proposals-failing", within=15)
# The delayed effects on clients. A fault that explains proposals-failing explains these too.
FAILED_WRITE_EFFECTS = (
    on_member_or_its_links(NOT_SERVED, before=UNLIMITED_SECONDS, within=15),
    on_any_subject("errors-rising", within=20),
    on_any_subject(*KUBERNETES, within=60),
)
