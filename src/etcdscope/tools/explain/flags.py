"""Pages of the server's flags."""

from functools import cache

from etcdscope.core.reference import flags, messages, situations, terms
from etcdscope.core.reference.entries import FlagEntry
from etcdscope.core.runbooks.advice import advise
from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.messages import line_page
from etcdscope.tools.explain.page import ManualPage, entry_page

_FLAG = regex(r"(?:- )?--?([a-z][\w-]+)(?:[= ]\S*)?")
_VARIABLE = regex(r"ETCD_([A-Z_]+)(?:=\S*)?")
# As in a configuration file. One word, such as "name", could be anything.
_KEY = regex(r"([a-z]+(?:-[a-z]+)+)(?:(?:=|: )\S*)?")
_OLDEST = "3.4"  # the table says nothing of earlier releases


def flag_page(text: str) -> ManualPage | None:
    """Return the page of a flag, its variable or its key, with or without a value."""
    if flag := _FLAG.fullmatch(text):
        return _page(flag[1]) or _refusal(flag[1])
    if variable := _VARIABLE.fullmatch(text):
        name = variable[1].lower().replace("_", "-")
        return _page(name) or _refusal(name)
    key = _KEY.fullmatch(text)
    found = _page(key[1]) if key else None
    is_taken = found and any(text in table() for table in (terms, messages, situations))
    return None if is_taken else found


@cache
def flag_entries() -> dict[str, FlagEntry]:
    """Return the entry of each flag, also of those that share one."""
    return {name: entry for entry in flags().values() for name in entry.defaults}


def _refusal(name: str) -> ManualPage | None:
    """Return what etcd says of a flag that some of its releases do not know."""
    found = line_page(f"flag provided but not defined: -{name}")
    if not found or not found.name.endswith(f" -{name}"):
        return None
    successor = name.removeprefix("experimental-")
    return replace(found, see=(f"--{successor}",)) if successor in flag_entries() else found


def _page(name: str) -> ManualPage | None:
    entry = flag_entries().get(name)
    if entry is None:
        return None
    refusal = _refusal(name)
    defaults = {flag: _default(value) for flag, value in entry.defaults.items()}
    facts = {
        "Default": defaults.pop(name),
        "Goes with": "; ".join(f"--{flag} (default: {value})" for flag, value in defaults.items()),
        "Pitfall": entry.trap,
        "Releases": refusal.says if refusal else "",
        "Variable": f"ETCD_{name.upper().replace('-', '_')}",
        "Source": entry.source,
    }
    page = entry_page(entry, f"--{name}", "flag", "etcd", facts, see=entry.see)
    if refusal is None:
        return page
    written = (
        *page.written,
        Step("If etcd does not know the flag:", heading=True),
        *refusal.written,
    )
    return replace(page, runbook=advise(written), written=written, see=(*page.see, refusal.name))


def _default(value: str | dict[str, str]) -> str:
    by_release = {_OLDEST: value} if isinstance(value, str) else value
    return ", but ".join(
        (one or "not set") + ("" if release == _OLDEST else f" since {release}")
        for release, one in by_release.items()
    )
