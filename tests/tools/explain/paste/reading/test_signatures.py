"""A busy cluster names thousands of keys and pods in its log; the cause is one line among them."""

import pytest
from bench.explain import BUSY, names
from tests.tools.explain.paste.test_cases import answer

from etcdscope.tools.explain.paste.reading.evidence import PastedText

FLOODS = {
    **BUSY,
    "klog": 'I0301 10:00:00.000000       1 kubelet.go:2] "SyncLoop (PLEG): event" pod="NAME"\n',
    "logrus": 'time="2026-03-01T10:00:00Z" level=info msg="Handling backend request for NAME"\n',
    "a collector": '{"host":"cp-1","log":"NAME says NAME"}\n',
    "no known form": "NAME says NAME\n",
}
FSYNC = '{"level":"warn","msg":"slow fdatasync","took":"%ss","expected-duration":"1s"}\n'


def flood(line: str, times: int = 4_500) -> str:
    return "".join(line.replace("NAME", name) for name in names(times))


@pytest.mark.exhaustive
@pytest.mark.sampled(2)
@pytest.mark.parametrize("form", FLOODS)
def test_a_warning_counts_after_a_flood_of_names(form: str) -> None:
    assert answer(flood(FLOODS[form]) + FSYNC % 7).name == "disk-slow"


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("form", BUSY)
def test_all_lines_of_a_family_are_counted_and_few_are_parsed(form: str) -> None:
    found = PastedText.of(flood(BUSY[form]))

    assert sum(found.counts.values()) == found.total
    assert len(found.lines) < 600


def test_another_error_stands_out_of_a_crowded_family() -> None:
    line = '{"level":"warn","msg":"failed to apply request","request":"key:NAME","error":"%s"}\n'

    found = answer(flood(line % "lease not found", 1_000) + line % "etcdserver: no space")

    assert found.name == "quota-reached"


@pytest.mark.exhaustive
def test_a_panic_counts_after_a_flood_of_errors() -> None:
    text = flood('{"level":"error","msg":"NAME"}\n', 10_000) + "panic: removed all voters"

    assert PastedText.of(text).lines[-1].parsed.level == "panic"


def test_the_longest_fsync_is_reported_wherever_it_stands() -> None:
    found = answer(FSYNC % 1.2 * 50 + FSYNC % 14.5 + FSYNC % 1.3 * 50)

    assert "14.5 s" in found.says
    assert "14.5s" in found.lines[0]


@pytest.mark.exhaustive
def test_an_error_of_etcd_stands_out_of_a_flood_of_klog() -> None:
    line = 'E0301 10:00:00.000000 1 status.go:71] "Unhandled Error while syncing" err="%s"\n'

    text = flood(line % "pod NAME is gone") + line % "etcdserver: mvcc: database space exceeded"

    assert answer(text).name == "quota-reached"


def test_the_wrapping_of_a_collector_makes_no_family() -> None:
    line = '{"host":"cp-1","log":"%s"}\n'

    text = (
        flood(line % "NAME", 1_000) + line % "panic: freepages: failed to get all reachable pages"
    )

    assert answer(text).name == "database-file-damaged"


@pytest.mark.exhaustive
@pytest.mark.parametrize("before", [10, 4_500])
@pytest.mark.parametrize("form", ["slow lists, 3.4", "slow lists, 3.5"])
def test_a_huge_list_counts_wherever_it_stands(form: str, before: int) -> None:
    huge = BUSY[form].replace("NAME", "batch").replace(":1 size:441", ":9000 size:81234567")

    found = answer(flood(BUSY[form], before) + huge + flood(BUSY[form], 10))

    assert "9000 keys below /registry/pods/batch/" in found.says


@pytest.mark.parametrize(
    "form",
    [
        "W0301 10:00:00.000000 1 logging.go:55] %s",
        '{"level":"warn","msg":"%s"}',
        '{"level":"warn","msg":"request failed","error":"%s"}',
        '{"ts":1772359200.1,"msg":"request failed","err":"%s"}',
        '{"MESSAGE":"%s","_CMDLINE":"' + "kube-apiserver --option " * 9 + '"}',
    ],
)
def test_lines_that_differ_only_in_their_last_words_are_all_read(form: str) -> None:
    line = form % ("while this went wrong: " * 15 + "%s") + "\n"

    found = PastedText.of(line % "operation was canceled" * 50 + line % "no route to host")

    assert "no route to host" in found.lines[-1].raw
