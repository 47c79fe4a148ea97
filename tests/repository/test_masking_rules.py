"""Every text that a reading can hold has a rule. An export leaves out those that have none."""

from typing import get_args, get_type_hints

from msgspec import Struct

from etcdscope.agent.store.stored_types import STORED_TYPES
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import TABLE, Kind
from etcdscope.tools.replay.masking.rules import FIELD_RULES, KEY_RULES, VALUE_RULES

ADVICE = "add a rule to src/etcdscope/tools/replay/masking/rules.py"
# These are stored outside of readings, or the rule of a field covers them whole.
NEVER_MASKED_BY_FIELD = {
    *("Alternative", "BlindSpot", "EtcdLocation", "Event", "Finding", "MemberState", "NextTest"),
    *("Outcome", "Remedy", "RuledOut", "Step", "StepRemark", "Subject", "Verdict", "VitalSign"),
    *("BackupStatus", "HostWork", "RecordedAcceptance", "ResourceShortage"),
}


def has_text(hint):
    return hint in (str, bytes) or isinstance(hint, str) or any(map(has_text, get_args(hint)))


def test_each_state_and_fact_has_a_rule():
    with_text = {one for one in TABLE.values() if one.kind in (Kind.STATE, Kind.FACT)}

    assert with_text == VALUE_RULES.keys(), ADVICE


def test_each_label_of_a_signal_has_a_rule():
    assert {one.by for one in TABLE.values() if one.by} == KEY_RULES.keys(), ADVICE


def test_each_text_in_a_stored_record_has_a_rule():
    without_rule = [
        f"{kind.__name__}.{name}"
        for kind in STORED_TYPES.values()
        if issubclass(kind, Struct) and kind.__name__ not in NEVER_MASKED_BY_FIELD
        for name, hint in get_type_hints(kind).items()
        if has_text(hint) and name not in FIELD_RULES.get(kind, {})
    ]

    assert not without_rule, ADVICE


def test_no_rule_outlives_its_field():
    for kind, rules in FIELD_RULES.items():
        assert rules.keys() <= set(kind.__struct_fields__)


def test_the_masker_knows_each_field_of_an_evaluation():
    fields = [" ".join(one.__struct_fields__) for one in (Evaluation, Reading, Observation)]

    assert fields == [
        "now readings scope criteria",
        "source endpoint at took member observations failure detail",
        "signal value key",
    ], "pass the new field on in src/etcdscope/tools/replay/masking/masker.py"
