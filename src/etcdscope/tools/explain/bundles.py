"""One answer for all of etcd's files in a support bundle."""

from collections.abc import Mapping
from typing import Final

from etcdscope.clients.etcd.logs.bundles import Bundle
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count, join_with_and
from etcdscope.tools.explain.answers import for_platform
from etcdscope.tools.explain.page import TROUBLE, ManualPage
from etcdscope.tools.explain.paste.platform import detect_platform
from etcdscope.tools.explain.paste.reading.evidence import PastedText
from etcdscope.tools.explain.paste.reading.origins import read_text
from etcdscope.tools.explain.pasted import pasted
from etcdscope.tools.explain.uneventful import nothing_wrong

_NO_KNOWN_TROUBLE: Final = "no-known-trouble"


def bundle_page(bundle: Bundle, logs: Mapping[str, PastedText], runs_in: str = "") -> ManualPage:
    """Return the worst problem in the members' ``logs`` and in the bundle's status files."""
    statuses = {
        f"the status of {name}" if name in logs else name: read_text(text)
        for name, text in bundle.statuses().items()
    }
    texts = {**logs, **statuses}
    known = runs_in or bundle.platform
    detected = (found for found in map(detect_platform, texts.values()) if found[0])
    platform, guessed = (known, False) if known else next(detected, ("", False))
    for text in texts.values():
        text.runs_in, text.is_etcd_log = platform, True
    status_pages = {name: page for name, text in statuses.items() if (page := pasted(text))}
    healthy = {name: page for name, page in status_pages.items() if page.clears_etcd and logs}
    whole = PastedText.of_members({name: texts[name] for name in texts if name not in healthy})
    settings = {file.path for file in bundle.files if file.kind == "settings"}
    is_complete = not bundle.skipped and statuses.keys() <= status_pages.keys() | settings
    page = pasted(whole) or _without_fault(logs or texts, is_complete=is_complete)
    if bundle.skipped and (page.clears_etcd or page.over or page.name == _NO_KNOWN_TROUBLE):
        page = _incomplete(page, len(bundle.skipped))
    facts = {
        "Status": " ".join(dict.fromkeys(one.says for one in healthy.values())),
        "Members": ", ".join(bundle.logs()),
    }
    page = replace(
        page,
        facts={**page.facts, **{title: fact for title, fact in facts.items() if fact}},
        read=tuple(file.path for file in bundle.files),
        skipped=bundle.skipped,
    )
    return for_platform(page, next(iter(texts.values())), platform, guessed=guessed)


def _incomplete(page: ManualPage, unread: int) -> ManualPage:
    """Withhold the all-clear: the fault may be in what was not read."""
    files = "1 file was" if unread == 1 else f"{count(unread)} files were"
    family = "unknown" if page.clears_etcd else page.family
    return replace(page, says=f"{files} not read, and may show a fault. {page.says}", family=family)


def _without_fault(logs: Mapping[str, PastedText], *, is_complete: bool) -> ManualPage:
    """Give the all-clear only if all was read and understood, and each log gets it by itself."""
    pages = {name: nothing_wrong(log) for name, log in logs.items()}
    for name, page in pages.items():
        if page and not page.clears_etcd:
            return replace(page, says=f"In {name}: {page.says}")
    lines = f"{count(sum(log.total for log in logs.values()))} lines of {join_with_and(logs)}"
    if is_complete and all(pages.values()):
        says = f"Nothing in the {lines} needs attention."
        return ManualPage("nothing-wrong", TROUBLE, "harmless", says)
    says = f"The {lines} report no problem that etcdscope knows."
    return ManualPage(_NO_KNOWN_TROUBLE, TROUBLE, "unknown", says)
