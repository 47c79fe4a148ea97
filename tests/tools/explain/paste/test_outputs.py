"""What etcdctl 3.4 to 3.7 printed about a cluster of three: healthy, without space, one down."""

from collections.abc import Iterable
from pathlib import Path

import pytest

from etcdscope.tools.explain.paste.diagnosis import diagnose
from etcdscope.tools.explain.paste.outputs.reader import parse_output
from etcdscope.tools.explain.paste.outputs.transcripts import outputs_in
from etcdscope.tools.explain.paste.reading.evidence import PastedText

FOLDER = Path(__file__).parents[3] / "recorded" / "etcdctl"


def outputs() -> dict[str, str]:
    """Return the recorded outputs, by version, command, state and form: 3.5-status-ok.table."""
    found = {}
    for file in FOLDER.iterdir():
        for part in file.read_text().split("=== ")[1:]:
            name, _, text = part.partition("\n")
            found[f"{file.stem}-{name}"] = text
    return found


OUTPUTS = outputs()
# What is reported of a cluster in each state. etcd 3.4 calls members without space healthy.
EXPECTED = {
    ("status", "ok"): "status-healthy",
    ("health", "ok"): "all-healthy",
    ("hashkv", "ok"): "hashes-equal",
    ("members", "ok"): "members-listed",
    ("alarms", "ok"): "no-alarm",
    ("status", "nospace"): "quota-reached",
    ("health", "nospace"): "quota-reached",
    ("hashkv", "nospace"): "hashes-equal",
    ("members", "nospace"): "members-listed",
    ("alarms", "nospace"): "quota-reached",
    ("status", "down"): "quota-reached",
    ("health", "down"): "quota-reached",
    ("hashkv", "down"): "endpoint-down",
    ("members", "down"): "members-listed",
    ("alarms", "down"): "quota-reached",
}


def name_of(text: str) -> str:
    found = diagnose(PastedText.of(text))
    assert found is not None
    return found.name


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("name", OUTPUTS)
def test_every_form_of_every_output_is_judged(name: str) -> None:
    version, command, state = name.partition(".")[0], *name.split("-")[1:]
    expected = EXPECTED[command, state.partition(".")[0]]
    if version == "3" and name.startswith("3.4-health"):
        expected = {"nospace.": "all-healthy", "down.": "endpoint-down"}.get(
            state.partition(".")[0] + ".", expected
        )

    assert name_of(OUTPUTS[name]) == expected


@pytest.mark.parametrize("form", ["table", "json", "simple", "fields"])
def test_all_forms_have_the_same_rows(form: str) -> None:
    found = parse_output(OUTPUTS[f"3.5-status-ok.{form}"])

    assert found is not None
    assert [row["endpoint"][-1] for row in found.rows] == ["1", "2", "3"]
    assert [row["is_leader"] for row in found.rows].count("true") == 1
    assert {row["version"] for row in found.rows} == {"3.5.30"}


def test_a_prompt_and_warnings_around_the_output_do_not_matter() -> None:
    text = f"root@cp-1:~# etcdctl member list\n{OUTPUTS['3.5-members-ok.simple']}root@cp-1:~# "

    assert name_of(text) == "members-listed"


STATUS = "http://10.0.0.{0}:2379, {0}{0}{0}{0}{0}{0}, {1}, {2}, {3}, false, {4}, {5}, {5}, "


@pytest.mark.parametrize(
    ("rows", "name"),
    [
        pytest.param(
            [(1, "3.5.9", "20 MB", "true", 4, 90_000), (2, "3.5.9", "20 MB", "false", 4, 70_000)],
            "member-lags", id="one lags",
        ),
        pytest.param(
            [(1, "3.5.9", "20 MB", "true", 4, 900), (2, "3.4.9", "20 MB", "false", 4, 901)],
            "versions-differ", id="an upgrade under way",
        ),
        pytest.param(
            [(1, "3.5.9", "20 MB", "false", 4, 900), (2, "3.5.9", "20 MB", "false", 4, 901)],
            "leader-not-asked", id="two followers",
        ),
        pytest.param(
            [(member, "3.5.9", "20 MB", "false", 4, 900) for member in (1, 2, 3)],
            "no-leader", id="no leader",
        ),
        pytest.param(
            [(1, "3.5.9", "20 MB", "true", 4, 900), (2, "3.5.9", "20 MB", "true", 9, 20)],
            "several-clusters", id="two clusters",
        ),
        pytest.param(
            [(1, "3.5.9", "2.1 GB", "true", 4, 900), (2, "3.5.9", "300 MB", "false", 4, 903)],
            "sizes-differ", id="one was not defragmented",
        ),
    ],
)  # fmt: skip
def test_a_status_that_is_not_well(rows: list[tuple[object, ...]], name: str) -> None:
    assert name_of("\n".join(STATUS.format(*row) for row in rows)) == name


