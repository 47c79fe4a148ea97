"""Restores the line breaks that a chat or an issue tracker has removed."""

import re
from collections.abc import Iterator
from typing import Final

from etcdscope.model.text.regex import regex

# The start of a log line or of an etcdctl line. The group ``end`` can also match inside a message.
_LINE_START: Final = regex(
    r"""(?<!\S)(?:
    (?P<json>\{"level":)
    |[A-Z][a-z]{2}\ [\ \d]?\d\ \d\d:\d\d:\d\d[.\d]*+\ [\w.\-]++\ [\w.@/\-]++(?:\[\d++\])?:
    |\d{4}-\d\d-\d\dT[\d:.+\-Z]++\s++(?:std(?:out|err)\ [FP]\ |(?i:info|warn|error|fatal|panic)\s)
    |(?:raft|\[)?\d{4}[-/]\d\d[-/]\d\d\ \d\d:\d\d:\d\d[.,\d]*+(?:\ [+-]\d\d:\d\d)?\]?\ ?
        (?:[A-Z]\ \||\[[A-Za-z]++\]|[A-Z]{4,8}\b)                   # capnslog, clients
    |[IWEF]\d{4}\ \d\d:\d\d:\d\d\.\d                                # klog
    |time="\d{4}-|(?:INFO|WARN|ERRO|FATA)\[\d                       # logrus
    |etcd\ \d\d:\d\d:\d\d\.\d\d\s                                   # Bitnami
    |goroutine\ \d++\ \[
    |[\w.:/\-\[\]]++(?:\ is\ (?:healthy:\ success|unhealthy:\ failed)|,\ [0-9a-f]{12,16},\ \d\.)
    |[0-9a-f]{12,16},\ (?:un)?started,
    |[0-9a-f]{12,16}(?:\[unstarted\])?:\ (?:name|peerURLs)=|member\ [0-9a-f]{12,16}\ is\s     # v2
    |(?P<end>(?:panic|fatal\ error|Error):\s|Failed\ to\ )
    )""",
    re.VERBOSE,
)
_GO_CALL: Final = r"[\w/\-]++\.[\w./\-]*+(?:\(\*\w++\)[\w.]++)?\((?:0x|\{0x|\.\.\.|\))"
# For other outputs: the start of a row, and the number of matches that identifies the output.
_ROW_STARTS: Final = (
    (r"# (?:HELP|TYPE) \w|(?:etcd|process|grpc|go)_\w++(?:\{[^{}]*+\})? [\d\-N]", 2),  # metrics
    (r"histogram_quantile\(|\{\w++=[^{}]*+\} ++(?:\| |=> )?\d", 2),  # a query and its result
    (r"NAME +(?:READY|STATUS) |\S++ ++(?:\d++/\d++ ++[A-Z]|(?:Not)?Ready[ ,])", 2),  # kubectl
    (rf"panic: |goroutine \d++ \[|\[signal |/[^\s:]++(?<=\.go):\d|{_GO_CALL}", 2),  # Go's stack
    (r'(?<!\[ )(?:\[ ?)?\{ ?"(?:[Ee]ndpoint|header)":', 1),  # etcdctl's JSON
    (r"[\w./\-]++:(?://[\w.\-]++:)?\d++, \d++(?:, \d++)?(?!\S)|Error: context", 2),  # hashkv
    (r"Failed to get the (?:status|hash) of endpoint ", 1),
)
_ESCAPE: Final = regex(r"\\.")
_ZERO_DIGITS: Final = str.maketrans("123456789", "000000000")
_BOX_TO_ASCII: Final = str.maketrans("┌┬┐├┼┤└┴┘─│", "+++++++++-|")
_BORDER: Final = regex(r"(?<!\S)(\+(?>(?:-++\+)+))(?!\S)")
_MAX_PREFIX_CHARS: Final = 160


def split_joined_lines(line: str) -> str:
    """Insert a line break between joined lines. Most input is returned unchanged."""
    is_table = "-+ |" in line or "┐ │" in line
    lines = _split_table(line.translate(_BOX_TO_ASCII)) if is_table else [line]
    return "\n".join(_split_rows(log_line) for part in lines for log_line in _split_log_lines(part))


def _split_rows(line: str) -> str:
    """Split a command's output into rows, unless it is quoted inside a log message."""
    if '"level"' in line or "level=" in line:
        return line
    for row_start, min_matches in _ROW_STARTS:
        if len(re.findall(rf"(?<!\S)(?:{row_start})", line)) >= min_matches:
            line = re.sub(rf"(?<=\S) ++(?={row_start})", "\n", line)
    return line


def _split_log_lines(line: str) -> list[str]:
    matches = list(_line_starts(line))
    if not matches:
        return [line]
    has_several_lines = sum(not match["end"] for match in matches) > 1
    prefix = line[: matches[0].start()].translate(_ZERO_DIGITS)[-_MAX_PREFIX_CHARS:]
    lines, start, previous = list[str](), 0, matches[0]
    if has_several_lines and prefix.strip() and line.translate(_ZERO_DIGITS).count(prefix) == 1:
        start = previous.start()  # the leading text is a line in another format, not a prefix
        lines.append(line[:start].rstrip())
    for match in matches[1:]:
        offset = match.start()
        if _continues_line(line, previous, match, has_several_lines=has_several_lines):
            previous = match
            continue
        if line[max(offset - len(prefix), start) : offset].translate(_ZERO_DIGITS) == prefix:
            offset -= len(prefix)  # every line has this prefix
        lines.append(line[start:offset].rstrip())
        start, previous = offset, match
    return [*lines, line[start:]]


def _continues_line(
    line: str, previous: re.Match[str], match: re.Match[str], *, has_several_lines: bool
) -> bool:
    """Return whether ``match`` continues the previous line, after its prefix or as a quotation."""
    between = line[previous.end() : match.start()].strip()
    if not between or between.endswith((":", "=")):
        return True
    crash = match[0].startswith(("panic", "fatal")) and (has_several_lines or between.endswith(")"))
    return bool(match["end"]) and not (crash or between.endswith("}"))


def _line_starts(line: str) -> Iterator[re.Match[str]]:
    """Yield the line starts that are outside quoted strings.

    A JSON record always starts a line, because a pager may have truncated the previous string.
    """
    quotes = start = 0
    for match in _LINE_START.finditer(line):
        quotes += _ESCAPE.sub("", line[start : match.start()]).count('"')
        start = match.start()
        if match["json"] or not quotes % 2:
            quotes = 0
            yield match


def _split_table(line: str) -> Iterator[str]:
    """Yield the rows of a table. Cells may be empty, so the border gives the column count."""
    first, *rest = _BORDER.split(line)
    yield first
    for border, rows in zip(rest[::2], rest[1::2], strict=True):
        yield border
        bars, pieces = border.count("+"), rows.split("|")
        for index in range(1, len(pieces) - 1, bars):
            yield f"|{'|'.join(pieces[index : index + bars - 1])}|"
        yield from filter(str.strip, pieces[-1:])
