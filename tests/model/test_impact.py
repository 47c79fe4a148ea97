"""The figures and the sentences that follow from a service record."""

import pytest
from tests.disruptions import errors, gap, hidden, lost, slow, stop

from etcdscope.model.disruption import KUBERNETES_API, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.finding import Subject
from etcdscope.model.impact import Total, outages, separate_outages, within
from etcdscope.model.text.impact import effect_on_all, impact_sentences, impact_text, past_effect

M1, M2, CP1 = Subject.member("m1"), Subject.member("m2"), Subject("apiserver", "cp-1")
MANAGER = "kube-controller-manager"


@pytest.mark.parametrize(
    ("record", "seconds", "separate"),
    [
        pytest.param([], 0, [], id="nothing"),
        pytest.param([stop(0, 20), stop(10, 30)], 30, [(0, 30)], id="two witnesses"),
        pytest.param([stop(0, 10), stop(11, 30)], 30, [(0, 30)], id="a handover"),
        pytest.param([stop(0, 10), stop(20, 30)], 20, [(0, 10), (20, 30)], id="two outages"),
        pytest.param([stop(0, 10), gap(10, 50), stop(51, 60)], 19, [(0, 60)], id="across a gap"),
        pytest.param([stop(0, 10), gap(10, 50)], 10, [(0, 10)], id="a gap is no outage"),
        pytest.param([stop(0, 10), stop(0, 40, KUBERNETES_API)], 40, [(0, 40)], id="Kubernetes"),
        pytest.param([stop(0, 10, M1), stop(0, 10, CP1)], 0, [], id="only parts"),
        pytest.param([slow(0, 90), stop(90, 93, harm=Harm.STALLED)], 0, [], id="only delays"),
        pytest.param([errors(0, 30, 1.0, requests=Requests.READS)], 0, [], id="only reads"),
    ],
)
def test_an_outage_is_the_time_in_which_nothing_could_be_written(record, seconds, separate):
    assert (outages(record).seconds, separate_outages(record)) == (seconds, separate)


def test_a_mean_is_weighted_by_time_and_ignores_parts_without_the_figure():
    total = Total.of([errors(0, 30, 1.0), errors(30, 40, 0.2), stop(40, 1000)])

    assert total.mean(lambda one: one.share) == pytest.approx(0.8)


def test_a_period_cuts_the_disruptions_at_its_edges():
    record = [stop(0, 5), stop(8, 12), stop(18, 40)]

    assert within(record, (10, 20)) == [stop(10, 12), stop(18, 20)]


def test_of_joined_records_only_the_newest_knows_what_goes_on():
    killed = ServiceRecord(((0, 50),), (stop(10, 30, M1, ongoing=True), stop(40, 45, ongoing=True)))
    running = ServiceRecord(((35, 90),), (stop(40, 90, ongoing=True),))

    assert ServiceRecord.joined([running, killed]) == ServiceRecord(
        ((0, 90),), (stop(10, 30, M1), stop(40, 90, ongoing=True))
    )


