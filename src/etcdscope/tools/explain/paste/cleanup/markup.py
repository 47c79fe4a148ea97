"""Strips the markup that email, chats, issue trackers and Ansible add to pasted text."""

import re
from typing import Final

from etcdscope.clients.etcd.logs.wrappings import unquote_json, unwrap_csv_row
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.cleanup.joined_lines import split_joined_lines

# Editors replace the quotes in JSON with typographic ones, and insert non-breaking spaces.
_TO_ASCII: Final = str.maketrans({"“": '"', "”": '"', "„": '"', "‘": "'", "’": "'", "\xa0": " "})
_ENTITIES: Final = {"&quot;": '"', "&#34;": '"', "&#39;": "'", "&lt;": "<", "&gt;": ">"}
_QUOTE: Final = regex(r"^(?>(?:>(?!=) ?)+)")
_EMPHASIS: Final = regex(r"\*\*(?=\S)([^*\n]++)(?<=\S)\*\*")
_STRING: Final = r'"(?>(?:[^"\\\n]++|\\.)*)"'
_ANSIBLE: Final = regex(rf'"(?:msg|stdout|stderr)": ({_STRING}?)')
# Pairs of a pattern and its replacement.
_REPLACEMENTS: Final = (
    (regex(r"\[(https?://[^\]\s\[]++)\]\(http[^)\s]{0,500}+\)"), r"\1"),  # a Markdown link
    (regex(r"(?:\^\[|\ufffd|\u241b)\[[\d;]*+m"), ""),  # an ANSI color code copied as text
    (regex(r"(?m)^(\S++ std\w++ )P (.*+)\n\S++ std\w++ F "), r"\1F \2"),  # a split CRI line
    (regex(r"(?m)^│ ?([^│\n]*+)│?$"), r"\1"),  # the frame of k9s and Terraform
)
_INDENTED_JSON: Final = regex(r"(?m)^\{\n(?>(?: [^\n]*+\n)+)\}")  # as jq prints it
_JSON_LIST_ITEM: Final = regex(rf"(?m)^ ++({_STRING}),?$")  # Ansible's stderr_lines
_INLINE_LIST: Final = regex(rf'"std(?:out|err)_lines": \[((?>(?:{_STRING}(?:, )?)+))\]?')
_ETCDCTL_LIST: Final = regex(r'(?m)^ ++"(?:peerURLs|errors)": \[$')  # lists that jq indents
_YAML_LIST_ITEM: Final = regex(r"(?m)^ ++- '((?>(?:[^'\n]++|'')*))'$")  # stderr_lines in YAML
_OUTPUT: Final = regex(rf'(?m)^ ++"(?:[\w.]{{1,80}}\.)?std(?:out|err)": ({_STRING}),?$')
_RESULT: Final = regex(r"(?:FAILED!|^(?:ok|changed): \[[^\]]++\]) => \{")
_ONE_CELL: Final = regex(r'"((?>(?:[^"]++|"")+))"')
# A JSON cell in a row that is tab-separated or has no timestamp.
_CSV: Final = regex(r'(?<![^,;\t\n])"(\{""(?>(?:[^"\n]++|"")*))"')


def strip_markup(text: str) -> str:
    """Return the text as the program wrote it."""
    lines = (
        _strip_markdown(line)
        for line in text.translate(_TO_ASCII).replace("\r\n", "\n").split("\n")
    )
    text = "\n".join(_unwrap_ansible(line) for line in lines if line is not None)
    # Ansible prints an output twice: as one string, and as a list of lines.
    text = _OUTPUT.sub("" if '_lines": [' in text else lambda match: unquote_json(match[1]), text)
    for entity, character in _ENTITIES.items():
        text = text.replace(entity, character)
    for pattern, replacement in _REPLACEMENTS:
        text = pattern.sub(replacement, text)
    text = _INDENTED_JSON.sub(_compact_json, text)
    if not _ETCDCTL_LIST.search(text):
        text = _JSON_LIST_ITEM.sub(lambda match: str(unquote_json(match[1])), text)
    text = _YAML_LIST_ITEM.sub(lambda match: match[1].replace("''", "'"), text)
    return "\n".join(split_joined_lines(_unwrap_csv(line)) for line in text.split("\n"))


def _unwrap_csv(line: str) -> str:
    """Return the message in a row of CSV."""
    if row := unwrap_csv_row(line):
        return row.text
    if single_cell := _ONE_CELL.fullmatch(line):
        return single_cell[1].replace('""', '"')
    return _CSV.sub(lambda match: " " + match[1].replace('""', '"'), line)


def _strip_markdown(line: str) -> str | None:
    """Return the line without Markdown, or None if it is only a code fence."""
    if line.lstrip("> ").startswith("```"):
        line = line.lstrip("> ").strip("`")
        return line if " " in line else None
    if "`" not in line and not line.startswith((">", "*")) and "**" not in line:
        return line
    return _EMPHASIS.sub(r"\1", _QUOTE.sub("", line)).strip("`")


def _unwrap_ansible(line: str) -> str:
    """Return the output of an Ansible task without its command, which may quote any error."""
    result = _RESULT.search(line)
    if result is None:  # only part of the result was copied
        literals = re.findall(_STRING, "".join(_INLINE_LIST.findall(line)))
        has_only_lists = literals and not _ANSIBLE.search(line)
        return (
            "\n".join(str(unquote_json(literal)) for literal in literals)
            if has_only_lists
            else line
        )
    outputs = [str(unquote_json(literal)) for literal in _ANSIBLE.findall(line, result.end())]
    task = line[: result.end()].removesuffix(" => {")
    return "\n".join((task, *filter(None, outputs))) if outputs else line


def _compact_json(match: re.Match[str]) -> str:
    return "".join(map(str.strip, match[0].split("\n"))) if '"msg"' in match[0] else match[0]
