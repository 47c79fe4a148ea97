"""The last line of a view with its clickable key hints, and the help page."""

from collections.abc import Sequence
from typing import NamedTuple

from rich.style import Style
from rich.text import Text

from etcdscope.output.terminal.columns import Cell, columns
from etcdscope.output.terminal.lines import EMPTY, fold, line
from etcdscope.output.terminal.symbols import BLIND, CROWN, DIM, LEVELS, ROLES, SEVERITIES
from etcdscope.ui.top.headline import cut
from etcdscope.ui.top.row import Row, plain


class KeyHint(NamedTuple):
    """A key, a short description, and the action that it triggers."""

    key: str
    word: str
    action: str


def foot(keys: Sequence[KeyHint], width: int, say: str = "") -> Text:
    """Return the key hints, or a notice. The last two keys are always shown."""
    if say:
        return cut(Text(f" {say}", "bold cyan"), width)
    shown = list(keys)
    while len(shown) > 2 and 1 + sum(len(k.key) + len(k.word) + 3 for k in shown) > width:
        del shown[-3]  # help and quit stay
    text = Text(" ")
    for one in shown:
        text.append(one.key, Style(bold=True, meta={"@click": one.action}))
        text.append(f" {one.word}", Style(dim=True, meta={"@click": one.action}))
        text.append("  ")
    return cut(text, width)


_KEYS = (
    ("↑ ↓  j k", "move or scroll"),
    ("⏎, click", "open; copy a command to the clipboard"),
    ("esc", "back; clear the filter; return to the present"),
    ("tab, m", "switch between incidents and members"),
    ("r", "runbook of the selected incident"),
    ("e", "explain its cause: signals, thresholds, similar causes"),
    ("c", "next chart; in an incident, copy the command"),
    ("+ -", "charts of the last 1, 5, 15 or 60 minutes"),
    ("g", "database usage by resource and namespace, largest values"),
    ("b", "blind spots and their remedies"),
    ("/", "filter, for example by cause, member, open, resolved or critical"),
    ("t", "freeze the view and go back in time; again: return to the present"),
    ("← →", "one second back or forward; with shift, or [ and ], ten"),
    ("p n", "previous or next event"),
    ("q", "quit"),
)


def help_page(width: int) -> list[Row]:
    states = [
        (LEVELS["ok"], "healthy, or resolved"),  # type: ignore[index]  # a StrEnum is its word
        *((sign, str(severity)) for severity, sign in SEVERITIES.items()),
        (BLIND, "blind spot"),
    ]
    roles = [f"{sign} {role}" for role, sign in ROLES.items()]
    keys: list[list[Cell]] = [[(key, "bold"), says] for key, says in _KEYS]
    symbols: list[list[Cell]] = [[(sign.shape, sign.style), say] for sign, say in states]
    symbols.append([("roles", DIM), ", ".join(roles)])
    lines = [
        line(" ", ("keys", "bold")),
        *columns(keys, indent=3, min_widths=[8], wrap_from=1),
        EMPTY,
        line(" ", ("symbols", "bold")),
        *columns(symbols, indent=3, min_widths=[8], wrap_from=1),
    ]
    lines += [
        EMPTY,
        line(" ", ("columns", "bold")),
        line(
            "   ",
            f"{CROWN} is the leader. INDEX is the committed index. LAG is how many entries a member"
            " is behind the highest index. FSYNC and COMMIT are the 99th percentiles of"
            " the last 15 s. RTT is the leader's smoothed measurement of the round trip to the"
            " member, about half a minute late; it is left out while reads prove it wrong. QUOTA"
            " is the share of the database quota in use. RESPONSE is the response time to"
            " etcdscope. Requests, errors and watchers are totals of the members that respond, and"
            " include etcdscope's own requests. Read is the slowest member's last linearizable"
            " read. Write p99 needs etcd 3.7, or --metrics=extensive.",
        ),
    ]
    return plain(*fold(lines, min(width - 2, 100)))
