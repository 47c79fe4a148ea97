"""Manual pages of causes, signals, metrics, errors, gRPC codes, log messages, flags and terms.

Imports are lazy: the detectors take 200 ms.
"""

from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.page import ManualPage
from etcdscope.tools.explain.rendering import page

__all__ = ["ManualPage", "alike", "explain", "mentioned", "page"]

_WORDS_OF_A_NAME = 3  # fewer may be a term
_OF_GRPC = regex(r"rpc error: code = \w+ desc = ([^\n]+)")
_ID = regex(r"(?!(?:etcd|grpc|apiserver|process|go|os)_)[a-z]+(?:[-_][a-z]+)+")  # no metric


def explain(word: str) -> ManualPage | None:
    """Return the page of a name, an error text, or a whole log line."""
    text = " ".join(word.split())
    if _ID.fullmatch(text):
        from etcdscope.tools.explain.causes import cause_page

        if found := cause_page(text):
            return found
    if text.count(" ") >= _WORDS_OF_A_NAME and (found := _as_pasted(text)):
        return found
    from etcdscope.tools.explain.lookups import LOOKUPS

    return next((found for lookup in LOOKUPS if (found := lookup(text))), None) if text else None


def mentioned(text: str) -> ManualPage | None:
    """Return the page of the alert, the metric or gRPC's error that a longer text names."""
    from etcdscope.tools.explain.alerts import alert_page
    from etcdscope.tools.explain.failures import error_page
    from etcdscope.tools.explain.metrics import quoted_metric_page

    error = _OF_GRPC.search(text)
    page = error_page(error[1]) if error else None
    # The error alone; not what another program says around it.
    if error and page and error[1].strip("'\". ").lower() == page.name.lower():
        return page
    return alert_page(text) or quoted_metric_page(text)


def _as_pasted(text: str) -> ManualPage | None:
    """Return the page of what the text shows if it is pasted: the lookups only compare words."""
    from etcdscope.core.reference import errors, messages, situations

    if text in errors():
        return None
    from etcdscope.tools.explain.paste.reading.evidence import PastedText
    from etcdscope.tools.explain.pasted import pasted

    found = pasted(PastedText.of(text))
    if found is None or found.name in situations():
        return found
    from etcdscope.tools.explain.failures import known_error_page
    from etcdscope.tools.explain.messages import known_message_page

    if found.name not in errors() and found.name not in messages():
        return None
    if found.is_tailored:  # it is more specific than the general page
        return found
    if found.name in errors():
        return known_error_page(found.name)
    return known_message_page(found.name, text)


def alike(word: str) -> tuple[str, ...]:
    from etcdscope.tools.explain.lookups import alike as names_alike

    return names_alike(word)
