"""A manual page."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from msgspec import Struct, field, structs

from etcdscope.model.incident import Step

if TYPE_CHECKING:
    from etcdscope.core.reference.entries import Entry


TROUBLE: Final = "trouble"  # the kind of page that answers a pasted text
NOT_UNDERSTOOD: Final = "not-understood"  # the name of such a page without a known cause
# Titles of facts: how etcd runs, or what the commands assume because that is not known.
RUNS_IN, COMMANDS = "Runs in", "Commands"
NOT_KNOWN: Final = "Not known"  # serious lines that the answer does not explain
_STEP_FIELDS: Final = ("say", "run", "branch", "destructive", "heading")  # printed with --json
_INTERNAL_FIELDS: Final = ("written", "implied_platforms", "is_tailored")


class ManualPage(Struct, frozen=True):
    """One manual page. ``kind``: cause, signal, metric, error, code, message, alert, flag,
    word, or trouble, which a pasted text shows.

    ``facts``: text by title. ``because``: reasons, the likeliest first. ``isnt``: what people
    mistake it for. ``causes``: ids of causes that lead to it. ``instead``: look-alikes, and how to
    distinguish them. ``lines``: those of a pasted text that show the trouble. ``platforms``:
    those that the text or its explanation mentions. ``cause``: the id of a situation's fault.
    """

    name: str
    kind: str
    family: str
    says: str
    facts: Mapping[str, str] = field(default_factory=dict)
    impact: str = ""
    runbook: tuple[Step, ...] = ()
    explains: tuple[str, ...] = ()
    explained_by: tuple[str, ...] = ()
    needs: tuple[str, ...] = ()
    used_by: tuple[str, ...] = ()
    because: tuple[str, ...] = ()
    isnt: str = ""
    causes: tuple[str, ...] = ()
    instead: Mapping[str, str] = field(default_factory=dict)
    see: tuple[str, ...] = ()
    lines: tuple[str, ...] = ()
    platforms: tuple[str, ...] = ()
    cause: str = ""
    confidence: str = ""  # certain, likely or possible; empty unless a text was diagnosed
    over: bool = False
    read: tuple[str, ...] = ()  # the files or sections that were selected from the input
    skipped: Mapping[str, str] = field(default_factory=dict)  # why a bundle's file was not read
    written: tuple[Step, ...] = ()  # the runbook before its procedures were expanded
    implied_platforms: tuple[str, ...] = ()  # the platforms that the entry declares
    is_tailored: bool = False  # whether a pasted text has changed the entry's explanation

    @property
    def clears_etcd(self) -> bool:
        """Return whether a trouble is harmless, or that of another program."""
        return self.family in ("harmless", "other")

    def object(self) -> dict[str, object]:
        """Return the output of ``explain --json``, without empty fields."""
        runbook = [{name: getattr(step, name) for name in _STEP_FIELDS} for step in self.runbook]
        found = structs.asdict(self) | {"runbook": runbook}
        shown = {
            name: value for name, value in found.items() if value and name not in _INTERNAL_FIELDS
        }
        return shown | ({"over": self.over} if self.confidence else {})


def releases(since: str | None, until: str | None) -> str:
    """Return which releases have something: since 3.5 until 3.6."""
    return " ".join(filter(None, (since and f"since {since}", until and f"until {until}")))


def entry_page(
    entry: "Entry",
    name: str,
    kind: str,
    family: str,
    facts: Mapping[str, str],
    **more: Any,  # noqa: ANN401  # other fields of the page
) -> ManualPage:
    """Return the page of an entry of ``reference``, without empty facts."""
    from etcdscope.core.reference import steps  # the page of a cause does not need it
    from etcdscope.core.runbooks.advice import advise

    written = more.pop("runbook", None) or steps(entry.steps)
    of_entry: dict[str, Any] = {
        "runbook": advise(written),
        "written": written,
        "because": entry.because,
        "isnt": entry.is_not,
        "causes": entry.causes,
        "instead": getattr(entry, "instead", {}),
        "implied_platforms": getattr(entry, "platforms", ()),
    }
    known = {title: fact for title, fact in facts.items() if fact}
    return ManualPage(name, kind, family, entry.means, known, **(of_entry | more))
