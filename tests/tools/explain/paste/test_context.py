"""The whole text chooses the reason, and a weak match is called one."""

import textwrap

import pytest

from etcdscope.core.reference import errors
from etcdscope.tools.explain.answers import answer_text as answer
from etcdscope.tools.explain.paste.diagnosis import diagnose
from etcdscope.tools.explain.paste.reading.evidence import PastedText

MEMBERS = """\
a100000000000001, started, oak, https://192.0.2.11:2380, https://192.0.2.11:2379, false
a200000000000002, started, elm, https://192.0.2.40:2380, https://192.0.2.12:2379, false
a300000000000003, started, ash, https://192.0.2.13:2380, https://192.0.2.13:2379, false
"""
LOST = (
    '{"level":"warn","msg":"prober detected unhealthy status","remote-peer-id":"a200000000000002",'
    '"error":"dial tcp 192.0.2.40:2380: i/o timeout"}\n'
)
TIMEOUT = "root@oak:~# etcdctl put a b\nError: context deadline exceeded\n"
NO_API = (
    "root@oak:~# kubectl get pods\nThe connection to the server 192.0.2.11:6443 was refused - did"
    " you specify the right host or port?\n"
)
HEALTHY = "http://192.0.2.1{}:2379 is healthy: successfully committed proposal: took = 2ms\n"
ONE_DOWN = (
    f"root@oak:~# etcdctl endpoint health --cluster\n{HEALTHY.format(1)}{HEALTHY.format(2)}"
    "http://192.0.2.13:2379 is unhealthy: failed to commit proposal: context deadline exceeded\n"
    "Error: unhealthy cluster\n"
)
RESET = "root@elm:~# kubeadm reset -f\n"
ADD = "root@oak:~# etcdctl member add elm --peer-urls=http://192.0.2.12:2380"


def test_a_member_whose_two_addresses_differ_has_moved():
    found = answer(MEMBERS + LOST)

    assert found.name == "member-has-moved"
    assert "elm" in found.says
    update = "member update a200000000000002 --peer-urls=https://192.0.2.12:2380"
    assert any(update in step.run for step in found.runbook)


@pytest.mark.parametrize(
    "text",
    [
        pytest.param(MEMBERS + LOST.replace(".40:", ".13:"), id="another member is lost"),
        pytest.param(MEMBERS.replace("2.1", "9.1", 1) + LOST, id="a network for peers"),
        pytest.param(MEMBERS.replace("192.0.2.12", "elm.example") + LOST, id="a name for clients"),
    ],
)
def test_other_differences_between_addresses_are_no_move(text):
    assert answer(text).name == "peer-lost"


@pytest.mark.parametrize(
    ("text", "name", "said"),
    [
        (RESET + NO_API, "no-quorum", "`kubeadm reset` on elm"),
        ("$ kubectl delete node elm\n" + NO_API, "no-quorum", "`kubectl delete node`"),
        ("[me@ash ~]$ sudo systemctl stop etcd\n" + TIMEOUT, "no-quorum", "stop etcd` on ash"),
        (f"{ADD}\n{TIMEOUT}", "added-member-not-started", "`member add`"),
        (ONE_DOWN + TIMEOUT, "no-quorum", "a later command failed"),
    ],
)
def test_the_commands_before_an_outage_choose_its_reason(text, name, said):
    found = answer(text)

    assert (found.name, found.facts["Sure"][:8]) == (name, "Possible")
    assert said in found.says


@pytest.mark.parametrize(
    "text",
    [
        pytest.param(NO_API + RESET, id="after the outage"),
        pytest.param(RESET.replace("elm", "oak") + NO_API, id="on the same host"),
        pytest.param(RESET + "root@elm:~# kubeadm join oak:6443\n" + NO_API, id="undone"),
        pytest.param(RESET + "root@oak:~# etcdctl member remove a2\n" + NO_API, id="completed"),
        pytest.param(f"{ADD} --learner\n{TIMEOUT}", id="a learner"),
        pytest.param(TIMEOUT + ONE_DOWN, id="a majority answers later"),
        pytest.param(ONE_DOWN + TIMEOUT.replace("put", "--endpoints=ash:2379 put"), id="only ash"),
    ],
)
def test_other_commands_choose_no_reason(text):
    assert answer(text).name not in ("no-quorum", "added-member-not-started")


