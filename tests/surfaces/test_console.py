"""What standard output can take."""

from io import BytesIO, StringIO, TextIOWrapper

import pytest
from rich.text import Text

from etcdscope.model.text.printable import MAX_LINE_CHARS
from etcdscope.surfaces import symbols
from etcdscope.surfaces.console import Colour, open_console, print_lines, width_of
from etcdscope.surfaces.lines import fold, harmless, line
from etcdscope.surfaces.plain import is_plain, print_plain
from etcdscope.surfaces.spans import with_escapes, wrapped

LINE = Text.assemble(("✓ ", "bold green"), "m1 waits 412 ms · ♛ leader … ● ■ ▲ ◆ ★ ✚ ⬟ ▁█ − 水")


def printed(encoding: str, colour: Colour = "auto") -> str:
    raw = BytesIO()
    stream = TextIOWrapper(raw, encoding)
    print_lines(open_console(stream, colour), [LINE])
    return raw.getvalue().decode(encoding)


def test_what_the_encoding_lacks_becomes_a_likeness() -> None:
    assert printed("ascii") == "+ m1 waits 412 ms - > leader . o # ^ x * + @ .# - ?\n"


def test_utf8_is_left_as_it_is() -> None:
    assert printed("utf-8") == f"{LINE.plain}\n"


@pytest.mark.parametrize(
    "sign", [*symbols.MARKS, *symbols.LEVELS.values(), *symbols.SEVERITIES.values()]
)
def test_every_sign_has_a_likeness_of_one_letter(sign: symbols.Sign) -> None:
    assert len(symbols.ASCII[sign.shape]) == 1


def test_states_and_members_never_share_a_shape() -> None:
    states = {sign.shape for sign in (*symbols.LEVELS.values(), *symbols.SEVERITIES.values())}

    assert states.isdisjoint(sign.shape for sign in symbols.MARKS)


def test_a_pipe_has_no_width_and_no_colour(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("FORCE_COLOR", raising=False)
    console = open_console(StringIO())

    assert width_of(console) is None
    print_lines(console, [Text("long " * 60, style="red")])
    assert console.file.getvalue() == "long " * 60 + "\n"  # type: ignore[attr-defined]


@pytest.mark.parametrize("encoding", ["ascii", "utf-8"])
def test_a_pipe_gets_the_same_without_a_console(encoding: str) -> None:
    lines = [LINE, Text(), Text("long " * 60 + "\x1b[2J\ta\nb", style="red")]
    with_console, without = (TextIOWrapper(BytesIO(), encoding) for _ in range(2))

    print_lines(open_console(with_console, "never"), lines)
    print_plain(without, (harmless(one).plain for one in lines))

    assert without.buffer.getvalue() == with_console.buffer.getvalue()


@pytest.mark.parametrize("width", [None, 5, 23, 40, 61])
def test_spans_look_as_rich_prints_them(width: int | None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    body = (("水 is wide. " * 5, "bold"), (" a\x1b[2J\tb", "dim"), (" c", ""), ("d" * 50, "cyan"))
    stream = StringIO()

    print_lines(open_console(stream, "always"), fold([line("  1. ", *body)], width))

    ours = wrapped([("  1. ", ""), *body], width)
    assert list(map(with_escapes, ours)) == stream.getvalue().splitlines()


def test_a_pipe_is_plain_unless_colour_is_forced() -> None:
    assert is_plain(StringIO(), {})
    assert not is_plain(StringIO(), {"FORCE_COLOR": "1"})


def test_colour_may_be_asked_for_and_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "xterm-256color")
    monkeypatch.delenv("NO_COLOR", raising=False)

    assert "\x1b[1;32m" in printed("utf-8", "always")
    assert "\x1b[" not in printed("utf-8", "never")


def test_no_color_takes_the_colours_and_leaves_the_weight(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "xterm-256color")
    monkeypatch.setenv("NO_COLOR", "1")

    assert "32m" not in printed("utf-8", "always")
    assert "\x1b[1m" in printed("utf-8", "always")


def test_no_line_brings_what_a_terminal_obeys() -> None:
    raw = BytesIO()
    line = Text.assemble("m1\x1b[2J\n", ("✓ all is well\u202e", "bold"), " " * 5_000, "end")
    stream = TextIOWrapper(raw, "utf-8")  # which closes the other when it goes
    print_lines(open_console(stream, "never"), [line])
    printed = raw.getvalue().decode()

    assert printed.startswith("m1␛[2J␊✓ all is well� ")
    assert printed.endswith(" end\n")
    assert len(printed) == MAX_LINE_CHARS + 1
