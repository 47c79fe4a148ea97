"""Applies the rules to evaluations. It copies only numbers and enumerations unchanged."""

from collections.abc import Mapping
from enum import Enum
from typing import Any

from msgspec import Struct

from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Histogram, Observation, Reading
from etcdscope.tools.replay.masking import texts
from etcdscope.tools.replay.masking.pseudonyms import Pseudonyms
from etcdscope.tools.replay.masking.rules import (
    FIELD_RULES,
    KEY_RULES,
    VALUE_RULES,
    Rule,
    TextRule,
    Whole,
)


class _NoRuleError(Exception):
    """The observation cannot be masked."""


class Masker:
    """Masks the evaluations of one recording.

    A field without a rule becomes empty, and any other text without one costs its observation.
    ``left_out`` has the names of those fields and signals.
    """

    def __init__(self) -> None:
        self.left_out: set[str] = set()
        self._names = Pseudonyms()
        self._texts: dict[tuple[TextRule, str], str] = {}

    def mask(self, evaluation: Evaluation) -> Evaluation:
        return Evaluation(
            now=evaluation.now,
            readings=tuple(map(self._reading, evaluation.readings)),
            scope=self._value(evaluation.scope, None),
            criteria=self._value(evaluation.criteria, None),
        )

    def _reading(self, reading: Reading) -> Reading:
        # Not a copy with changes, which would pass on a field that is added later.
        return Reading(
            source=reading.source,
            member=self._text(reading.member, texts.identifier),
            endpoint=self._text(reading.endpoint, texts.endpoint),
            at=reading.at,
            took=reading.took,
            observations=tuple(filter(None, map(self._observation, reading.observations))),
            failure=reading.failure,
            detail=self._text(reading.detail, texts.prose),
        )

    def _observation(self, observation: Observation) -> Observation | None:
        signal = observation.signal
        try:
            key = self._text(observation.key, KEY_RULES.get(signal.by or ""))
            return Observation(signal, self._value(observation.value, VALUE_RULES.get(signal)), key)
        except _NoRuleError:
            self.left_out.add(signal.name)
            return None

    def _value(self, value: object, rule: Rule | None) -> Any:  # noqa: ANN401  # of the same type
        if value is None or isinstance(value, (float, int, Histogram, Enum)):
            return value
        if isinstance(rule, Whole):
            return rule.mask(self._names, value)
        if isinstance(value, str):
            return self._text(value, rule)
        if isinstance(value, Struct):
            fields = {name: self._field(value, name) for name in value.__struct_fields__}
            return type(value)(**fields)
        if isinstance(value, Mapping):
            return {self._value(k, rule): self._value(v, rule) for k, v in value.items()}
        if type(value) is tuple:
            return tuple([self._value(item, rule) for item in value])
        raise _NoRuleError

    def _field(self, record: Struct, name: str) -> object:
        value = getattr(record, name)
        try:
            return self._value(value, FIELD_RULES.get(type(record), {}).get(name))
        except _NoRuleError:
            if type(value) not in (str, bytes, tuple, dict):
                raise
            self.left_out.add(f"{type(record).__name__}.{name}")
            return type(value)()

    def _text(self, text: str, rule: TextRule | None) -> str:
        if not text:
            return ""
        if rule is None:
            raise _NoRuleError
        if (rule, text) not in self._texts:
            self._texts[rule, text] = rule(self._names, text)
        return self._texts[rule, text]
