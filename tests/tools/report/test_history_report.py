"""`report`, from a history with known outages and gaps."""

import asyncio
import json
import re

import jsonschema
import pytest
from markdown_it import MarkdownIt

from etcdscope.agent.store.history import History
from etcdscope.agent.store.persisted import MEMORY, NAME
from etcdscope.cli import main
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.incident import Event, EventKind, Incident, Step
from etcdscope.model.persisted import KnownMember, PersistedState
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import DB_BYTES, HAS_LEADER, LINEARIZABLE_OK, LOOP_LAG
from etcdscope.model.source import SourceName
from etcdscope.tools.report.availability import percent
from etcdscope.tools.report.objects import schema

T0 = 1_700_000_000
PERIOD = (f"--since={T0}", f"--until={T0 + 1000}")
MARKUP = "<img src=x> **b** [l](x) `c` | @here\n# h"


def events(cause, since, until=None, severity=Severity.CRITICAL, becomes=""):
    one = Incident(
        *(f"{cause}/{since}", "c1", cause, Subject.member("a1"), severity, MARKUP, 0.9),
        *(T0 + since, T0 + since),
        runbook=(Step(MARKUP, f"``` {MARKUP}"),),
        names={"a1": MARKUP},
    )
    yield Event(EventKind.OPENED, one.since, "c1", one)
    if becomes:
        one = replace(one, cause=becomes, severity=Severity.CRITICAL)
        yield Event(EventKind.CHANGED, one.since + 50, "c1", one)
    if until:
        yield Event(EventKind.CLOSED, T0 + until, "c1", replace(one, closed_at=T0 + until))


def evaluation(second, member, own=()):
    readings = (
        Reading(SourceName.STATUS, "e", T0 + second, member="a1", observations=member),
        Reading(SourceName.SELF, "", T0 + second, observations=own),
    )
    return Evaluation(T0 + second, readings)


async def record(directory):
    """Reads fail from 100 to 120 s, NOSPACE holds from 250 to 300, and nobody answers from 400 to
    700, while the agent itself is down from 450. At 800 a restore changes the cluster's id.
    """
    happened = [
        *events("quota-near", 200, 300, Severity.WARNING, becomes="quota-exhausted"),
        *events("cluster-unreachable", 400, 700),
        *events("certificate-expiring", 750, severity=Severity.WARNING),
    ]
    async with History.open(directory) as history:
        history.persist("c1", MEMORY, PersistedState("c1", "c2", (), (KnownMember("a1", MARKUP),)))
        history.persist("c1", NAME, MARKUP)
        history.persist("scraped", MEMORY, PersistedState("c3", "c3"))
        for second in (*range(0, 450, 5), *range(700, 1005, 5)):
            works = Observation(LINEARIZABLE_OK, float(not 100 <= second < 120))
            seen = () if 400 <= second < 700 else (works, Observation(DB_BYTES, 1e6 + second))
            now = [event for event in happened if event.at == T0 + second]
            key = "c1" if second < 800 else "c2"
            history.append(key, evaluation(second, seen, (Observation(LOOP_LAG, 0.0),)), now)
        for second in range(0, 600, 30):
            history.append("scraped", evaluation(second, (Observation(HAS_LEADER, 1.0),)))
        await history.flush()


@pytest.fixture(scope="module")
def data_dir(tmp_path_factory):
    asyncio.run(record(directory := tmp_path_factory.mktemp("history")))
    return directory


@pytest.fixture
def report(data_dir, capfd):
    def run(*words, code=0):
        assert main(["report", f"--data-dir={data_dir}", *words]) == code
        printed = capfd.readouterr()
        return printed.err if code else printed.out

    return run


def seconds(cluster):
    return [cluster[f"{state}_seconds"] for state in ("available", "unavailable", "not_observed")]


def test_time_without_the_agent_is_neither_available_nor_unavailable(report):
    found = json.loads(report(*PERIOD, "--json"))
    direct, scraped = found["clusters"]

    jsonschema.validate(found, schema())
    assert (seconds(direct), direct["availability"]) == ([630, 120, 250], 0.84)
    assert seconds(scraped) == [605, 0, 395]
    assert direct["databases"][0]["last_bytes"] == 1_000_995


