"""Builds disruptions tersely. Unless a test says otherwise, they have ended."""

from etcdscope.model.disruption import CONTROLLER, Disruption, Harm, Requests, Witness
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.records import replace


def stop(began, until, affected=CLUSTER, **changes):
    """Return a time in which all requests failed."""
    one = Disruption(affected, Requests.ALL, Harm.FAILING, Witness.STATUS, began, until)
    return replace(one, **{"ongoing": False} | changes)


def gap(began, until):
    return stop(began, until, harm=Harm.UNOBSERVED, witness=Witness.AGENT)


def hidden(began, until, member):
    return replace(gap(began, until), affected=member, reason="unreachable")


def slow(began, until, affected=CLUSTER, **changes):
    return stop(began, until, affected, harm=Harm.SLOW, requests=Requests.WRITES, **changes)


def errors(began, until, share, **changes):
    harm = Harm.FAILING if share > 0.9 else Harm.PARTLY_FAILING
    usual = {"requests": Requests.WRITES, "harm": harm, "witness": Witness.COUNTERS}
    return stop(began, until, share=share, **usual | changes)


def lost(began, until, name="kube-scheduler", **changes):
    of_lease = {"requests": Requests.LEADERSHIP, "witness": Witness.LEASE}
    return stop(began, until, Subject(CONTROLLER, name), **of_lease | changes)
