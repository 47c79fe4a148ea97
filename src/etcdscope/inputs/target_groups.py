"""The files of Prometheus' file-based service discovery, in JSON or YAML."""

import json
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import msgspec
import yaml

from etcdscope.inputs.errors import FileContentError
from etcdscope.model.text.printable import one_line

MAX_BYTES: Final = 4 * 2**20
# The limits of YAML, with its aliases expanded. Its parser recurses, and is slower than JSON's.
MAX_VALUES: Final = 500_000
MAX_DEPTH: Final = 16
_TEXT_TAG: Final = "tag:yaml.org,2002:str"
_KEPT_TAGS: Final = ("tag:yaml.org,2002:null", "tag:yaml.org,2002:merge")
_FENCE: Final = "remove the Markdown fence"
_SPACES: Final = "replace non-breaking spaces with ordinary ones"
# These patterns are searched in the whole file.
_YAML_HINTS: Final = {"```": _FENCE, "\xa0": _SPACES, "\n *\t": "indent with spaces, not tabs"}
# These are matched at the position of the error.
_JSON_HINTS: Final = {
    "^```": _FENCE,
    "^\xa0": _SPACES,
    r"^(?://|/\*|#)": "remove the comment; JSON has none",
    r"^,\s*[\]}]": "remove the comma before the closing bracket",
    "^['\u2018-\u201e]": 'use straight double quotes (")',
    "^[\u200b-\u200f\u2060\ufeff]": "remove the invisible character",
    r"^-(?:--|\s)": "this looks like YAML; name the file .yaml",
}


class TargetGroup(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    targets: tuple[str, ...] | None = None
    labels: dict[str, str | None] | None = None


class _TextLoader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    """Keeps ``no`` and ``3.10`` as text, as Prometheus does for labels."""

    yaml_implicit_resolvers: Final = {
        first: [resolver for resolver in resolvers if resolver[0] in _KEPT_TAGS]
        for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }


def is_json(path: str) -> bool:
    return Path(path).suffix.lower() == ".json"


def parse_target_groups(text: str, path: str) -> list[TargetGroup]:
    """Errors: FileContentError, also for an empty file, which is usually still being written."""
    try:
        read = _json_document if is_json(path) else _yaml_document
        document = read(text, path) if text.strip() else None
        if document is None:
            raise FileContentError(path, "it is empty; for no targets, write []")
        return msgspec.convert(document, list[TargetGroup])
    except msgspec.ValidationError as error:
        reason = f"it is not a list of groups with targets and labels: {error}"
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        reason = f"line {line} is not valid YAML: {_hint(text, _YAML_HINTS) or error.problem}"
    except json.JSONDecodeError as error:
        place = f"line {error.lineno}, column {error.colno}"
        reason = f"it is not valid JSON at {place}: {_json_hint(error) or error.msg}"
    except (ValueError, RecursionError, yaml.YAMLError) as error:
        reason = f"it is not valid {'JSON' if is_json(path) else 'YAML'}: {error}"
    raise FileContentError(path, one_line(reason, 300))


def _hint(text: str, hints: Mapping[str, str]) -> str:
    return next((hint for mistake, hint in hints.items() if re.search(mistake, text)), "")


def _json_hint(error: json.JSONDecodeError) -> str:
    """Name the mistake at the position of the error. Python 3.13 points at a trailing comma."""
    before, rest = error.doc[: error.pos].rstrip(), error.doc[error.pos :]
    return _hint("," * before.endswith(",") + rest, _JSON_HINTS) or _hint(rest, _JSON_HINTS)


def _json_document(text: str, path: str) -> object:
    # An object is read as a tuple of pairs, because a dict would hide a repeated key.
    document = json.loads(text, parse_int=str, parse_float=str, object_pairs_hook=tuple)
    msgspec.json.encode(document)  # refuses an unpaired surrogate, which no receiver can take
    if not isinstance(document, list):
        return _json_object(document, "it", path)
    return [_json_group(group, f"group {n}", path) for n, group in enumerate(document, 1)]


def _json_group(group: object, where: str, path: str) -> object:
    if isinstance(group, tuple):  # Go ignores the case of a field's name, but not of a label's
        group = tuple((key.lower(), _json_object(value, where, path)) for key, value in group)
    return _json_object(group, where, path)


def _json_object(value: object, where: str, path: str) -> object:
    if not isinstance(value, tuple):
        return value
    for key, times in Counter(key for key, _ in value).most_common(1):
        if times > 1:
            raise FileContentError(path, f"{where} repeats the key {one_line(key, 80)}; keep one")
    return dict(value)


def _yaml_document(text: str, path: str) -> object:
    _check_yaml(text, path)
    documents = [one for one in yaml.load_all(text, _TextLoader) if one is not None]
    if len(documents) > 1:  # Prometheus would silently ignore all but the first
        raise FileContentError(path, "it has several YAML documents; remove the --- between them")
    return documents[0] if documents else None


@dataclass
class _Collection:
    """A YAML list or mapping whose end has not been read yet."""

    start: yaml.CollectionStartEvent
    values_before: int
    children: int = 0
    keys: set[str] = field(default_factory=set)

    def add(self, child: yaml.NodeEvent, path: str) -> None:
        is_key = isinstance(self.start, yaml.MappingStartEvent) and self.children % 2 == 0
        self.children += 1
        if not (is_key and isinstance(child, yaml.ScalarEvent)) or child.value == "<<":
            return
        if child.value in self.keys:
            line = child.start_mark.line + 1 if child.start_mark else 1
            is_field = child.value in TargetGroup.__struct_fields__
            advice = "begin each group with a dash" if is_field else "keep one"
            key = one_line(child.value, 80)
            raise FileContentError(path, f"line {line} repeats the key {key}; {advice}")
        self.keys.add(child.value)


def _check_yaml(text: str, path: str) -> None:
    values = 0
    sizes: dict[str | None, int] = {}
    unclosed: list[_Collection] = []
    for event in yaml.parse(text, _TextLoader):
        values += sizes.get(event.anchor, 1) if isinstance(event, yaml.AliasEvent) else 1
        if unclosed and isinstance(event, yaml.NodeEvent):
            unclosed[-1].add(event, path)
        if isinstance(event, yaml.CollectionStartEvent):
            unclosed.append(_Collection(event, values))
        elif isinstance(event, yaml.CollectionEndEvent):
            closed = unclosed.pop()
            sizes[closed.start.anchor] = values - closed.values_before
        elif isinstance(event, yaml.ScalarEvent) and event.tag not in (None, _TEXT_TAG):
            raise FileContentError(path, "remove the YAML tags; all values are text")
        if values > MAX_VALUES or len(unclosed) > MAX_DEPTH:
            raise FileContentError(
                path, f"it exceeds the limit of {MAX_VALUES:,} values or {MAX_DEPTH} levels"
            )
