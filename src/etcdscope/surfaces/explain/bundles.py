"""One answer for all of etcd's files in a support bundle."""

from collections.abc import Mapping

from etcdscope.etcd.logs.bundles import Bundle
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count, join_with_and
from etcdscope.paste.platform import detect_platform
from etcdscope.paste.reading.evidence import PastedText
from etcdscope.paste.reading.origins import read_text
from etcdscope.surfaces.explain.answers import for_platform
from etcdscope.surfaces.explain.page import TROUBLE, ManualPage
from etcdscope.surfaces.explain.pasted import pasted
from etcdscope.surfaces.explain.uneventful import nothing_wrong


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
    page = pasted(whole) or _without_fault(logs or texts)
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


def _without_fault(logs: Mapping[str, PastedText]) -> ManualPage:
    """Give the all-clear only if each log gets it by itself."""
    pages = {name: nothing_wrong(log) for name, log in logs.items()}
    for name, page in pages.items():
        if page and not page.clears_etcd:
            return replace(page, says=f"In {name}: {page.says}")
    lines = f"{count(sum(log.total for log in logs.values()))} lines of {join_with_and(logs)}"
    if all(pages.values()):
        says = f"Nothing in the {lines} needs attention."
        return ManualPage("nothing-wrong", TROUBLE, "harmless", says)
    says = f"The {lines} report no problem that etcdscope knows."
    return ManualPage("no-known-trouble", TROUBLE, "unknown", says)
