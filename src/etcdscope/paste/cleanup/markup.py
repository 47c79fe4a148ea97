"""Takes away what mails, chats, issue trackers and Ansible put around and into a pasted text."""

import re
from typing import Final

from etcdscope.etcd.logs.wrappings import of_row, unquoted
from etcdscope.model.regex import regex
from etcdscope.paste.cleanup.joined_lines import parted

# Typographic quotes, which editors make of those in JSON; spaces that do not break.
_PLAIN: Final = str.maketrans({"“": '"', "”": '"', "„": '"', "‘": "'", "’": "'", "\xa0": " "})
_ENTITIES: Final = {"&quot;": '"', "&#34;": '"', "&#39;": "'", "&lt;": "<", "&gt;": ">"}
_QUOTE: Final = regex(r"^(?>(?:>(?!=) ?)+)")
_EMPHASIS: Final = regex(r"\*\*(?=\S)([^*\n]++)(?<=\S)\*\*")
_STRING: Final = r'"(?>(?:[^"\\\n]++|\\.)*)"'
_ANSIBLE: Final = regex(rf'"(?:msg|stdout|stderr)": ({_STRING}?)')
# Each pattern, and what stays of it.
_REWRITTEN: Final = (
    (regex(r"\[(https?://[^\]\s\[]++)\]\(http[^)\s]{0,500}+\)"), r"\1"),  # Markdown's link
    (regex(r"(?:\^\[|\ufffd|\u241b)\[[\d;]*+m"), ""),  # a colour that was copied as text
    (regex(r"(?m)^(\S++ std\w++ )P (.*+)\n\S++ std\w++ F "), r"\1F \2"),  # CRI's two parts
    (regex(r"(?m)^│ ?([^│\n]*+)│?$"), r"\1"),  # the frame of k9s and Terraform
)
_INDENTED: Final = regex(r"(?m)^\{\n(?>(?: [^\n]*+\n)+)\}")  # by jq
_LISTED: Final = regex(rf"(?m)^ ++({_STRING}),?$")  # Ansible's stderr_lines
_IN_ONE_LINE: Final = regex(rf'"std(?:out|err)_lines": \[((?>(?:{_STRING}(?:, )?)+))\]?')
_OF_ETCDCTL: Final = regex(r'(?m)^ ++"(?:peerURLs|errors)": \[$')  # lists that jq indents
_YAML: Final = regex(r"(?m)^ ++- '((?>(?:[^'\n]++|'')*))'$")  # the same in YAML
_OUTPUT: Final = regex(rf'(?m)^ ++"(?:[\w.]{{1,80}}\.)?std(?:out|err)": ({_STRING}),?$')
_RESULT: Final = regex(r"(?:FAILED!|^(?:ok|changed): \[[^\]]++\]) => \{")
_ONE_CELL: Final = regex(r'"((?>(?:[^"]++|"")+))"')
# JSON in a row that has tabs, or no time.
_CSV: Final = regex(r'(?<![^,;\t\n])"(\{""(?>(?:[^"\n]++|"")*))"')


def unmarked(text: str) -> str:
    """Return the text as the program wrote it."""
    lines = (_line(line) for line in text.translate(_PLAIN).replace("\r\n", "\n").split("\n"))
    text = "\n".join(_of_ansible(line) for line in lines if line is not None)
    # Ansible prints an output twice: as one string, and as a list of lines.
    text = _OUTPUT.sub("" if '_lines": [' in text else lambda found: unquoted(found[1]), text)
    for entity, character in _ENTITIES.items():
        text = text.replace(entity, character)
    for pattern, kept in _REWRITTEN:
        text = pattern.sub(kept, text)
    text = _INDENTED.sub(_compact, text)
    if not _OF_ETCDCTL.search(text):
        text = _LISTED.sub(lambda found: str(unquoted(found[1])), text)
    text = _YAML.sub(lambda found: found[1].replace("''", "'"), text)
    return "\n".join(parted(_cell(line)) for line in text.split("\n"))


def _cell(line: str) -> str:
    """Return the message in a row of CSV."""
    if row := of_row(line):
        return row.text
    if alone := _ONE_CELL.fullmatch(line):
        return alone[1].replace('""', '"')
    return _CSV.sub(lambda found: " " + found[1].replace('""', '"'), line)


def _line(line: str) -> str | None:
    """Return one line without Markdown; None if it only opens or closes a block of code."""
    if line.lstrip("> ").startswith("```"):
        line = line.lstrip("> ").strip("`")
        return line if " " in line else None
    if "`" not in line and not line.startswith((">", "*")) and "**" not in line:
        return line
    return _EMPHASIS.sub(r"\1", _QUOTE.sub("", line)).strip("`")


def _of_ansible(line: str) -> str:
    """Return what a task's command printed. The command itself may quote any error."""
    result = _RESULT.search(line)
    if result is None:  # only a part of it was copied
        listed = re.findall(_STRING, "".join(_IN_ONE_LINE.findall(line)))
        is_all = listed and not _ANSIBLE.search(line)
        return "\n".join(str(unquoted(one)) for one in listed) if is_all else line
    said = [str(unquoted(one)) for one in _ANSIBLE.findall(line, result.end())]
    task = line[: result.end()].removesuffix(" => {")
    return "\n".join((task, *filter(None, said))) if said else line


def _compact(found: re.Match[str]) -> str:
    return "".join(map(str.strip, found[0].split("\n"))) if '"msg"' in found[0] else found[0]
