"""In the middle of an upgrade, no step puts a member back without saying so."""

import re
from itertools import combinations_with_replacement

import pytest
from tests.output import states
from tests.tools.upgrade.checks.facts import READY, running
from tests.tools.upgrade.checks.test_judge import ON_36, TO_35, TO_37, judged
from tests.tools.upgrade.checks.test_remedies import advice

from etcdscope.model.incident import Level
from etcdscope.model.knowledge.releases import releases
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.records import replace
from etcdscope.model.values.start import V2Data
from etcdscope.tools.upgrade.checks.judge import evaluate_upgrade
from etcdscope.tools.upgrade.command import with_deployment

VERSIONS = ("3.5.20", "3.5.30", "3.5.99", "3.6.8", "3.6.18", "3.6.99", "3.7.0", "3.7.99", "")
TARGETS = [(TO_35, False), ((3, 6, 18), False), (TO_37, False), ((3, 6, 8), True)]
NAMES = ("m1", "m2", "m3")


def installations(report):
    """Yield the release and the text of each sequence of steps that installs one."""
    for steps in (report.steps, *(check.steps for check in report.checks)):
        text = "\n".join(step.say for step in steps)
        if found := re.search(r"(?:binary|image) of etcd ([\d.]+\d)", text):
            yield version_of(found[1]), text


def named(pattern, text):
    return set(re.findall(r"m\d", " ".join(re.findall(pattern, text))))


@pytest.mark.exhaustive
@pytest.mark.parametrize(("target", "exact"), TARGETS)
def test_an_upgrade_names_exactly_the_members_with_an_older_release(target, exact):
    for versions in combinations_with_replacement(VERSIONS, 3):
        runs = {name: version_of(one) for name, one in zip(NAMES, versions, strict=True) if one}
        report = judged(verdict=running(*versions), release=target, exact=exact)

        for release, text in installations(report):
            if report.summary.endswith("that is a downgrade."):
                later = {name for name, one in runs.items() if one[:2] > release[:2]}
                assert named(r"Downgrade (?:only|one).*", text) == later, versions
            else:
                older = {name for name, one in runs.items() if one < release}
                assert named(r"Upgrade (?:only|one).*", text) == older, versions


def test_the_patch_that_must_come_first_leaves_out_the_upgraded_member():
    report = judged(verdict=running("3.7.0", "3.6.8", "3.6.8"), release=TO_37)

    ((release, text),) = installations(report)

    assert (report.level, release) == (Level.CRITICAL, (3, 6, 18))
    assert "Upgrade one member at a time: m3, then m2." in text
    assert "m1" not in text


def test_a_platform_that_replaces_all_members_calls_it_a_rollback():
    facts = replace(READY, verdict=running("3.7.0", "3.6.8", "3.6.8"), release=TO_37)

    ((_, text),) = installations(evaluate_upgrade(with_deployment(facts, "bitnami")))

    assert "installs 3.6.18 on all members. For m1, that is a rollback from 3.7.0." in text


@pytest.mark.parametrize("target", [(3, 6, 18), TO_37])
def test_the_others_follow_a_member_to_a_patch_that_is_newer_than_the_list(target):
    report = judged(verdict=running("3.6.99", "3.5.37", "3.5.37"), release=target)

    assert report.path[0] == "3.6.99"
    assert any("defects of etcd 3.6.99 are not known" in note for note in report.notes)


def stopped(*versions):
    first, *others = running("", *versions).members
    return replace(
        running(*versions, versions[0]), members=(states.gone(first, "refused"), *others)
    )


def test_a_stopped_member_may_be_upgraded_already():
    steps = advice(verdict=stopped("3.6.8", "3.6.8"), release=TO_37)

    assert "The version of m1 is not known, so 3.6.18 may be a rollback there." in steps
    assert "Upgrade one member at a time: m3, then m2." in steps


def test_the_upgrade_is_not_over_while_the_last_member_is_stopped():
    report = judged(verdict=stopped("3.7.5", "3.7.5"), release=TO_37)

    assert report.level is Level.UNKNOWN
    assert report.summary.endswith("is unknown. The version of m1 is not known.")


def test_an_upgraded_member_goes_back_to_the_patch_of_the_others_after_a_snapshot():
    (check,) = judged(verdict=running("3.7.5", "3.6.8", "3.6.8"), release=(3, 6, 18)).checks

    said = " ".join(step.say for step in check.steps)
    assert "backup save" in check.steps[0].run
    assert ("etcd 3.6.8" in said, "3.6.18" in said) == (True, False)


def test_an_upgraded_member_goes_back_one_minor_version_at_a_time():
    report = judged(verdict=running("3.7.5", "3.6.18", "3.6.18"), release=TO_35)

    assert [step.run for step in report.checks[0].steps] == ["etcdscope upgrade --to 3.6"]


@pytest.mark.parametrize("first", ["3.6.18", "3.7.5"])
def test_the_last_step_installs_the_tools_of_the_new_series(first):
    report = judged(verdict=running(first, "3.6.18", "3.6.18"), release=TO_37)

    assert "install etcdutl and etcdctl of etcd 3.7.5" in report.steps[-1].say


def test_a_downgrade_installs_the_older_tools_and_a_patch_needs_none():
    assert "etcdutl and etcdctl of etcd 3.5.37" in advice(**ON_36 | {"release": TO_35})
    assert "etcdutl" not in advice(verdict=running("3.5.30"), release=TO_35, exact=True)


@pytest.mark.parametrize("target", [TO_35, (3, 6, 18), TO_37])
def test_every_report_gives_the_date_of_the_list(target):
    assert releases().name in judged(verdict=running("3.6.18"), release=target).notes[0]


def test_early_patches_of_37_are_advised_against_unless_each_wal_is_clean():
    note = "install no patch of 3.7 before 3.7.4"

    assert note in advice(**ON_36, v2_data=(V2Data("/data", published=4),))
    assert note in advice(**ON_36, v2_data=())
    assert note not in advice(**ON_36)
