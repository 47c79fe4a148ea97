import pytest
from tests.tools.operations.simulation import cluster_of, simulate
from tests.virtual_time import VirtualClock

from etcdscope.clients.etcd.answers import Status
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.runbooks.leadership import plan_leader_move
from etcdscope.core.runbooks.space import plan_defragmentation
from etcdscope.model.cluster import Alarm, Member
from etcdscope.model.margin import FollowerLinks
from etcdscope.model.plan import NOSPACE, MemberFacts, SpacePolicy
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.restart import RestartOutlook, RestartProblem
from etcdscope.tools.operations.background import Background
from etcdscope.tools.operations.link_probe import MAX_SECONDS, measure_links, with_links
from etcdscope.tools.operations.member_probe import MemberProbe
from etcdscope.tools.operations.observer import state_of
from etcdscope.tools.operations.ok_to_stop import may_stop, wait_until_ok
from etcdscope.tools.operations.text import quorum_effect

M2_M3 = frozenset({("a2", "a3")})
CUT, SUSPECT, UNSEEN = (FollowerLinks(**{kind: M2_M3}) for kind in ("cut", "suspect", "unseen"))


def outlook(summary, *, certain=True):
    problem = RestartProblem("a2", "certificate", summary, "Repair it.", certain)
    return {"restart": RestartOutlook((problem,))}


WRONG_DATA = {"hash_differs": True} | outlook("The data of m2 is wrong.")


def linked(links, voters=3):
    return replace(cluster_of(voters), links=links)


def approved(cluster, **options):
    answers = {m.name: may_stop(cluster, m, **options).status.exit_code for m in cluster.members}
    return " ".join(name for name, code in answers.items() if code == 0)


@pytest.mark.parametrize(
    ("cluster", "members", "reason"),
    [
        (linked(CUT), "m2 m3", "The link between m2 and m3 is cut."),
        (linked(SUSPECT), "m2 m3", "The link between m2 and m3 may be cut"),
        (linked(CUT, 5), "m1 m2 m3 m4 m5", "m1 can be stopped."),
        (replace(cluster_of(5, m5={"up": False}), links=CUT), "m2 m3 m5", "m2 and m3 is cut."),
        (cluster_of(m2=WRONG_DATA), "", "The data of m2 differs"),
        (cluster_of(5, m2=WRONG_DATA), "m1 m3 m4 m5", "holds with m3, m4 and m5."),
        (replace(cluster_of(), data_agrees=False), "", "no majority shows which"),
        (cluster_of(m2={"wal_deleted": True} | outlook("")), "", "The WAL of m2 was deleted."),
        (cluster_of(m1=outlook("Its key is gone.")), "m2 m3", "Its key is gone. Repair it."),
    ],
)
def test_the_rest_must_be_a_connected_quorum_and_the_member_must_return(cluster, members, reason):
    assert approved(cluster) == members
    assert reason in may_stop(cluster, cluster.leader).summary


def test_a_problem_of_the_next_start_that_is_undecided_is_no_yes():
    cluster = cluster_of(m2=outlook("Its CA file may be old.", certain=False))

    assert may_stop(cluster, cluster.members[1]).status.exit_code == 3


def test_a_link_without_metrics_is_named_and_decides_only_if_strict():
    cluster = linked(UNSEEN)
    lenient, strict = (may_stop(cluster, cluster.leader, strict=one) for one in (False, True))

    assert (lenient.status.exit_code, strict.status.exit_code) == (0, 3)
    for result in (lenient, strict):
        assert "Could not check whether m2 and m3 reach each other" in result.summary
    assert approved(cluster, strict=True) == "m2 m3"


def test_among_mixed_versions_it_says_why_the_data_was_not_compared():
    cluster = replace(cluster_of(m1={"version": "3.6.18"}), data_agrees=None)

    assert "(the hashes of different versions" in may_stop(cluster, cluster.leader).summary


def with_metrics(links, *names, voters=3):
    return replace(
        cluster_of(voters, **{name: {"counts_traffic": True} for name in names}), links=links
    )


@pytest.mark.parametrize(
    ("cluster", "members"),
    [
        pytest.param(with_metrics(UNSEEN, "m2", "m3"), "m2 m3", id="undecided"),
        pytest.param(with_metrics(UNSEEN, "m1", "m2"), "m1 m2 m3", id="one end has no metrics"),
        pytest.param(with_metrics(UNSEEN, "m2", "m3", voters=5), "m1 m2 m3 m4 m5", id="not needed"),
    ],
)
def test_the_quorum_may_not_rely_on_a_link_that_is_measured_but_undecided(cluster, members):
    assert approved(cluster) == members
    assert may_stop(cluster, cluster.leader).status.exit_code == (0 if "m1" in members else 3)


@pytest.mark.parametrize(
    ("measured", "code"),
    [([UNSEEN, UNSEEN, FollowerLinks()], 0), ([UNSEEN, CUT], 2), ([UNSEEN] * 3, 3)],
)
def test_an_undecided_link_is_measured_again_without_wait(measured, code):
    states = [with_metrics(links, "m2", "m3") for links in measured]

    async def observe():
        return cluster_of()

    async def examine(_):
        return states.pop(0)

    async def ask():
        return await wait_until_ok(
            "m1", observe, examine, VirtualClock(), seconds=0, strict=False, waiting=print
        )

    assert (simulate(ask()).status.exit_code, states) == (code, [])


