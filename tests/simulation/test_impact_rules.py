"""What the chat is told that clients got, and that the rules about it notice each mistake."""

import asyncio
from collections import defaultdict
from functools import cache

import pytest
from tests.simulation.impact_rules import IMPACT_RULES
from tests.simulation.rules import violations
from tests.simulation.run import history_of, run_scenario
from tests.simulation.scenario import named, parse
from tests.virtual_time import T0

from etcdscope.agent.sinks import wording
from etcdscope.agent.sinks.notification import Delay
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.stored_clusters import stored_clusters
from etcdscope.model.disruption import Harm, ServiceRecord
from etcdscope.model.impact import outages
from etcdscope.model.records import replace
from etcdscope.model.title import Clause, Title
from etcdscope.tools.report.availability import ServiceState
from etcdscope.tools.report.history import read_history

pytestmark = pytest.mark.replay
OUTAGE, STALL = "only-apiserver-loses-its-member", "stall-ends-the-controllers"


@cache
def simulated(name, *, review=False):
    return run_scenario(named(name), review=review)


@pytest.fixture
def outage():
    """Return a run in which Kubernetes cannot write from 20 s to 60 s."""
    return simulated(OUTAGE, review=True)


@pytest.fixture
def stall():
    return simulated(STALL)


def told(run):
    """Return the title of each message without the cluster, and its text."""
    return [
        (wording.title(one).partition("] ")[2], " ".join(wording.brief_details(one)))
        for _, one in run.chat
    ]


def kinds(run, **changes):
    return {one.kind for one in violations(replace(run, **changes), IMPACT_RULES)}


def with_first_message(run, **changes):
    (at, first), *later = run.chat
    return [(at, replace(first, incident=replace(first.about, **changes))), *later]


def test_the_only_api_server_without_its_member_is_an_outage(outage):
    (start, _), (end, text) = told(outage)

    assert start == "critical: Kubernetes cannot save changes: etcd member m2 is frozen"
    assert end.startswith("Resolved")
    assert "Kubernetes could not save changes for 40 s." in text
    assert not violations(outage)


def test_a_short_stall_that_ended_the_controllers_sends_one_message(stall):
    ((title, text),) = told(stall)

    assert title.startswith("warning, over: The scheduler and the controller manager lost their")
    assert "API server cp-2 completed no write for 14 s." in text
    assert "could not save changes" not in text
    assert not violations(stall)


@pytest.mark.parametrize(
    ("name", "cause", "seconds"),
    [
        ("hung-disk", "the disk of etcd member m1 does not respond", 14),
        ("memory-neighbour", "cache.service is taking the memory of etcd member m1", 40),
    ],
)
def test_a_stalled_host_of_the_only_api_server_is_named_with_the_controllers(name, cause, seconds):
    run = simulated(f"{name}-ends-the-controllers")

    (start, _), (_, text) = told(run)
    assert start == f"critical: Kubernetes cannot save changes: {cause}"
    assert f"Kubernetes could not save changes for {seconds} s." in text
    assert "The scheduler and the controller manager lost their leadership" in text
    assert not kinds(run)


def test_controllers_that_end_while_the_agent_restarts_are_reported():
    ((title, text),) = told(simulated("controllers-end-while-the-agent-restarts"))

    assert title.startswith("warning, over: The scheduler and the controller manager lost their")
    assert "etcdscope did not observe the cluster for 15 s." in text


def test_an_effect_of_an_outage_does_not_report_the_controllers_again():
    (start, _), (end, text) = told(simulated("controllers-end-in-a-freeze"))

    assert start.startswith("critical: Kubernetes cannot save changes")
    assert end.startswith("Resolved")
    assert "lost their leadership" in text


def test_an_earlier_cut_is_not_blamed_for_the_controllers_of_a_lost_host():
    story = """cluster m1 m2 m3 leader=m3
        kubernetes
        0s cp-2 leads-controllers
        10s m1-m2 cut
        30s m1-m2 repaired
        32s m2 host-lost
        70s end"""

    ((title, text),) = told(run_scenario(parse(story), review=False))

    assert title.endswith("etcd member m2 is down")
    assert "lost their leadership" in text


def test_a_planned_restart_of_the_controllers_sends_nothing():
    run = simulated("controllers-restarted")

    assert not run.chat
    found = [d for event in run.events if event.incident for d in event.incident.disruptions]
    assert not [one for one in found if one.ended_a_controller or one.is_outage]
    assert not violations(run)


def test_requests_that_fail_in_a_quiet_cluster_are_one_problem():
    run = simulated("requests-fail-in-a-quiet-cluster")

    ((title, _),) = told(run)
    assert title.startswith("critical: Most writes in etcd are failing")
    assert not violations(run)


def test_leases_that_expire_while_they_are_used_are_sent():
    run = simulated("renewed-leases-expire")

    (title, text), *_ = told(run)
    assert title.endswith("clients are using leases that have expired")
    assert "200 leases that were being renewed expired together." in text
    # The first writes that succeed again do not lower the share of those before them.
    last = [event.incident for event in run.events if event.incident][-1]
    assert outages(last.disruptions).seconds > 40


@pytest.mark.nightly
def test_watches_that_are_cancelled_again_and_again_are_sent():
    run = simulated("watches-cancelled-again-and-again")

    (title, text), *_ = told(run)
    assert "Most watches in etcd are failing" in title
    assert "(cancelled by etcd)" in text
    assert not [s for s in run.shown if 50 < s.at < 110 and "Healthy" in s.verdict.sentence]


