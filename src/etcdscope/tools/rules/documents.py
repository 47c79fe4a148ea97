"""Parses YAML or JSON without losing repeated keys, as `cat a.yml b.yml` produces them."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import yaml

_NOT_SPACE: Final = re.compile(r"\S")


@dataclass(frozen=True, slots=True)
class KeyValuePairs:
    """A mapping in which a key may occur more than once."""

    pairs: list[tuple[object, object]]

    def text(self, key: str) -> str:
        """Return the last value of the key; empty unless it is a scalar."""
        value = next((value for name, value in reversed(self.pairs) if name == key), None)
        return str(value) if isinstance(value, (str, int, float)) else ""


class _Loader(yaml.SafeLoader):
    """Reads every scalar as text, so that ``=``, ``no`` and unknown tags are no errors."""

    yaml_constructors = {}  # noqa: RUF012 - replaces the table of the base class


def _construct(loader: _Loader, _tag: str, node: yaml.Node) -> object:
    if isinstance(node, yaml.MappingNode):
        loader.flatten_mapping(node)
        node.value = [*dict.fromkeys(reversed(node.value))][::-1]  # merged more than once
        construct = loader.construct_object
        return KeyValuePairs([(construct(key), construct(value)) for key, value in node.value])
    if isinstance(node, yaml.SequenceNode):
        return loader.construct_sequence(node)
    return None if node.tag.endswith(":null") else node.value


yaml.add_multi_constructor("", _construct, Loader=_Loader)


def parse_documents(text: str) -> list[object]:
    """Return all documents. Errors: ValueError, with the line."""
    try:
        try:
            return [*_json_documents(text)]  # YAML allows neither tabs nor JSON Lines
        except ValueError:
            return [*yaml.load_all(text, _Loader)]
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    except yaml.MarkedYAMLError as error:
        line = f"line {error.problem_mark.line + 1}: " if error.problem_mark else ""
        raise ValueError(f"{line}{error.problem}") from None
    except yaml.YAMLError as error:
        raise ValueError(str(error).partition("\n")[0]) from None


def _json_documents(text: str) -> Iterator[object]:
    decoder = json.JSONDecoder(object_pairs_hook=lambda pairs: KeyValuePairs([*pairs]))
    end = 0
    while start := _NOT_SPACE.search(text, end):
        document, end = decoder.raw_decode(text, start.start())
        yield document