@pytest.mark.parametrize(
    ("cause", "reads_fail", "ended", "unavailable"),
    [
        pytest.param("quorum-lost", range(102, 127), 127, 25, id="a lost quorum"),
        pytest.param("quota-exhausted", (), 180, 78, id="an alarm, under which reads work"),
        pytest.param("leader-missing", range(102, 104), 104, 2, id="shorter than a slot"),
        pytest.param("quorum-lost", range(102, 127), None, 28, id="stored without its end"),
        pytest.param("quorum-lost", (*range(102, 119), *range(160, 172)), 172, 30, id="twice"),
    ],
)
def test_an_outage_ends_when_service_returns(
    cause, reads_fail, ended, unavailable, tmp_path, capfd
):
    opened, closed = events(cause, 102, 200)
    over = replace(closed.incident, outage_ended_at=ended and T0 + ended)
    happened = {102: [opened], 200: [replace(closed, incident=over)]}

    async def write():
        async with History.open(tmp_path) as history:
            for second in range(60, 220):
                works = Observation(LINEARIZABLE_OK, float(second not in reads_fail))
                history.append("c1", evaluation(second, (works,)), happened.get(second, []))
            await history.flush()

    asyncio.run(write())

    for words in (PERIOD, (cause,)):
        assert main(["report", f"--data-dir={tmp_path}", "--json", *words]) == 0
        (cluster,) = json.loads(capfd.readouterr().out)["clusters"]
        assert cluster["unavailable_seconds"] == unavailable


def test_a_period_without_observations_has_no_availability(report):
    text = report(f"--since={T0 - 900}", f"--until={T0}", "--cluster=c1")

    assert "availability is unknown" in text
    assert "%" not in text


def risks_in(text):
    sections = re.findall(r"^### Open risks\n.*?(?=^#|\Z)", text, re.MULTILINE | re.DOTALL)
    return re.findall(r"^- (\S+)", "".join(sections), re.MULTILINE)


def test_risks_are_those_that_were_open_at_the_end_of_the_period(report):
    early = report(f"--since={T0}", f"--until={T0 + 220}")

    assert risks_in(early) == ["quota-near"]
    assert risks_in(report(*PERIOD)) == ["certificate-expiring"]


def test_a_timeline_has_the_changes_and_the_gaps(report):
    assert "| 50 s | Now critical. " in report("quota-near/200")
    assert "| 50 s | The cluster was not observed for 4 min 10 s." in report("cluster-unreachable")


@pytest.mark.parametrize("words", [PERIOD, ("quota-exhausted",)])
def test_names_with_markup_stay_text(report, words):
    rendered = MarkdownIt().enable("table").render(report(*words))

    for page in (rendered, report(*words, "--format=html")):
        assert not re.search(r"<(img|strong|a|script)\b|<code>c<", page)
        assert page.count("<h1>") == 1
        assert page.count("&lt;img") == page.count("&lt;img src=x&gt; **b** [l](x) `c` | @") > 3
    assert "@here" not in re.sub(r"<pre>.*?</pre>", "", rendered, flags=re.DOTALL)


def test_a_chart_breaks_where_nothing_was_observed(report, tmp_path):
    report(*PERIOD, f"--output={tmp_path / 'week.html'}")

    (line,) = re.findall(r'<g [^>]*><path d="([^"]+)"', (tmp_path / "week.html").read_text())
    assert line.count("M") == 2


def test_a_cluster_without_a_name_is_called_as_in_messages(tmp_path, capfd):
    async def write():
        member = KnownMember("a1", "m1", client_urls=("https://cp-1:2379",))
        async with History.open(tmp_path) as history:
            history.persist("c1", MEMORY, PersistedState("c1", "c1", (), (member,)))
            history.append("c1", evaluation(0, ()), [*events("quota-exhausted", 0)])

    asyncio.run(write())
    for words in (PERIOD, ("quota-exhausted",)):
        assert main(["report", f"--data-dir={tmp_path}", *words]) == 0
        assert "etcd cluster at cp-1 (c1)" in capfd.readouterr().out


def test_a_short_outage_never_rounds_to_full_availability():
    assert [percent(ratio) for ratio in (1, 0.9999999, 0.29)] == ["100 %", "99.999 %", "29 %"]


@pytest.mark.parametrize(
    ("word", "error"),
    [
        ("--cluster=other", "the history has only"),
        ("--since=now+1h", "is not before"),
        ("--since=900d", "at most 366 days"),
        ("--timezone=../x", "is unknown"),
        ("member-down", "has no incident"),
    ],
)
def test_wrong_arguments_are_explained(report, word, error):
    assert error in report(word, code=64)
