"""Fills a message template whose values are unknown: "{who} lags" becomes "A member lags"."""

import re
from collections.abc import Mapping
from typing import Final

from etcdscope.model.text.regex import regex

# The sentence is complete without a value in parentheses, after a colon or after its own noun.
_OPTIONAL_VALUE: Final = regex(
    r" \(\{\w++\}\)|[:,] \{\w++\}(?=[.,]|$)| from \{(?:old|low)\} to \{\w++\}"
    r"|(?:(?<=member)|(?<=learner)|(?<=answers)|(?<=file)) at \{(?:who|file)\}"
    r"|(\b(?:[Tt]he|its|no|new|plane|log|admission|public) (?:argument|address|certificate|check"
    r"|command|directory|file|flag|job|lease|member|node|path|pod|port|server|StatefulSet|volume"
    r"|webhook|learner|variable|peer URL)|All) '?-{0,2}\{\w++\}'?"
)
_VALUE: Final = regex(r"(?P<noun>\b(?:[Mm]ember|port|Leader|etcd|the) )?(?:--?)?\{(?P<name>\w++)\}")
# Maps each placeholder name to the generic phrase that replaces it.
_PHRASES: Final[Mapping[str, str]] = {
    name: phrase
    for phrase, names in {
        "a member": "who peer member_id id",
        "its peers": "peers",
        "an address": "address url peer_url host store",
        "another address": "stored",
        "a node": "node old_node",
        "a server": "server",
        "a port": "port ports",
        "a path": "path where folder",
        "a file": "file copy",
        "a flag": "flag meant",
        "a prefix": "key prefix",
        "a name": "name given",
        "a program": "program",
        "a release": "version target",
        "several releases": "versions",
        "a large part": "share",
        "some time": "left since",
        "N seconds": "took later drift slowest stall",
        "N bytes": "size",
        "N": "applied at commit count current high known lag last less logged low members most"
        " nodes open rate term",
        "a certain release": "least",
        "a resource": "resource kind",
        "tool": "tool",
        "some": "sick up",
        "several": "times late stalls",
        "the": "total all",
    }.items()
    for name in names.split()
}


def without_values(text: str) -> str:
    """Return the text with general words, or N for a number, in place of each ``{name}``."""
    return _VALUE.sub(_phrase, _OPTIONAL_VALUE.sub(r"\1", text)) if "{" in text else text


def _phrase(match: re.Match[str]) -> str:
    noun, phrase = match["noun"] or "", _PHRASES.get(match["name"], "…")
    if match.string.startswith(" %", match.end()):
        return "N"
    if noun == "the ":
        return noun + phrase.rpartition(" ")[2]
    if noun == "Leader ":
        return "The leader"
    if noun == "etcd " and "release" in phrase:
        phrase += " of etcd"
    elif noun.lower().strip() not in phrase:
        return noun + phrase
    starts_sentence = not match.start() or match.string.endswith(". ", 0, match.start())
    return phrase[:1].upper() + phrase[1:] if starts_sentence else phrase
