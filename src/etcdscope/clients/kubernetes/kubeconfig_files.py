"""Reads kubeconfig files and their certificates, in all the forms that kubectl accepts."""

import base64
import json
import re
from contextlib import suppress
from functools import cache, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.inputs.text import decode_text, read_text

if TYPE_CHECKING:
    from yaml import SafeLoader

# What copying from a web page or a chat does to a file.
_CAUSES = {
    r"^ *(?:```|~~~)": "is a Markdown fence; remove it",
    r"[\xa0\u2007\u202f]": "has a non-breaking space; replace it with an ordinary one",
    r"^[ -]*\t|:\t|\t$": "has a tab; use spaces",
    r"[\u200b-\u200d\u2060]": "has an invisible character; remove it",
    r"[\u2018\u2019\u201c\u201d]": "has typographic quotes; use straight ones",
}
# What `kubectl config view` prints in place of certificates and secrets.
_HIDDEN = ("DATA+OMITTED", "REDACTED")
_PEM_BLOCK = re.compile(
    r"-----BEGIN [A-Z0-9 ]+-----[A-Za-z0-9+/=\s]+-----END [A-Z0-9 ]+-----", re.ASCII
)


def load_kubeconfig(path: Path) -> dict[str, Any]:
    """Return a file's content, which may be empty. Do not modify it. Errors: SettingsError."""
    try:
        text = read_text(path)
    except OSError as error:
        raise SettingsError(
            f"--kubeconfig {path}: {reason_of(error)}; name a kubeconfig."
        ) from None
    return _parsed(text, path)


@lru_cache(maxsize=256)  # a fleet reads the files again for each of their contexts
def _parsed(text: str, path: Path) -> dict[str, Any]:
    loaded = parse_document(text, f"--kubeconfig {path}")
    if not isinstance(loaded, dict):
        raise SettingsError(f"--kubeconfig {path} is not a kubeconfig; see kubectl config view.")
    return loaded


def parse_document(text: str, label: str) -> object:
    """Parse JSON or YAML. Errors: SettingsError, which begins with ``label``."""
    like_json = text.lstrip().startswith("{")
    if like_json:
        with suppress(ValueError, RecursionError):
            return json.loads(text)
    import yaml  # noqa: PLC0415 - a pod needs none

    try:
        # kubectl too reads only the first document.
        return next((one for one in yaml.load_all(text, _loader()) if one is not None), {})
    # PyYAML lets out what a wrong date, number or nesting raises.
    except (yaml.YAMLError, ValueError, AttributeError, RecursionError) as error:
        # Its own message quotes the line, which may hold a token.
        mark = getattr(error, "problem_mark", None)
        where = f": see line {mark.line + 1}, column {mark.column + 1}" if mark else ""
        what = "neither JSON nor YAML" if like_json else "not valid YAML"
        raise SettingsError(f"{label} is {what}{where}.{likely_cause(text)}") from None


@cache
def _loader() -> "type[SafeLoader]":
    """Return a loader that keeps a date as text, as Kubernetes does."""
    import yaml  # noqa: PLC0415

    class Loader(yaml.SafeLoader):
        pass

    constructors = Loader.yaml_constructors = yaml.SafeLoader.yaml_constructors.copy()
    constructors["tag:yaml.org,2002:timestamp"] = constructors["tag:yaml.org,2002:str"]
    return Loader


def likely_cause(text: str) -> str:
    """Return a space and a sentence about a character that breaks the file, or ""."""
    for pattern, cause in _CAUSES.items():
        if found := re.search(pattern, text, re.MULTILINE):
            line = text.count("\n", 0, found.end()) + 1
            return f" Line {line} {cause}."
    return ""


def without_nulls(value: object, depth: int = 4) -> object:
    """Drop the fields of an entry that have no value, which Go reads as not set."""
    if depth and isinstance(value, dict):
        return {k: without_nulls(v, depth - 1) for k, v in value.items() if v is not None}
    if depth and isinstance(value, list):
        return [without_nulls(one, depth - 1) for one in value]
    return value


def unhidden(value: str, name: str, where: str) -> str:
    """Return the value of a secret field. Errors: SettingsError if kubectl has hidden it."""
    if value.strip() in _HIDDEN:
        raise SettingsError(
            f"{where}: {name} is {value.strip()}; save the file with kubectl config view --raw."
        )
    return value


def embedded_pem(data: str, name: str, where: str) -> str:
    """Return the PEM blocks of a ``…-data`` field. Errors: SettingsError."""
    encoded = "".join(unhidden(data, name, where).split())
    if not encoded:
        return ""
    with suppress(ValueError, OSError):
        if pem := pem_blocks(decode_text(base64.b64decode(encoded, validate=True), Path(name))):
            return pem
    raise SettingsError(f"{where}: {name} is not a PEM file in base64.")


def pem_blocks(text: str) -> str:
    """Return the PEM blocks without the text around them."""
    return "".join(f"{block}\n" for block in _PEM_BLOCK.findall(text))
