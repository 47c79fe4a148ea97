"""All pages, and how to find them."""

import difflib
from collections.abc import Callable
from itertools import chain

from etcdscope.core.reference import alerts, errors, metrics, situations, terms
from etcdscope.model.knowledge.grpc_codes import CODES
from etcdscope.model.records import replace
from etcdscope.model.signal import BY_METRIC, TABLE
from etcdscope.tools.explain.alerts import alert_page
from etcdscope.tools.explain.failures import (
    by_number,
    clear_error_page,
    code_page,
    error_page,
    quoted_code_page,
)
from etcdscope.tools.explain.flags import flag_entries, flag_page
from etcdscope.tools.explain.messages import line_page, message_page
from etcdscope.tools.explain.metrics import metric_page, quoted_metric_page
from etcdscope.tools.explain.page import ManualPage
from etcdscope.tools.explain.terms import term_page

Lookup = Callable[[str], ManualPage | None]
_WORDS_OF_A_CAUSE = 5


def _by_cause(text: str) -> ManualPage | None:
    if len(text.split()) > _WORDS_OF_A_CAUSE:
        return None
    from etcdscope.tools.explain.causes import cause_page

    return cause_page(text)


def _by_situation(text: str) -> ManualPage | None:
    if text not in situations():
        return None
    from etcdscope.tools.explain.pasted import situation_page

    return situation_page(text)


def _by_signal(text: str) -> ManualPage | None:
    signal = TABLE.get(text.lower().replace("-", "_").replace(" ", "_"))
    if signal is None:
        return None
    from etcdscope.tools.explain.causes import cause_page, signal_page

    return cause_page(text) or signal_page(signal)


def _by_term(text: str) -> ManualPage | None:
    """Return the page of a term, merged with that of the signal of the same name, if any."""
    found, measured = term_page(text), _by_signal(text)
    if not found or not measured:
        return found
    return replace(
        found, facts={**measured.facts, "Signal": measured.says}, used_by=measured.used_by
    )


# The most specific first. Errors precede log messages, since a log line may contain an error.
# Causes come last, since importing the detectors is slow.
LOOKUPS: tuple[Lookup, ...] = (
    flag_page,
    by_number,
    code_page,
    _by_term,
    _by_signal,
    metric_page,
    alert_page,
    clear_error_page,
    line_page,
    error_page,
    message_page,
    quoted_code_page,
    quoted_metric_page,
    _by_situation,
    _by_cause,
)


def alike(word: str) -> tuple[str, ...]:
    known = {name.lower(): name for name in everything()}
    wanted = " ".join(word.lower().split())
    near = difflib.get_close_matches(wanted, known, 4, 0.5)
    within = [name for name in known if len(wanted) > 2 and wanted in name]
    return tuple(known[name] for name in dict.fromkeys([*near, *within]))[:6]


def everything() -> list[str]:
    from etcdscope.tools.explain.causes import contents

    names = (
        sorted(cause for _, cause, _ in contents()),
        sorted(terms()),
        sorted(TABLE),
        sorted({*BY_METRIC, *(name for name in metrics() if not name.endswith("*"))}),
        (code.name for code in CODES),
        errors(),
        alerts(),
        (f"--{name}" for name in flag_entries()),
        sorted(situations()),
    )
    return list(dict.fromkeys(chain.from_iterable(names)))
