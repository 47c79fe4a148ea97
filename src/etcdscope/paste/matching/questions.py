"""Finds the situation that a person asks about in their own words, by ``asks`` of its entry.

This is the last resort: whatever a program printed says more than words about it.
"""

import re
from typing import Final

from etcdscope.model.regex import regex
from etcdscope.paste.reading.evidence import PastedText
from etcdscope.paste.reading.narration import affirmed
from etcdscope.reference import situations

# Words that mean the same, by the name that ``asks`` has for them.
_SYNONYMS: Final = {
    "MEMBER": "member|node|master|server|instance|host|control_plane|controlplane|cp_|vm_|replica",
    "NOT": "not_|no_|never|cannot|cant_|wont_|doesnt|dont_|didnt|isnt_|unable|fail|refus|stuck",
    "DEAD": "dead|died|dies_|down_|lost|lose_|gone|fail|broken|destroy|offline|terminated|crashed",
    "DATABASE": "database|db_|size|gb_|gib_|space",
    "BACKUP": "backup|back_up|backing_up|snapshot",
    "CERTIFICATE": "cert_|certs_|certificate|pki_|ca_",
    "HOW": "how_|steps_|procedure|best_|should_|can_i_|want|need|guide|safe|way_|ok_",
}
# Who asks etcdscope means etcd, unless they name something else.
_OTHER_SUBJECT: Final = regex(
    r"\b(?:nginx|apache|ingress|postgres\w*|mysql|mariadb|mongo\w*|redis|kafka|rabbitmq|zookeeper"
    r"|elasticsearch|consul|vault|coredns|grafana|jenkins|terraform|java|python|npm|git|ssh"
    r"|laptop|macbook|windows|wifi|printer)\b",
    re.IGNORECASE,
)
_OF_A_PROGRAM: Final = regex(
    r"[{=\[\t]|\w: .*: |^(?:failed|unable) to |^error\b|\d\d:\d\d", re.IGNORECASE | re.MULTILINE
)
_OF_A_PERSON: Final = regex(r"(?<!  )\?(?:\s|$)|\b(?:I |[Mm]y |[Ww]e |[Hh]ow |[Ww]hy )")
_LONGEST: Final = 600  # characters


def question(evidence: PastedText) -> str:
    """Return the text if it is a person's own words about etcd; else nothing."""
    text = evidence.head.decode(errors="replace")
    if len(text) > _LONGEST or not all(line.is_prose for line in evidence.lines):
        return ""
    if not any(word.isalpha() for word in text.split()):  # a mistyped name, or missing files
        return ""
    if (len(evidence.lines) > 1 or _OF_A_PROGRAM.search(text)) and not _OF_A_PERSON.search(text):
        return ""
    return text if evidence.concerns_etcd or not _OTHER_SUBJECT.search(text) else ""


def question_beside(evidence: PastedText) -> str:
    """Return the lines that a person has written between those of programs."""
    return " ".join(
        one.raw for one in evidence.lines if one.is_prose and _OF_A_PERSON.search(one.raw)
    )


def asked(text: str) -> list[str]:
    """Return the situations that a question is about, the most specific first."""
    said = affirmed(text).lower()
    words = re.findall(r"[a-z]+\d\w*|[a-z]+|\d+(?:\.\d+)*", re.sub("['\u2019]", "", said))
    sentence = f" {' '.join(words)} "
    fitting = sorted(
        (-len(terms), -entry.rank, name)
        for name, entry in situations().items()
        for terms in map(str.split, entry.asks)
        if all(_has(sentence, term) for term in terms)
    )
    return list(dict.fromkeys(name for *_, name in fitting))


def _has(sentence: str, term: str) -> bool:
    beginnings = "|".join(_SYNONYMS.get(one, one) for one in term.split("|"))
    return any(f" {one}" in sentence for one in beginnings.replace("_", " ").split("|"))
