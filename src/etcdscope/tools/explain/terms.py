"""Pages of terms."""

from functools import cache

from etcdscope.core.reference import terms
from etcdscope.tools.explain.page import ManualPage, entry_page


def term_page(text: str) -> ManualPage | None:
    name = text.lower()
    known = _names().get(name) or _names().get(name.removesuffix("s"))
    if known is None:
        return None
    term = terms()[known]
    return entry_page(term, known, "word", "etcd", {}, see=term.see)


@cache
def _names() -> dict[str, str]:
    also = {other: name for name, term in terms().items() for other in term.also}
    return also | {name: name for name in terms()}
