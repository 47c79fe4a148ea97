"""Outputs that each look healthy show a trouble together, unless a command explains it."""

import pytest

from etcdscope.tools.explain.answers import answer_text


def status(term: int, members: int = 3, version: str = "3.5.21") -> str:
    return "$ etcdctl endpoint status\n" + "".join(
        f"https://10.0.0.{n}:2379, 8e9e05c52164694{n}, {version}, 20 MB, {str(n == 1).lower()},"
        f" false, {term}, 9000, 9000, \n"
        for n in range(1, members + 1)
    )


def members(host: str, *numbers: int) -> str:
    return f"root@{host}:~# etcdctl member list\n" + "".join(
        f"8e9e05c52164694{n}, started, cp{n}, https://10.0.0.{n}:2380, https://10.0.0.{n}:2379,"
        " false\n"
        for n in numbers
    )


def health(host: str, *, well: bool) -> str:
    good = "healthy: successfully committed proposal: took = 9.1ms"
    bad = "unhealthy: failed to commit proposal: context deadline exceeded"
    asked = f"[root@{host} ~]# etcdctl endpoint health"
    return f"{asked}\n127.0.0.1:2379 is {good if well else bad}\n"


JOINS = "root@cp2:~# kubeadm join --control-plane\n"
ALL = members("cp2", 1, 2, 3)
TEXTS = {
    "elections": (status(5) + status(30), "term-rises"),
    "elections have ended": (status(5) + status(30) + status(30), "status-healthy"),
    "a rolling restart": (status(5) + status(8), "status-healthy"),
    "an upgrade": (status(5) + status(12, version="3.5.30"), "status-healthy"),
    "a row is missing": (ALL + status(5, 2), "member-without-status"),
    "only the local member was asked": (ALL + status(5, 1), "members-listed"),
    "one is alone": (members("cp1", 1) + ALL, "hosts-list-other-members"),
    "each is alone": (members("cp1", 1) + members("cp2", 2), "hosts-list-other-members"),
    "one has another ID, and no prompt names it": (
        (ALL + members("cp1", 1).replace("8e9e", "77aa")).replace("@", ""),
        "hosts-list-other-members",
    ),
    "a question follows": (
        members("cp1", 1) + ALL + "Should I run member remove?\n",
        "hosts-list-other-members",
    ),
    "it has grown": (members("cp1", 1) + JOINS + ALL, "members-listed"),
    "unrelated clusters": (members("db1", 7, 8, 9) + ALL, "members-listed"),
    "each host asks itself": (
        health("a", well=False) + health("b", well=True) + health("c", well=True),
        "endpoint-down",
    ),
}


@pytest.mark.parametrize(("text", "expected"), TEXTS.values(), ids=list(TEXTS))
def test_outputs_are_compared(text: str, expected: str) -> None:
    page = answer_text(text)

    assert page
    assert page.name == expected


def test_a_second_alarm_is_named_too() -> None:
    page = answer_text(status(5) + "memberID:105 alarm:CORRUPT\nmemberID:937 alarm:NOSPACE\n")

    assert page
    assert "quota-reached" in page.facts["Also seen"]


def test_an_alarm_hides_no_dead_member() -> None:
    page = answer_text(
        "10.0.0.1:2379 is unhealthy: failed to commit proposal: Active Alarm(s): NOSPACE\n"
        "10.0.0.2:2379 is unhealthy: failed to commit proposal: context deadline exceeded\n"
    )

    assert page
    assert page.name == "quota-reached"
    assert "10.0.0.2" in page.facts["Also seen"]
