"""The simulated cluster shows the agent the same signals as real etcd does, for fourteen faults."""

import json
from collections import Counter, defaultdict
from math import inf

import pytest
from tests.simulation.real_faults import BEFORE_SECONDS, FAULT_SECONDS, REAL_FAULTS, RECORDED
from tests.simulation.run import readings_of
from tests.simulation.scenario import parse
from tests.virtual_time import T0

from etcdscope.agent.store.recording import open_recording
from etcdscope.model import signal
from etcdscope.model.source import SourceName

pytestmark = pytest.mark.replay

# By then elections are over, and the members have given up their streams to a silent peer.
SETTLED_SECONDS = 12.0
# Raft draws its election timeout between 1 and 2 s, and polls are half a second apart.
TOLERANCE_SECONDS = 2.0
SLOW_SECONDS = 0.2
POLLED = ("status", "raftvars", "metrics", "members", "probe")
STATES = (
    signal.PORT_STATE,
    signal.HAS_LEADER,
    signal.ACTIVE_PEERS,
    signal.PROGRESS_STATE,
    signal.RAFT_STATE,
)
COUNTERS = (signal.RAFT_COMMIT, signal.PEER_RECEIVED_BYTES, signal.PEER_SENT_FAILURES)


class Signature:
    """What the readings around a fault show, with members named by their role before it."""

    def __init__(self, readings, injected_at, affected):
        self.settled = [r for r in readings if r.ended >= injected_at + SETTLED_SECONDS]
        self.after = [r for r in readings if r.ended >= injected_at]
        self.injected_at = injected_at
        before = [r for r in readings if r.ended < injected_at]
        self.members = {r.endpoint: r.member for r in before if r.member}
        self.term = [*_values(before, signal.RAFT_TERM)][-1]
        leader = [*_values(before, signal.RAFT_LEAD)][-1]
        followers = sorted({*self.members.values()} - {leader})
        # Of two equal followers, the one that the fault makes leader comes first.
        later = Counter(_values(self.settled, signal.RAFT_LEAD))
        followers.sort(key=lambda member: (member not in affected, -later[member]))
        self.names = dict(zip((leader, *followers), ("m1", "m2", "m3"), strict=True))

    def states(self):
        """Return the most frequent outcome of each poll, and value of each state."""
        seen = defaultdict(Counter)
        for name, reading in self._settled_by_member():
            if reading.source in POLLED:
                seen[f"{name} {reading.source}"][str(reading.failure or "ok")] += 1
            for one in reading.observations:
                key = f"{name} {one.signal.name} {self.names.get(one.key, one.key)}".strip()
                if one.signal in STATES and self.names.get(one.key) != name:
                    seen[key][one.value] += 1
                elif one.signal is signal.RAFT_TERM:
                    seen[key]["rose" if one.value > self.term else "same"] += 1
                elif one.signal is signal.LINEARIZABLE_OK:
                    seconds = next(_values([reading], signal.LINEARIZABLE_SECONDS), inf)
                    seen[key]["slow or failing" if seconds > SLOW_SECONDS else "fast"] += 1
        return {key: values.most_common(1)[0][0] for key, values in seen.items()}

    def growing(self):
        """Return the counters that still grow, and the members whose fsyncs are slow."""
        series = defaultdict(list)
        for name, reading in self._settled_by_member():
            for one in reading.observations:
                if one.signal in (*COUNTERS, signal.WAL_FSYNC) and one.key in ("", *self.names):
                    key = f"{name} {one.signal.name} {self.names.get(one.key, '')}".strip()
                    series[key].append(one.value)
        return {key for key, values in series.items() if _grows(values[0], values[-1])}

    def moments(self):
        """Return the seconds from the fault to the first sign of each change."""
        first = {}
        for reading in self.after:
            name = self.names.get(self.members.get(reading.endpoint))
            if reading.source is SourceName.RAFTVARS:
                signs = {
                    f"{name} stops responding": reading.failure,
                    "the term rises": any(
                        t > self.term for t in _values([reading], signal.RAFT_TERM)
                    ),
                }
            else:
                signs = {
                    f"{name} disconnects {'gracefully' if graceful else 'abruptly'}": True
                    for graceful in _values([reading], signal.DISCONNECT)
                }
            for sign in (sign for sign, shows in signs.items() if shows):
                first.setdefault(sign, reading.ended - self.injected_at)
        return first

    def _settled_by_member(self):
        for reading in self.settled:
            if name := self.names.get(self.members.get(reading.endpoint)):
                yield name, reading


def _values(readings, wanted):
    return (o.value for reading in readings for o in reading.observations if o.signal is wanted)


def _grows(first, last):
    if isinstance(first, float | int):
        return last > first
    fsyncs = last.counts[-1] - first.counts[-1]
    return last.total - first.total > SLOW_SECONDS * fsyncs > 0


def real(name):
    injection = json.loads((RECORDED / f"{name}.json").read_text())
    readings = [r for one in open_recording(RECORDED / f"{name}.recording") for r in one.readings]
    return Signature(readings, injection["at"], injection["members"])


def simulated(name):
    fault, end = REAL_FAULTS[name].simulated, BEFORE_SECONDS + FAULT_SECONDS
    scenario = parse(f"cluster m1 m2 m3 leader=m1\n{BEFORE_SECONDS}s {fault}\n{end}s end")
    affected = [f"a{number}" for number in "123" if f"m{number}" in fault]
    return Signature(readings_of(scenario), T0 + BEFORE_SECONDS, affected)


@pytest.mark.parametrize("name", REAL_FAULTS)
def test_a_simulated_fault_has_the_signals_of_the_real_one(name):
    expected, found = real(name), simulated(name)

    assert found.states() == expected.states()
    assert found.growing() == expected.growing()
    assert found.moments() == pytest.approx(expected.moments(), abs=TOLERANCE_SECONDS)