@pytest.mark.parametrize(
    ("failure", "served", "code"),
    [
        pytest.param(Failure.TIMEOUT, True, 3, id="other reads have succeeded"),
        pytest.param(Failure.TIMEOUT, None, 3, id="other reads could not be timed"),
        pytest.param(Failure.TIMEOUT, False, 2, id="other reads have failed too"),
        pytest.param(Failure.REJECTED, True, 2, id="etcd has refused the read"),
    ],
)
def test_a_read_that_times_out_is_a_refusal_only_with_further_evidence(failure, served, code):
    members = [Member(f"a{n}", f"m{n}", client_urls=(f"http://m{n}",)) for n in (1, 2, 3)]
    status = Status("c1", "", 9, "3.5.30", 1, 1, "a1", 9, 9, 2, is_learner=False)
    error = EtcdError(failure, "")
    probes = {m.id: MemberProbe(m.name, replace(status, member_id=m.id), error) for m in members}
    cluster = state_of(members, probes)
    watched = {m.id: MemberFacts(id=m.id, up=True, caught_up=served) for m in members}
    background = Background(
        members=watched, causes=frozenset(), incidents=(), platform="", doubt=""
    )

    async def observe():
        return cluster

    async def examine(_):
        return background.without_failed_voters(cluster)

    async def ask():
        return await wait_until_ok(
            "m2", observe, examine, VirtualClock(), seconds=0, strict=True, waiting=print
        )

    assert simulate(ask()).status.exit_code == code


def test_metrics_that_were_read_before_are_waited_for_if_they_are_slow():
    async def measure(cluster):
        clock = VirtualClock()
        began = clock.now()
        await measure_links(cluster, lambda _: clock.sleep(60), clock)
        return clock.now() - began

    assert simulate(measure(with_metrics(FollowerLinks(), "m2", "m3"))) >= MAX_SECONDS
    assert simulate(measure(cluster_of())) < MAX_SECONDS / 2


def test_a_yes_lists_what_was_not_checked():
    unseen = ("the files of m2 (that needs root on its host)", "the peer certificate of m2")
    blind = cluster_of(m2={"restart": RestartOutlook(unseen=unseen)})
    sighted = replace(cluster_of(m2={"restart": RestartOutlook()}), data_agrees=True)

    assert may_stop(sighted, sighted.members[1]).plan.warnings == ()
    assert may_stop(blind, blind.members[1]).plan.warnings == (
        (
            "Could not check whether the members' data is equal, the files of m2 (that needs root"
            " on its host) and the peer certificate of m2."
        ),
    )


def test_a_yes_during_nospace_says_that_writes_are_refused():
    cluster = cluster_of(alarms=(Alarm(NOSPACE, "a1"),))
    result = may_stop(cluster, cluster.members[1])

    assert result.status.exit_code == 0
    assert result.plan.warnings[0].startswith("The NOSPACE alarm is active")
    assert "etcd refuses writes" in result.summary


def test_a_yes_for_a_member_that_is_down_does_not_promise_its_return():
    cluster = cluster_of(m3={"up": False})
    result = may_stop(cluster, cluster.members[2])

    assert result.status.exit_code == 0
    assert "Could not check whether m3 will come back: it does not answer now." in result.summary


def test_a_user_who_may_not_read_the_status_is_told_which_role_is_needed():
    async def denied(*_):
        code = "etcdserver: permission denied"
        raise EtcdError(Failure.PERMISSION_DENIED, f"m1 denies permission: {code}.", code)

    async def ask():
        return await wait_until_ok(
            "m1", denied, denied, VirtualClock(), seconds=0, strict=False, waiting=pytest.fail
        )

    result = simulate(ask())

    assert result.status.exit_code == 3
    assert result.summary.endswith("denied. Use --user with a user who has the root role.")


def test_the_links_of_a_member_that_returned_after_the_measurement_are_unseen():
    before = cluster_of(m3={"up": False})

    assert with_links(cluster_of(), FollowerLinks(), measured_in=before).links == UNSEEN


@pytest.mark.parametrize("page", [EtcdError(Failure.UNSUPPORTED, "no metrics"), b"# filtered\n"])
def test_links_without_metrics_are_not_waited_for(page):
    async def read(_):
        if isinstance(page, EtcdError):
            raise page
        return page

    async def measure():
        clock = VirtualClock()
        began = clock.now()
        return await measure_links(cluster_of(), read, clock), clock.now() - began

    links, seconds = simulate(measure())

    assert links == UNSEEN
    assert seconds < MAX_SECONDS / 10


def test_leadership_does_not_move_to_a_member_with_a_cut_link_or_wrong_data():
    wrong = cluster_of(m2={"hash_differs": True})

    assert "m2 and m3 is cut" in plan_leader_move(linked(CUT)).refusal
    assert "m2 and m3 is cut" in plan_defragmentation(linked(CUT), SpacePolicy()).refusal
    assert "data of m2 differs" in plan_leader_move(wrong, wrong.members[1]).refusal
    assert plan_leader_move(wrong).actions[0].member.name == "m3"
    assert plan_leader_move(linked(CUT, 5)).actions[0].member.name == "m4"


def test_a_plan_states_the_margin_that_a_cut_link_leaves():
    def effect(cluster):
        return quorum_effect(cluster, plan_defragmentation(cluster, SpacePolicy()))

    assert effect(cluster_of(5)).endswith("4 of 5, and the cluster tolerates 1 further failure.")
    assert effect(linked(CUT, 5)).endswith("4 of 5, and the cluster tolerates no further failure.")


@pytest.mark.parametrize("strict", [False, True])
def test_a_name_that_does_not_resolve_is_a_warning_and_no_refusal(strict):
    cluster = replace(cluster_of(), unresolved_names=("m1.etcd.test",))

    result = may_stop(cluster, cluster.members[1], strict=strict)

    assert result.status.exit_code == 0
    assert "cannot resolve m1.etcd.test" in result.plan.warnings[0]
    assert "m2 may not come back" in result.summary
