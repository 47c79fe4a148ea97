"""Matches a free-form question against the ``asks`` keywords of each situation.

This is the last resort, because program output is more reliable than a description of it.

A situation is a known problem that is described in ``core/reference/situations/``. Each item of its
``asks`` field lists terms that a question must all contain. A term matches the start of a word.
Within a term, "|" separates alternatives and "_" stands for a space.
"""

import re
from typing import Final

from etcdscope.core.reference import situations
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.evidence import PastedText
from etcdscope.tools.explain.paste.reading.narration import strip_negations

# Synonyms, keyed by the name that ``asks`` uses for the group.
_SYNONYMS: Final = {
    "MEMBER": "member|node|master|server|instance|host|control_plane|controlplane|cp_|vm_|replica",
    "NOT": "not_|no_|never|cannot|cant_|wont_|doesnt|dont_|didnt|isnt_|unable|fail|refus|stuck",
    "DEAD": "dead|died|dies_|down_|lost|lose_|gone|fail|broken|destroy|offline|terminated|crashed",
    "DATABASE": "database|db_|size|gb_|gib_|space",
    "BACKUP": "backup|back_up|backing_up|snapshot",
    "CERTIFICATE": "cert_|certs_|certificate|pki_|ca_",
    "HOW": "how_|steps_|procedure|best_|should_|can_i_|want|need|guide|safe|way_|ok_",
}
# A question is assumed to be about etcd unless it names one of these.
_OTHER_SUBJECT: Final = regex(
    r"\b(?:nginx|apache|ingress|postgres\w*|mysql|mariadb|mongo\w*|redis|kafka|rabbitmq|zookeeper"
    r"|elasticsearch|consul|vault|coredns|grafana|jenkins|terraform|java|python|npm|git|ssh"
    r"|laptop|macbook|windows|wifi|printer)\b",
    re.IGNORECASE,
)
_PROGRAM_OUTPUT: Final = regex(
    r"[{=\[\t]|\w: .*: |^(?:failed|unable) to |^error\b|\d\d:\d\d", re.IGNORECASE | re.MULTILINE
)
_HUMAN_PROSE: Final = regex(r"(?<!  )\?(?:\s|$)|\b(?:I |[Mm]y |[Ww]e |[Hh]ow |[Ww]hy )")
_MAX_QUESTION_CHARS: Final = 600


def extract_question(paste: PastedText) -> str:
    """Return the text if it is a user's question about etcd, and "" otherwise."""
    text = paste.head.decode(errors="replace")
    if len(text) > _MAX_QUESTION_CHARS or not all(line.is_prose for line in paste.lines):
        return ""
    if not any(word.isalpha() for word in text.split()):  # a mistyped name, or missing files
        return ""
    if (len(paste.lines) > 1 or _PROGRAM_OUTPUT.search(text)) and not _HUMAN_PROSE.search(text):
        return ""
    return text if paste.concerns_etcd or not _OTHER_SUBJECT.search(text) else ""


def extract_inline_question(paste: PastedText) -> str:
    """Return the lines that the user wrote between lines of program output."""
    return " ".join(
        line.raw for line in paste.lines if line.is_prose and _HUMAN_PROSE.search(line.raw)
    )


def match_question(text: str) -> list[str]:
    """Return the situations that a question is about, the most specific first."""
    statement = strip_negations(text).lower()
    words = re.findall(r"[a-z]+\d\w*|[a-z]+|\d+(?:\.\d+)*", re.sub("['\u2019]", "", statement))
    sentence = f" {' '.join(words)} "
    matching = sorted(
        (-len(terms), -entry.rank, name)
        for name, entry in situations().items()
        for terms in map(str.split, entry.asks)
        if all(_contains_term(sentence, term) for term in terms)
    )
    return list(dict.fromkeys(name for *_, name in matching))


def _contains_term(sentence: str, term: str) -> bool:
    prefixes = "|".join(_SYNONYMS.get(word, word) for word in term.split("|"))
    return any(f" {prefix}" in sentence for prefix in prefixes.replace("_", " ").split("|"))
