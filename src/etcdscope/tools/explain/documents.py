"""The answer to a manifest, to alerting rules or to a script."""

from typing import Final

from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.tools.explain import mentioned
from etcdscope.tools.explain.configuration import configuration_page
from etcdscope.tools.explain.page import TROUBLE, ManualPage
from etcdscope.tools.explain.paste.reading.documents import Document, DocumentKind, document_in
from etcdscope.tools.explain.paste.reading.evidence import PastedText
from etcdscope.tools.explain.pasted import pasted

_NOUNS: Final[dict[DocumentKind, str]] = {
    "manifest": "a Kubernetes manifest",
    "rules": "a file of Prometheus rules",
    "unit": "a systemd unit",
    "script": "a script",
    "configuration": "a configuration file",
}
_CHECK: Final = Step("Check whether the cluster is healthy.", "etcdscope check")
_AUDIT_RULES: Final = Step("Find mistakes and gaps in the rules.", "etcdscope rules audit FILE")
_OUTDATED: Final = "Possible: these messages may be outdated."


def document_page(evidence: PastedText) -> ManualPage | None:
    """Return what a document is, or what its status reports. None if the text is no document."""
    if not (document := document_in(evidence)):
        return None
    if reported := _reported_fault(document, evidence.runs_in):
        return reported
    if settings := configuration_page(evidence):
        return pasted(_without_comments(evidence)) or settings
    text = evidence.head.decode(errors="replace")
    if document.kind == "rules" and text.count("expr:") == 1 and (alert := mentioned(text)):
        return alert
    says = f"This is {_NOUNS[document.kind]}, not a log. It reports no fault that etcdscope knows."
    step = _AUDIT_RULES if document.kind == "rules" else _CHECK
    return ManualPage("not-a-log", TROUBLE, "unknown", says, runbook=(step,))


def _reported_fault(document: Document, runs_in: str) -> ManualPage | None:
    page = pasted(PastedText.of(document.reports, runs_in))
    if page is None or page.family != "etcd":
        return None
    if document.is_history:
        return replace(page, confidence="possible", facts={**page.facts, "Sure": _OUTDATED})
    return page


def _without_comments(evidence: PastedText) -> PastedText:
    lines = evidence.head.decode(errors="replace").splitlines()
    return PastedText.of("\n".join(line.partition("#")[0] for line in lines), evidence.runs_in)
