"""Upgrades and changes of members, as they follow from the setups of a cluster."""

import pytest

from etcdscope.model.cluster_setup import ClusterSetup, SetupMember, setup_changes


def setups(*lines, apart=60):
    """A member is written as id:name:version."""
    return [
        ClusterSetup(apart * index, tuple(SetupMember(*one.split(":")) for one in line.split()))
        for index, line in enumerate(lines)
    ]


@pytest.mark.parametrize(
    ("lines", "texts"),
    [
        (("a:m1:", "a:m1:3.5.9"), []),
        (
            ("a:m1:3.5.9 b:m2:3.5.9", "a:m1:3.5.21 b:m2:3.5.9", "a:m1:3.5.21 b:m2:3.5.21"),
            ["etcd 3.5.9 → 3.5.21"],
        ),
        (
            ("a:m1:3.5.9 b:m2:3.5.9", "a:m1:3.5.21 b:m2:3.5.9"),
            ["etcd 3.5.9 → 3.5.9 and 3.5.21"],
        ),
        (("a:m1:3.5.9", "a:m1:3.6.5", "a:m1:3.5.9"), ["etcd 3.5.9 → 3.6.5 and back"]),
        (("a:m1:3.5.9", "a:m1:3.5.9 b::", "a:m1:3.5.9 b:m2:3.5.9"), ["m2 was added"]),
        (("a:m1:3.5.9 b:m2:3.5.9 c:m3:3.5.9", "a:m1:3.5.9"), ["m2 and m3 were removed"]),
        (("a:m1:3.5.9", "a:m1:3.5.9 b::", "a:m1:3.5.9"), ["b was added and removed again"]),
        (
            ("a:m1:3.5.9", "a:m1:3.5.9 b::", "b:m1:3.6.5"),
            ["etcd 3.5.9 → 3.6.5; m1 was replaced"],
        ),
    ],
)
def test_the_steps_of_one_change_have_one_text(lines, texts):
    assert [one.text for one in setup_changes(setups(*lines))] == texts


def test_steps_on_different_days_are_separate_changes():
    found = setup_changes(setups("a:m1:3.5.9", "a:m1:3.5.21", "a:m1:3.6.5", apart=86_400))

    assert [(one.began, one.text) for one in found] == [
        (86_400, "etcd 3.5.9 → 3.5.21"),
        (172_800, "etcd 3.5.21 → 3.6.5"),
    ]