def test_clusters_that_are_separate_on_purpose_are_ruled_out_first() -> None:
    rows = [(1, "3.5.9", "20 MB", "true", 4, 900), (2, "3.5.9", "20 MB", "true", 9, 20)]
    found = diagnose(PastedText.of("\n".join(STATUS.format(*row) for row in rows)))

    assert found
    assert "on purpose" in found.steps[0].say


@pytest.mark.parametrize(
    ("text", "name"),
    [
        pytest.param(
            "http://10.0.0.1:2379, 111\nhttp://10.0.0.2:2379, 222", "hashes-not-comparable",
            id="hashes without a revision",
        ),
        pytest.param(
            "http://10.0.0.1:2379, 111, 90\nhttp://10.0.0.2:2379, 222, 90", "data-differs",
            id="hashes at one revision, as 3.6 prints them",
        ),
        pytest.param(
            "aaaaaaaaaa, started, a, http://a:2380, http://a:2379, false\n"
            "bbbbbbbbbb, unstarted, , http://b:2380, , false", "quorum-unstarted",
            id="a member that never started",
        ),
        pytest.param(
            "aaaaaaaaaa, started, a, http://a:2380, http://a:2379, false\n"
            "bbbbbbbbbb, started, b, http://b:2380, http://b:2379, false\n"
            "cccccccccc, started, c, http://c:2380, , false", "member-never-announced",
            id="two of three members of a new cluster, as 3.5.30 lists them",
        ),
        pytest.param(
            "aaaaaaaaaa: name=a peerURLs=http://a:2380 clientURLs=http://a:2379 isLeader=true\n"
            "bbbbbbbbbb[unstarted]: peerURLs=http://b:2380", "quorum-unstarted",
            id="the v2 API's list of members",
        ),
        pytest.param(
            "http://a:2379 is unhealthy: failed to commit proposal: context deadline exceeded\n"
            "http://b:2379 is unhealthy: failed to commit proposal: context deadline exceeded\n"
            "http://c:2379 is healthy: successfully committed proposal: took = 2ms",
            "minority-has-quorum", id="one that is healthy has read through a quorum",
        ),
        pytest.param(
            "NODE       ID        HOSTNAME   PEER URLS       CLIENT URLS     LEARNER\n"
            "10.0.0.1   aaaaaaa   cp-1       https://a:2380  https://a:2379  false\n"
            "10.0.0.1   bbbbbbb              https://b:2380                  false",
            "quorum-unstarted", id="talosctl etcd members",
        ),
        pytest.param(
            "NODE       MEMBER    DB SIZE   IN USE            LEADER    RAFT INDEX   RAFT TERM   "
            "RAFT APPLIED INDEX   LEARNER   ERRORS\n"
            "10.0.0.2   aaaaaaa   4.5 MB    2.0 MB (44.99%)   ccccccc   6122         2           "
            "6122                 false     \n"
            "10.0.0.3   bbbbbbb   4.5 MB    2.0 MB (44.99%)   ccccccc   6122         2           "
            "6122                 true      ",
            "learner-listed", id="talosctl etcd status of two followers: another node leads",
        ),
    ],
)  # fmt: skip
def test_other_outputs_that_are_not_well(text: str, name: str) -> None:
    assert name_of(text) == name


STARTED = "".join(
    f"{m * 16}, started, {m}, http://{m}:2380, http://{m}:2379, false\n" for m in "def"
)


def commands_of(text: str) -> set[str]:
    found = diagnose(PastedText.of(text))
    assert found is not None
    return {step.run for step in found.steps}


