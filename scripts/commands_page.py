"""Generates docs/commands.md from the commands' definitions: python -m scripts.commands_page"""

import inspect
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from cyclopts import App, Argument

from etcdscope.cli.command_tree import OF_THE_LAB, app, use_docstring
from etcdscope.cli.examples import examples_of
from scripts.site.github_markdown import slug

PAGE = Path(__file__).parents[1] / "docs" / "commands.md"
HEAD = """\
# Command reference

`make docs` generates this document from the code. `etcdscope COMMAND --help` prints the same
information, and [usage.md](usage.md) has more examples."""
# cyclopts' groups for the flags that belong to one command.
OWN_GROUPS = ("Arguments", "Parameters")


class FlagGroup(NamedTuple):
    name: str
    rows: tuple[str, ...]


def commands(parent: App = app, path: str = "etcdscope") -> Iterator[tuple[str, App]]:
    for name in parent:
        if name.startswith("-") or name in OF_THE_LAB or not parent[name].show:
            continue
        if parent[name].default_command:
            yield f"{path} {name}", parent[name]
        yield from commands(parent[name], f"{path} {name}")


def row(argument: Argument) -> str:
    text = " ".join((argument.parameter.help or "").split())
    if choices := argument.get_choices():
        text += f" One of: {', '.join(choices)}."
    default = argument.field_info.default
    if default and isinstance(default, str | int | float):
        text += f" Default: `{default}`."
    names = ", ".join(f"`{name}`" for name in argument.names)
    escaped = text.strip().replace("|", r"\|").replace("<", "&lt;")
    return f"| {names} | {escaped} |"


def flag_groups(command: App) -> list[FlagGroup]:
    rows = defaultdict[str, list[str]](list)
    for argument in command.assemble_argument_collection(parse_docstring=True):
        if argument.show:
            rows[argument.parameter.group[0].name].append(row(argument))
    return [FlagGroup(name, tuple(lines)) for name, lines in rows.items()]


def table(rows: tuple[str, ...]) -> str:
    return "\n".join(("| flag or argument | meaning |", "|---|---|", *rows))


def link(heading: str) -> str:
    return f"[{heading}](#{slug(heading)})"


def page() -> str:
    groups = {name: flag_groups(command) for name, command in commands()}
    shared: dict[str, FlagGroup] = {}
    for group, uses in Counter(one for each in groups.values() for one in each).most_common():
        if uses > 1 and group.name not in OWN_GROUPS:
            shared.setdefault(group.name, group)

    blocks = [HEAD]
    for name, command in commands():
        use_docstring(command)
        blocks += [f"## {name}", inspect.cleandoc(command.help)]
        blocks.append("\n".join(("```", *examples_of(name.split()[1:], "etcdscope"), "```")))
        if command.help_epilogue:
            blocks.append(command.help_epilogue)
        rows = [line for group in groups[name] for line in group.rows]
        common = [group for group in shared.values() if set(group.rows) <= set(rows)]
        if own := [line for line in rows if not any(line in group.rows for group in common)]:
            blocks.append(table(tuple(own)))
        if links := [link(group.name) for group in common]:
            blocks.append(f"Shared flags: {'; '.join(links)}.")
    blocks.append("## Shared flags")
    for group in shared.values():
        blocks += [f"### {group.name}", table(group.rows)]
    return "\n\n".join(blocks) + "\n"


if __name__ == "__main__":
    PAGE.write_text(page())
