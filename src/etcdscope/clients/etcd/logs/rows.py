"""Finds the log line in a row of a CSV file, as Kibana, Grafana, CloudWatch or Splunk export it.

Long input is read line by line, and users often omit the header. Each row must therefore be
recognized on its own: one of its first cells contains only a timestamp.
"""

import re
from typing import Final

from etcdscope.model.text.regex import regex

# Atomic groups, because Python before 3.11.5 mismatches possessive ones such as (?:…)?+.
_QUOTED: Final = r'"(?>(?:[^"]++|"")*)"'
_TIME: Final = r"""
    (?:\d{4}-\d\d-\d\d[T\ ]|\d{1,4}[/.]\d\d?[/.]\d{2,4}\ |[A-Z][a-z]{2}\ \d\d?,\ \d{4}\ (?:@\ )?)
    \d\d?:\d\d:\d\d(?>\.\d++|,\d{3}(?!\d)|)(?>\ ?(?:[AP]M|UTC|Z|[+-]\d\d:?\d\d)|)
    |1\d{9}(?>(?:\d{3}){0,3})                                               # since 1970
"""
_ROW: Final = regex(
    rf"""
    (?:(?:{_QUOTED}|[^,;"{{]*+)[,;]){{0,6}}?
    (?P<quote>"?)(?P<time>{_TIME})(?P=quote)(?P<separator>[,;]|\r?$)
    """,
    re.VERBOSE,
)
# The closing quote is missing where the message ends with a line break.
_CELLS: Final = {
    separator: regex(rf'"((?>(?:[^"]++|"")*))"?|([^{separator}]++)') for separator in ",;"
}


def split_csv_row(line: str) -> tuple[str, list[str]]:
    """Return the timestamp and the other cells of a row, or ("", []) if it is not a log row."""
    row = _ROW.match(line)
    if row is None:
        return "", []
    before, after = line[: row.start("quote")], line[row.end() :].rstrip()
    if row["time"].isdigit() and " " in before:  # a number in a list
        return "", []
    separator = row["separator"].strip() or before[-1:]
    matches = _CELLS[separator].findall(before + after) if separator else []
    return row["time"], [plain or quoted.replace('""', '"') for quoted, plain in matches]
