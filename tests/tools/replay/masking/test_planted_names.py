"""A name does not reach an exported file, in whichever field and form it was stored."""

from collections.abc import Mapping
from enum import Enum
from types import UnionType
from typing import Literal, Union, get_args, get_origin, get_type_hints

import pytest
from msgspec import Struct
from tests.tools.replay.masking.contents import unpacked

from etcdscope.agent.store.codec import encode
from etcdscope.agent.store.recording import whole_recording
from etcdscope.agent.store.stored_types import STORED_TYPES
from etcdscope.model.evaluation import Criteria, EvaluationScope
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import FACT, FLAGS, KEYS, REGISTRY, TABLE, Signal
from etcdscope.model.source import SourceName
from etcdscope.tools.replay.export import masked_recording
from etcdscope.tools.replay.masking import texts
from etcdscope.tools.replay.masking.masker import Masker
from etcdscope.tools.replay.masking.pseudonyms import Pseudonyms
from etcdscope.tools.replay.masking.vocabulary import TUNING_FLAGS

MEMBER_ID = "8e9e05c52164694d"
# Each text, and the part of it that must disappear.
PLANTED = {
    "acme": "acme",
    "ACME Bank\nGmbH": "acme",
    "münchen": "nchen",
    "https://etcd-1.acme.example:2379/acme?acme": "acme",
    "https://root:acme@localhost:2379": "acme",
    "acme://localhost": "acme",
    "unix:///run/acme.sock": "acme",
    "*.acme.example": "acme",
    "10.77.88.99": "77.88",
    "3.77.88.99": "77.88",
    "target 10.77.88.99:2381": "77.88",
    "http://[fd12:3456::1]:2380": "fd12",
    "::1%acme": "acme",
    "apiserver:acme": "acme",
    "log:/var/log/acme.log": "acme",
    "/registry/secrets/acme/acme": "acme",
    "/customers/48151623/session": "48151623",
    "acme/4711": "acme",
    "etcd-acme": "acme",
    "3.5.9-acme": "acme",
    "CRON_TZ=Acme/Town 0 3 * * *": "acme",
    "acme.io/things#https://acme:2379;https://acme": "acme",
    "dial tcp acme:2380: connection refused": "acme",
    MEMBER_ID: MEMBER_ID,
    f"memberID:{int(MEMBER_ID, 16)} alarm:NOSPACE ": str(int(MEMBER_ID, 16)),
}


def filled(hint, text):
    """Return a value of this type that has the text wherever a text fits."""
    origin, parts = get_origin(hint), get_args(hint)
    if hint is str or origin is Literal:
        return text
    if origin in (Union, UnionType):
        return filled(parts[0], text)
    if origin is tuple:
        return tuple(filled(part, text) for part in parts if part is not ...)
    if origin is Mapping:
        return {filled(parts[0], text): filled(parts[1], text)}
    if issubclass(hint, Struct):
        return hint(**{name: filled(one, text) for name, one in get_type_hints(hint).items()})
    return next(iter(hint)) if issubclass(hint, Enum) else hint()


def evaluation_of(*observations, text=""):
    reading = Reading(SourceName.STATUS, text, 1.0, 0.0, text, observations, None, text)
    return Evaluation(1.0, (reading,))


def planted_everywhere(text):
    flags = (text, "name", "etcd-servers", "etcd-servers-overrides", "data-dir", *TUNING_FLAGS)
    return evaluation_of(
        *(Observation(one, 1.0, text) for one in TABLE.values()),
        *(Observation(one, text) for one in TABLE.values() if one is not FLAGS),
        *(Observation(REGISTRY, filled(kind, text)) for kind in STORED_TYPES.values()),
        Observation(FLAGS, tuple((flag, text) for flag in flags)),
        text=text,
    )


@pytest.mark.parametrize(("text", "secret"), PLANTED.items())
async def test_a_name_in_every_field_is_nowhere_in_the_file(text, secret):
    settings = {"scope": filled(EvaluationScope, text), "criteria": filled(Criteria, text)}
    evaluation = replace(planted_everywhere(text), **settings)

    async def evaluations():
        yield evaluation

    assert secret.encode() in unpacked(whole_recording("", 0.0, [encode([evaluation])], 1))
    assert secret.encode() not in unpacked(await masked_recording(evaluations()))


def test_text_without_a_rule_is_left_out_and_named():
    class Tenant(Struct):
        name: str
        aliases: tuple[str, ...]
        keys: int

    new, masker = Signal("tenant", *FACT, SourceName.STATUS, by="tenant"), Masker()

    masked = masker.mask(
        evaluation_of(
            Observation(new, "acme"),
            Observation(new, b"acme"),
            Observation(new, 1.0, "acme"),
            Observation(new, Tenant("acme", ("acme",), 7)),
            Observation(KEYS, 5.0),
        )
    )

    assert masked == evaluation_of(Observation(new, Tenant("", (), 7)), Observation(KEYS, 5.0))
    assert masker.left_out == {"tenant", "Tenant.name", "Tenant.aliases"}


def test_a_name_has_one_pseudonym_in_all_its_forms():
    names = Pseudonyms()
    expected = [
        (texts.address, "db1", "host-1"),
        (texts.address, "https://DB1.acme:2379", "https://host-1.host-2:2379"),
        (texts.address, "*.acme", "*.host-2"),
        (texts.endpoint, "apiserver:db1", "apiserver:host-1"),
        (texts.address, "10.0.0.7", "240.0.0.1"),
        (texts.identifier, "target 10.0.0.7:2381", "target 240.0.0.1:2381"),
        (texts.address, "fd00:0::7", "2001:db8::2"),
        (texts.address, "http://[fd00::7]:2380", "http://[2001:db8::2]:2380"),
        (texts.address, "http://127.0.0.1:2379", "http://127.0.0.1:2379"),
        (texts.key, "shop", "name-1"),
        (texts.key, "/registry/pods/shop/web", "/registry/pods/name-1/name-2"),
        (texts.identifier, "ff", "8800000000000000"),
        (texts.status_error, "memberID:255 alarm:NOSPACE", f"memberID:{0x88 << 56} alarm:NOSPACE"),
        (texts.prose, "open /a: too many open files", "too many open files (text-1 left out)"),
    ]

    assert [(rule, text, rule(names, text)) for rule, text, _ in expected] == expected


def test_ids_keep_their_order_and_never_collide():
    names, ids = Pseudonyms(), ["c3", "a1", "e5", "b2", "d4"]

    assert sorted(ids, key=names.of_id) == sorted(ids)
    assert len({names.of_id(f"{number:016x}") for number in range(500)}) == 500