@pytest.mark.parametrize(
    ("record", "text"),
    [
        ([], ""),
        ([stop(0, 14)], "etcd could not save changes for 14 s."),
        (
            [stop(0, 151, KUBERNETES_API, ongoing=True)],
            "Kubernetes has been unable to save changes for 2 min 31 s.",
        ),
        (
            [stop(0, 10), stop(60, 80, ongoing=True)],
            "etcd could not save changes for 30 s in all, in 2 outages. The last one goes on.",
        ),
        (
            [stop(0, 10), gap(10, 50), stop(50, 60)],
            (
                "etcd could not save changes for at least 20 s."
                " etcdscope did not observe the cluster for 40 s."
            ),
        ),
        ([stop(0, 20, M1), stop(1, 20, M2)], "m1 and m2 served no request for 19 s."),
        (
            [stop(4, 20), stop(0, 20, M1), stop(2, 20, M2)],
            "etcd could not save changes for 16 s. m1 served no request for 20 s.",
        ),
        ([hidden(0, 30, M1), stop(30, 50, M1)], "m1 served no request for at least 20 s."),
        ([hidden(0, 30, M2), stop(30, 50, M1)], "m1 served no request for 20 s."),
        ([hidden(0, 20, M1), stop(30, 50, M1)], "m1 served no request for 20 s."),
        ([stop(0, 20), stop(0, 21, M1)], "etcd could not save changes for 20 s."),
        (
            [stop(0, 20, CP1, ongoing=True)],
            "API server cp-1 has completed no write for 20 s.",
        ),
        (
            [errors(0, 30, 1.0, reason="NotFound")],
            "100 % of the writes failed for 30 s (NotFound).",
        ),
        (
            [errors(0, 30, 0.2, affected=CP1, ongoing=True)],
            "20 % of the writes through API server cp-1 have failed for 30 s.",
        ),
        ([slow(0, 99, latency=0.4)], "Writes typically took 400 ms or more for 99 s."),
        ([slow(0, 2, latency=0.4)], ""),
        ([stop(0, 3, harm=Harm.STALLED)], "Writes hung for up to 3 s."),
        (
            [stop(0, 5, requests=Requests.LEASES, witness=Witness.COUNTERS, count=200)],
            "200 leases that were being renewed expired together.",
        ),
        ([lost(0, 17)], "The scheduler lost its leadership, and was replaced."),
        (
            [lost(0, 17), lost(1, 18, MANAGER)],
            "The scheduler and the controller manager lost their leadership, and were replaced.",
        ),
        (
            [lost(0, 17, MANAGER), lost(60, 77, MANAGER)],
            "The controller manager lost its leadership 2 times, and was replaced.",
        ),
        ([lost(0, 9, harm=Harm.STALLED, ongoing=True)], ""),
    ],
)
def test_a_sentence_states_what_the_record_holds(record, text):
    assert impact_text(record) == text


def test_what_is_over_is_in_the_past_tense_even_if_the_record_was_left_open():
    record = [stop(0, 14, ongoing=True)]

    assert impact_text(record, over=True) == "etcd could not save changes for 14 s."


def test_a_brief_text_keeps_the_gravest_sentences_and_those_on_controllers_and_gaps():
    record = [slow(0, 30, latency=0.4), stop(30, 44), stop(30, 90, M1), lost(30, 47), gap(90, 99)]

    outage, member, slowness, *others = impact_sentences(record)

    assert slowness.startswith("Writes typically took")
    assert len(others) == 2
    assert impact_text(record) == " ".join((outage, member, *others))


@pytest.mark.parametrize(
    ("record", "effect"),
    [
        ([slow(0, 9), stop(0, 9, KUBERNETES_API)], "Kubernetes cannot save changes"),
        ([errors(0, 30, 0.6, requests=Requests.READS)], "most reads in etcd are failing"),
        ([errors(0, 30, 0.4)], None),
        ([stop(0, 3, harm=Harm.STALLED)], "writes to etcd are hanging"),
        ([slow(0, 30, KUBERNETES_API)], "Kubernetes is slow to save changes"),
        ([stop(0, 30, M1), gap(30, 60)], None),
    ],
)
def test_a_title_has_the_gravest_effect_on_the_whole_service(record, effect):
    found = effect_on_all(record)

    assert (found and found.clause.present) == effect


@pytest.mark.parametrize(
    ("record", "effect"),
    [
        ([stop(0, 14), lost(0, 17)], "etcd could not save changes for 14 s"),
        ([stop(0, 14, M1), lost(0, 17)], "the scheduler lost its leadership"),
        ([stop(0, 14, M1), slow(0, 60)], None),
    ],
)
def test_only_an_outage_or_the_end_of_a_controller_is_worth_a_title_afterwards(record, effect):
    found = past_effect(record)

    assert (found and found.present) == effect


def test_the_agent_was_running_while_only_one_member_was_out_of_its_sight():
    record = ServiceRecord(((0, 100),), (hidden(10, 30, M1), gap(50, 60)))

    assert record.absences == [(50, 60)]
