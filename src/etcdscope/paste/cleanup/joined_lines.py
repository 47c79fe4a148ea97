"""Gives back their line breaks to lines that a chat or an issue tracker has run together."""

import re
from collections.abc import Iterator
from typing import Final

from etcdscope.model.regex import regex

# How a line of a log or of etcdctl begins. An ``end`` is also found within messages.
_BEGINS: Final = regex(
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
_CALL: Final = r"[\w/\-]++\.[\w./\-]*+(?:\(\*\w++\)[\w.]++)?\((?:0x|\{0x|\.\.\.|\))"
# How a row of another output begins, and how many of them show that a line is that output.
_ROWS: Final = (
    (r"# (?:HELP|TYPE) \w|(?:etcd|process|grpc|go)_\w++(?:\{[^{}]*+\})? [\d\-N]", 2),  # metrics
    (r"histogram_quantile\(|\{\w++=[^{}]*+\} ++(?:\| |=> )?\d", 2),  # a query and its result
    (r"NAME +(?:READY|STATUS) |\S++ ++(?:\d++/\d++ ++[A-Z]|(?:Not)?Ready[ ,])", 2),  # kubectl
    (rf"panic: |goroutine \d++ \[|\[signal |/[^\s:]++(?<=\.go):\d|{_CALL}", 2),  # Go's stack
    (r'(?<!\[ )(?:\[ ?)?\{ ?"(?:[Ee]ndpoint|header)":', 1),  # etcdctl's JSON
    (r"[\w./\-]++:(?://[\w.\-]++:)?\d++, \d++(?:, \d++)?(?!\S)|Error: context", 2),  # hashkv
    (r"Failed to get the (?:status|hash) of endpoint ", 1),
)
_ESCAPE: Final = regex(r"\\.")
_DIGITS: Final = str.maketrans("123456789", "000000000")
_BOX: Final = str.maketrans("┌┬┐├┼┤└┴┘─│", "+++++++++-|")
_BORDER: Final = regex(r"(?<!\S)(\+(?>(?:-++\+)+))(?!\S)")
_LONGEST_PREFIX: Final = 160


def parted(line: str) -> str:
    """Return the lines that were run together in this one; most often it is only one."""
    is_table = "-+ |" in line or "┐ │" in line
    lines = _table(line.translate(_BOX)) if is_table else [line]
    return "\n".join(_rows(one) for part in lines for one in _of_log(part))


def _rows(line: str) -> str:
    """Return the rows of an output. Within the message of a log, they are only quoted."""
    if '"level"' in line or "level=" in line:
        return line
    for begins, least in _ROWS:
        if len(re.findall(rf"(?<!\S)(?:{begins})", line)) >= least:
            line = re.sub(rf"(?<=\S) ++(?={begins})", "\n", line)
    return line


def _of_log(line: str) -> list[str]:
    found = list(_unquoted(line))
    if not found:
        return [line]
    several = sum(not one["end"] for one in found) > 1
    prefix = line[: found[0].start()].translate(_DIGITS)[-_LONGEST_PREFIX:]
    done, start, opened = list[str](), 0, found[0]
    if several and prefix.strip() and line.translate(_DIGITS).count(prefix) == 1:
        start = opened.start()  # no prefix, but a line of another form
        done.append(line[:start].rstrip())
    for one in found[1:]:
        at = one.start()
        if _goes_on(line, opened, one, several=several):
            opened = one
            continue
        if line[max(at - len(prefix), start) : at].translate(_DIGITS) == prefix:
            at -= len(prefix)  # each line has it
        done.append(line[start:at].rstrip())
        start, opened = at, one
    return [*done, line[start:]]


def _goes_on(line: str, opened: re.Match[str], one: re.Match[str], *, several: bool) -> bool:
    """Return whether ``one`` belongs to the line before: behind its prefix, or quoted by it."""
    between = line[opened.end() : one.start()].strip()
    if not between or between.endswith((":", "=")):
        return True
    crash = one[0].startswith(("panic", "fatal")) and (several or between.endswith(")"))
    return bool(one["end"]) and not (crash or between.endswith("}"))


def _unquoted(line: str) -> Iterator[re.Match[str]]:
    """Yield the beginnings outside of strings. JSON ends a string that a pager has cut off."""
    quotes = start = 0
    for one in _BEGINS.finditer(line):
        quotes += _ESCAPE.sub("", line[start : one.start()]).count('"')
        start = one.start()
        if one["json"] or not quotes % 2:
            quotes = 0
            yield one


def _table(line: str) -> Iterator[str]:
    """Yield the rows of a table. Cells may be empty, so only its border tells where a row ends."""
    first, *rest = _BORDER.split(line)
    yield first
    for border, rows in zip(rest[::2], rest[1::2], strict=True):
        yield border
        bars, pieces = border.count("+"), rows.split("|")
        for at in range(1, len(pieces) - 1, bars):
            yield f"|{'|'.join(pieces[at : at + bars - 1])}|"
        yield from filter(str.strip, pieces[-1:])
