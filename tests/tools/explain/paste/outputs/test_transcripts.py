"""People paste what several commands printed. The worst of it is the answer, in any order."""

from itertools import product

import pytest
from tests.tools.explain.paste.test_cases import answer
from tests.tools.explain.paste.test_outputs import OUTPUTS, name_of

FORMS = list(product(("table", "json", "simple", "fields"), repeat=2))
PROMPTS = ("", "root@cp-1:~# etcdctl …\n")


def both_orders(one: str, other: str) -> set[str]:
    pairs = ((one, other), (other, one))
    return {name_of(p + OUTPUTS[a] + p + OUTPUTS[b]) for a, b in pairs for p in PROMPTS}


@pytest.mark.exhaustive_sampled
@pytest.mark.sampled(12)
@pytest.mark.parametrize(("form", "other"), FORMS)
@pytest.mark.parametrize("well", ["members", "status"])
@pytest.mark.parametrize(
    ("sick", "name"), [("hashkv-down", "endpoint-down"), ("alarms-nospace", "quota-reached")]
)
def test_a_good_output_hides_no_bad_one(
    form: str, other: str, well: str, sick: str, name: str
) -> None:
    if (sick, other) == ("alarms-nospace", "table"):  # etcdctl has no such table
        other = "simple"

    assert both_orders(f"3.5-{well}-ok.{form}", f"3.5-{sick}.{other}") == {name}


def test_a_member_list_hides_no_unhealthy_endpoint() -> None:
    lines = OUTPUTS["3.4-health-down.simple"].splitlines()
    health = "\n".join(line for line in lines if "healthy: " in line)

    assert name_of(OUTPUTS["3.4-members-ok.table"] + health) == "endpoint-down"


@pytest.mark.exhaustive_sampled
@pytest.mark.sampled(12)
@pytest.mark.parametrize(("form", "other"), FORMS)
@pytest.mark.parametrize(
    ("command", "name"),
    [("status", "status-healthy"), ("members", "members-listed"), ("hashkv", "hashes-equal")],
)
def test_a_command_that_ran_twice_shows_one_cluster(
    form: str, other: str, command: str, name: str
) -> None:
    assert both_orders(f"3.5-{command}-ok.{form}", f"3.5-{command}-ok.{other}") == {name}


def status(member: int, leader: int, term: int) -> str:
    leads = str(member == leader).lower()
    return f"10.0.0.{member}:2379, abcdef{member}, 3.5.30, 20 MB, {leads}, false, {term}, 90, 90,\n"


def test_a_new_leader_in_the_second_run_is_no_second_cluster() -> None:
    text = "".join(status(member, term, term) for term in (2, 3) for member in (1, 2, 3))

    assert name_of(text) == "status-healthy"


def test_members_that_were_asked_one_by_one_are_compared() -> None:
    text = "".join(PROMPTS[1] + status(member, member, 2) for member in (1, 2, 3))

    assert name_of(text) == "several-clusters"


@pytest.mark.parametrize("well", ["members-ok.table", "health-ok.simple", "status-ok.json"])
@pytest.mark.parametrize(
    ("text", "name"),
    [
        ('{"level":"fatal","msg":"the flux capacitor melted"}', "not-understood"),
        ("panic: runtime error: index out of range [3] with length 3", "crashed"),
        (
            "rafthttp: the clock difference against peer 66d3 is too high [12s > 1s]",
            "clocks-differ",
        ),
        ("Error from server: etcdserver: request timed out", "etcdserver: request timed out"),
        ("etcdHighCommitDurations", "etcdHighCommitDurations"),
        ("etcd_object_counts", "etcd_object_counts"),
    ],
)
def test_a_good_output_hides_nothing_beside_it(well: str, text: str, name: str) -> None:
    assert answer(f"{text}\n{OUTPUTS[f'3.5-{well}']}").name == name


def test_a_row_that_comes_again_replaces_no_other() -> None:
    rows = [
        f"10.0.0.{n}:2379, d1fe71203f7{n}, 3.5.30, 20 kB, {str(n == 1).lower()}, false, 8, 7, 7, "
        for n in (1, 2, 3, 1)
    ]

    assert "3 members" in answer("\n".join(rows)).says
