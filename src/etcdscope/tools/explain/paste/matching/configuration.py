"""Recognizes a pasted etcd configuration, and finds conflicting settings."""

from collections.abc import Iterator, Mapping
from typing import Final

from etcdscope.core.reference import flags
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.regex import regex

_MIN_SETTINGS: Final = 3
_COMMENT: Final = regex(r"(?:^|\s)#.*")
_SETTING: Final = regex(r"""(?:- )?["']?(--|ETCD_|)([A-Za-z][\w\-]*+)(?:[=: ]\s*+(.*)|["']?)""")
# A key with one word or a collection as its value, an item of a list, or the command that printed
# the file. A sentence, such as an error in a pod's status, is none of these.
_STRUCTURE: Final = regex(r"""(?:- )?(?:\S++ ++)?(?:\S*+|['"]?[\[{].*)|.{0,80}\bcat \S++""")
_OFF: Final = ("", "false", "0")


def settings_in(text: str) -> Mapping[str, str] | None:
    """Return the flags in a manifest, YAML file or file of variables; None for other texts."""
    known = {name for entry in flags().values() for name in entry.defaults}
    settings, section = dict[str, str](), ""
    for raw in text.splitlines():
        line = _COMMENT.sub("", raw).strip(" \t\\")
        if not _STRUCTURE.fullmatch(line) or " --" in line.removeprefix("- "):
            return None
        if not (match := _SETTING.fullmatch(line)):
            continue
        name, nested = match[2].lower().replace("_", "-"), raw[0].isspace()
        section = section if nested else name
        if nested and section == "peer-transport-security":
            name = f"peer-{name}"
        elif nested and not match[1] and section != "client-transport-security":
            continue
        if match[1] or name in known:
            settings[name] = "true" if match[3] is None else match[3].strip("\"'")
    return settings if len(settings.keys() & known) >= _MIN_SETTINGS else None


def conflicts(settings: Mapping[str, str]) -> Iterator[str]:
    """Yield a sentence for each setting that conflicts with another one, or has no effect."""
    given = {name: value for name, value in settings.items() if value not in _OFF}
    if "config-file" in given:
        yield "With --config-file, etcd ignores all other flags and variables."
        return
    heartbeat_ms = parse_uint(given.get("heartbeat-interval", "100"))
    election_ms = parse_uint(given.get("election-timeout", "1000"))
    if heartbeat_ms and election_ms and election_ms < 5 * heartbeat_ms:
        yield "etcd does not start: --election-timeout is less than 5 times --heartbeat-interval."
    if len(given.keys() & {"initial-cluster", "discovery", "discovery-srv"}) > 1:
        yield "Only one of --initial-cluster, --discovery and --discovery-srv may be set."
    if "auto-compaction-mode" in given and "auto-compaction-retention" not in given:
        yield "--auto-compaction-mode has no effect without --auto-compaction-retention."
    yield from _tls_conflicts(given, "listen-client-urls", "")
    yield from _tls_conflicts(given, "listen-peer-urls", "peer-")


def _tls_conflicts(given: Mapping[str, str], listen: str, prefix: str) -> Iterator[str]:
    certificate, automatic = f"{prefix}cert-file", f"{prefix}auto-tls"
    if all(url.startswith("http://") for url in given.get(listen, "").split(",")):
        for name in (certificate, automatic, f"{prefix}client-cert-auth"):
            if name in given:
                yield f"--{name} does not protect --{listen}, which has only http:// URLs."
    elif certificate in given and automatic in given:
        yield f"--{automatic} has no effect together with --{certificate}."