@pytest.mark.parametrize(
    "ending", [name for name, entry in errors().items() if entry.common and entry.vague]
)
def test_a_generic_ending_is_never_likely(ending):
    line = f"Mar  1 10:00:00 oak shopd[7]: could not load the price list of the etcd shop: {ending}"

    found, bare = answer(line), diagnose(PastedText.of(f"Error: {ending}"))

    assert found.facts["Sure"].startswith("Possible")
    assert found.says.startswith("The cause is unknown")
    assert "shopd wrote it" in found.says
    assert found.family != "harmless"
    assert bare.confidence == "possible"


def test_a_specific_error_in_another_programs_line_stays_sure():
    line = "Mar  1 10:00:00 oak shopd[7]: could not save the price list of the shop: etcdserver:"

    assert answer(f"{line} mvcc: database space exceeded").facts["Sure"].startswith("Certain")


@pytest.mark.parametrize(("tag", "doubted"), [("shopd", True), ("etcd", False), ("bash", False)])
def test_another_program_may_use_etcds_words(tag, doubted):
    found = answer(f"Mar  1 10:00:00 oak {tag}[7]: flag provided but not defined: -etcd-shop\n")

    assert (f"from {tag}, which may not be etcd" in found.says) == doubted


@pytest.mark.parametrize(
    ("text", "contrary"),
    [
        (
            "{}2026-03-01 10:00:09 E | etcdserver: publish error: etcdserver: request timed out",
            (
                "2026-03-01 10:00:01 I | raft: a1000001 is starting a new election at term 6\n"
                "2026-03-01 10:00:01 I | raft.node: a1000001 elected leader a1000001 at term 7\n"
            ),
        ),
        (
            'Traceback (most recent call last):\n  File "shop.py", line 7, in load\nOSError: {}',
            "[Errno 110] Connection timed out",
        ),
    ],
)
def test_a_contrary_line_makes_an_answer_only_possible(text, contrary):
    sure, doubted = answer(text.format("")), answer(text.format(contrary))

    assert not sure.facts["Sure"].startswith("Possible")
    assert (doubted.name, doubted.facts["Sure"][:8]) == (sure.name, "Possible")
    assert " But " in doubted.says


@pytest.mark.parametrize(("asked", "blamed"), [("192.0.2.11", True), ("127.0.0.1", False)])
def test_localhost_is_a_wrong_address_only_for_a_remote_client(asked, blamed):
    found = answer(
        f"start to sync cluster using endpoints(http://{asked}:2379)\n"
        "got endpoints(http://127.0.0.1:2379) after sync\n"
        "Error:  client: etcd cluster is unavailable or misconfigured"
    )

    assert (found.name == "members-advertise-localhost") == blamed


@pytest.mark.parametrize("margins", [(80, 80, 80), (70, 95, 60), (100, 60, 75)])
def test_a_wrapped_line_is_read_joined(margins):
    rest = (
        "W0301 10:00:00.000001 1 logging.go:55] [core] [Channel #7 SubChannel #8] grpc:"
        ' addrConn.createTransport failed to connect to {Addr: "192.0.2.11:2379", }. Err:'
        ' connection error: desc = "transport: Error while dialing: dial tcp 192.0.2.11:2379:'
        ' operation was canceled"'
    )
    whole, lines = answer(rest), []
    for margin in margins:
        lines += textwrap.wrap(rest, margin)[:1]
        rest = rest.removeprefix(lines[-1]).strip()

    assert answer("\n".join([*lines, rest])).name == whole.name
    assert whole.family == "harmless"


@pytest.mark.parametrize(
    ("message", "is_cut"),
    [
        ("the volume plugin for the directory of this member has repor>", True),
        ("the volume plugin for the dir...rted a problem", True),
        ("the volume plugin for the directory of this member said <nil>", False),
        ("waiting for the volume plugin...", False),
    ],
)
def test_a_cut_line_asks_for_no_pager(message, is_cut):
    found = answer(
        f"Mar  1 10:00:00 oak etcd[7]: {message}\nMar  1 10:00:00 oak systemd[1]: etcd.service:"
        " Main process exited, code=exited, status=1/FAILURE"
    )

    assert ("--no-pager" in found.facts.get("Cut off", "")) == is_cut