@pytest.mark.parametrize(
    ("text", "command"),
    [
        pytest.param(
            f"{STARTED}8898d6b109d30612, unstarted, , http://b:2380, , false",
            "etcdctl member remove 8898d6b109d30612", id="the only one that never started",
        ),
        pytest.param(
            '"RaftTerm" : 2\n"ID" : 13983975990715015373\n"Name" : "a"\n"PeerURL" : "http://a"\n\n'
            '"ID" : 13983975990715015374\n"Name" : "c"\n"PeerURL" : "http://c"\n\n'
            '"ID" : 9842853041480599058\n"Name" : ""\n"PeerURL" : "http://b:2380"\n',
            "etcdctl member remove 8898d6b109d30612", id="as fields, in decimal",
        ),
        pytest.param(
            f"{STARTED}c2111012c228e0cd, unstarted, , http://a:2380, , false\n"
            "8898d6b109d30612, unstarted, , http://b:2380, , false",
            "etcdctl member remove UNSTARTED_MEMBER_ID", id="one of two: the reader knows which",
        ),
        pytest.param(
            "c2111012c228e0cd, started, a, http://a:2380, http://a:2379, false\n"
            "8898d6b109d30612, started, b, http://b:2380, http://b:2379, true",
            "etcdctl member promote 8898d6b109d30612", id="the only learner",
        ),
        pytest.param(
            '{"members":[{"ID":1,"name":"a"},{"ID":2,"name":"c","peerURLs":["http://c:2380"]},'
            '{"ID":"1; reboot","peerURLs":["http://b:2380"]}]}',
            "etcdctl member remove MEMBER_ID", id="what is no id stays out of the command",
        ),
        pytest.param(
            "Error: unknown flag: --enable-v2",
            "etcdctl COMMAND --help | grep -i enable-v2", id="a flag in a line of the log",
        ),
    ],
)  # fmt: skip
def test_a_command_names_what_the_text_names(text: str, command: str) -> None:
    assert command in commands_of(text)


ALL_CLEARS = {name for (_, state), name in EXPECTED.items() if state == "ok"}


def answers(texts: Iterable[str]) -> set[str]:
    return {found.name for text in texts if (found := diagnose(PastedText.of(text)))}


@pytest.mark.exhaustive
@pytest.mark.sampled(40)
@pytest.mark.parametrize("key", sorted(OUTPUTS))
def test_a_narrow_screen_gives_no_false_all_clear_and_no_false_alarm(key: str) -> None:
    whole, lines = name_of(OUTPUTS[key]), OUTPUTS[key].splitlines()
    widths = (80, 100, 120, 140, 160, 200, 240)

    found = answers({"\n".join(line[:width] for line in lines) for width in widths})

    if whole in ALL_CLEARS:
        assert found <= {whole, "output-cut"}
    else:
        assert not found & {*ALL_CLEARS, "majority-down"}


@pytest.mark.exhaustive
@pytest.mark.sampled(8)
@pytest.mark.parametrize("key", sorted(one for one in OUTPUTS if "-ok." in one))
def test_half_a_last_row_is_no_trouble(key: str) -> None:
    text = OUTPUTS[key].strip()
    of_fewer_rows = {"even-voters", "leader-not-asked"}  # nothing shows that a whole row is missing

    found = answers(text[:-lost] for lost in range(1, 80, 3))

    assert found <= {name_of(text), "output-cut", *of_fewer_rows}


def test_an_unknown_error_in_a_status_is_shown() -> None:
    row = "10.0.0.1:2379, 8e9e05c521646941, 3.5.30, 57 MB, true, false, 12, 900, 900, "

    assert name_of(row) == "status-healthy"
    assert name_of(row + "something new") == "member-reports-error"


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("between", ["sh verify.sh\n", ""])
def test_a_new_header_begins_a_new_table(order: int, between: str) -> None:
    members = "| ID | STATUS | NAME | PEER ADDRS | CLIENT ADDRS | IS LEARNER |\n" + "".join(
        f"| aa11bb2{n} | started | m{n} | http://m{n}:2380 | http://m{n}:2379 | false |\n"
        for n in (1, 2, 3)
    )
    snapshot = (
        "| HASH | REVISION | TOTAL KEYS | TOTAL SIZE | VERSION |\n"
        "| 7ef846e | 485261 | 11642 | 94 MB | 3.6.0 |\n"
    )

    assert outputs_in(between.join([members, snapshot][::order])) == outputs_in(members) != []


def test_a_cut_list_still_shows_its_unstarted_member() -> None:
    text = (
        "| ID | STATUS | NAME | PEER ADDRS | CLIENT ADDRS | IS LEARNER |\n"
        "| aa11bb22 | started | a | http://10.0.0.1:2380 | http://10.0.0.1:2379 | false |\n"
        "| ba11bb22 | unstarted | | http://10.0.0.2:2380 | | false |\n"
        "| ca11bb22 | started | c | http://10.0"
    )

    assert name_of(text) == "member-unstarted"