def test_writes_that_hang_while_reads_work_are_one_outage():
    run = simulated("writes-pending-while-reads-work")

    (start, _), (_, text) = told(run)
    assert start.startswith("critical: etcd cannot save changes")
    assert "etcd could not save changes for 49 s." in text
    titles = {e.incident.title for e in run.events if e.incident and 35 < e.at - T0 < 69}
    assert all(title.startswith("etcd cannot save changes") for title in titles)
    last = [event.incident for event in run.events if event.incident][-1]
    assert len(outages(last.disruptions).parts) <= 2


def test_a_member_that_serves_nothing_is_not_also_called_slow():
    cuts = (f"{at}s m1-m3 cut\n{at + 4.5}s m1-m3 repaired" for at in (20.1, 41.2))
    run = run_scenario(parse("\n".join(("cluster m1 m2 m3 leader=m1", *cuts, "60s end"))))

    found = [d for event in run.events if event.incident for d in event.incident.disruptions]
    assert any(one.blocks_writes for one in found)
    assert not [one for one in found if one.harm is Harm.SLOW and one.seconds > 2]


@pytest.mark.nightly
def test_an_outage_stays_one_across_a_restart_of_the_agent(tmp_path):
    scenario = named("agent-restarted-in-an-outage")
    run = run_scenario(scenario, review=True)
    history_of(scenario, tmp_path / "data")

    async def reported():
        async with Archive.open(tmp_path / "data") as archive:
            (cluster,) = await stored_clusters(archive)
            return (await read_history(archive, cluster, (T0 + 5, T0 + 100), ())).availability

    availability = asyncio.run(reported())
    down, unseen = map(availability.seconds, (ServiceState.UNAVAILABLE, ServiceState.NOT_OBSERVED))
    _, (_, text) = told(run)
    assert f"etcd could not save changes for at least {down:.0f} s." in text
    assert f"etcdscope did not observe the cluster for {unseen:.0f} s." in text
    assert unseen >= 20
    assert down + unseen == pytest.approx(70, abs=3)
    assert not violations(run)


@pytest.mark.parametrize(
    ("impact", "kind"),
    [
        ("Deployments are not affected.", "not-affected"),
        ("Kubernetes has been unable to save changes for 2 min 31 s.", "outage"),
        ("etcd could not save changes for 1 s.", "outage"),
        ("m1 and m2 have served no request for 10 s.", "no-write"),
        ("API server cp-2 completed no write for 53 s.", "no-write"),
        ("Writes typically took 400 ms or more for 9 s.", "slow"),
        ("The scheduler lost its leadership, and was replaced.", "leadership"),
    ],
)
def test_a_sentence_about_something_that_did_not_happen(outage, impact, kind):
    chat = with_first_message(outage, impact=impact)

    assert kinds(outage, chat=chat) == {f"false-sentence {kind}"}


def test_errors_that_nobody_got(outage, monkeypatch):
    monkeypatch.setattr(outage.truth.service, "stops", defaultdict(list))
    chat = with_first_message(outage, impact="80 % of the writes have failed for 20 s.")

    assert "false-sentence errors" in kinds(outage, chat=chat)


@pytest.mark.parametrize(
    ("earlier", "longer", "expected"),
    [
        (0, 0, set()),
        (2, 2, {"outage-differs"}),
        (5, 0, {"outage-differs", "outage-times history"}),
        (0, 5, {"outage-differs", "outage-times history"}),
    ],
)
def test_a_stored_outage_with_other_times(outage, earlier, longer, expected):
    moved = tuple(
        replace(one, began=one.began - earlier, until=one.until - earlier + longer)
        for one in outage.stored.disruptions
    )

    assert kinds(outage, stored=replace(outage.stored, disruptions=moved)) == expected


def test_an_outage_that_is_missing(outage):
    assert kinds(outage, stored=ServiceRecord()) == {"outage-differs", "outage-missing history"}
    assert kinds(outage, processes=[]) == {"outage-missing events"}


def test_a_title_that_does_not_fit_its_delivery(outage):
    (_, start), _ = outage.chat
    late = replace(start, delay=Delay(70.0, outdated=True))
    risk = Clause(*["Kubernetes is one failure away from an outage"] * 2)
    mild = with_first_message(outage, title_parts=Title(start.about.title_parts.cause, risk))

    assert kinds(outage, chat=[(70.0, start)]) == {"title-outdated"}
    assert kinds(outage, chat=[(100.0, start)]) == {"title-outdated", "late-unsaid"}
    assert kinds(outage, chat=[(100.0, late)]) == set()
    assert kinds(outage, chat=[(45.0, mild[0][1])]) == {"title-understates"}


@pytest.mark.parametrize("name", [OUTAGE, "requests-fail-in-a-quiet-cluster"])
def test_a_healthy_verdict_while_requests_fail(outage, name):
    run = outage if name == OUTAGE else simulated(name)
    shown = [replace(one, verdict=run.shown[-1].verdict) for one in run.shown]

    assert kinds(run, shown=shown) == {"healthy-while-failing"}


def test_a_stall_with_too_few_or_too_many_messages(stall, monkeypatch):
    assert kinds(stall, chat=[]) == {"controller-unreported"}
    assert kinds(stall, chat=[*stall.chat, *stall.chat]) == {"controller-sent-again"}

    monkeypatch.setattr(type(stall.truth.service), "exits", [])
    assert kinds(stall) == {"absorbed-stall-sent", "false-sentence leadership"}
