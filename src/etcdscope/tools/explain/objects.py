"""The shape of what ``explain --json`` prints. Printing needs none of it."""

from typing import Any, Literal

from msgspec import Struct

from etcdscope.model.incident import Step
from etcdscope.model.public.json_schemas import schema_of

Kind = Literal[
    "alert", "cause", "code", "error", "flag", "message", "metric", "signal", "trouble", "word"
]


class ExplainObject(Struct, omit_defaults=True, forbid_unknown_fields=True, kw_only=True):
    """One answer. ``kind`` is ``trouble`` for what a pasted text shows.

    ``says``: what is wrong. ``lines``: those that show it. ``runbook``: what to do, in order.
    ``because``: reasons, the likeliest first. ``instead``: what else it may be, with the test that
    decides. ``facts``: titled sentences, such as ``Sure``. ``family`` of a trouble is ``harmless``
    if nobody needs to act, ``other`` if it is another program's, and ``unknown`` if the text is not
    understood. ``platforms``: those that the text or its explanation mentions. ``cause``: the id
    of the fault, which answers with different names can share; that of a detector if one reports
    the same fault. A diagnosis has a ``confidence``, and ``over`` says whether the fault had ended
    by the end of the text. ``read``: the files of a bundle, or the sections of a text, that were
    selected. ``skipped``: the files that were left out, each with the reason.
    """

    name: str
    kind: Kind
    family: str
    says: str
    lines: tuple[str, ...] = ()
    runbook: tuple[Step, ...] = ()
    because: tuple[str, ...] = ()
    isnt: str = ""
    instead: dict[str, str] = {}
    facts: dict[str, str] = {}
    impact: str = ""
    explains: tuple[str, ...] = ()
    explained_by: tuple[str, ...] = ()
    needs: tuple[str, ...] = ()
    used_by: tuple[str, ...] = ()
    causes: tuple[str, ...] = ()
    see: tuple[str, ...] = ()
    platforms: tuple[str, ...] = ()
    cause: str = ""
    confidence: Literal["certain", "likely", "possible"] | None = None
    over: bool = False
    read: tuple[str, ...] = ()
    skipped: dict[str, str] = {}


def schema() -> dict[str, Any]:
    return schema_of("explain", "What etcdscope explain --json prints", ExplainObject)
