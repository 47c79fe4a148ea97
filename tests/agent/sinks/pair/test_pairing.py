"""Two real outboxes with one chat, in virtual time. The agent "a" has started first."""

import asyncio
import random
from contextlib import asynccontextmanager

import pytest
from tests.agent.sinks.fakes import changed, closed, incident, opened
from tests.agent.sinks.pair.network import OTHER, Network, SimPartner
from tests.agent.sinks.simulation import NAMES, Chat, parts, simulated
from tests.simulation.machine import virtual_machine
from tests.virtual_time import VirtualClock

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import BusyError
from etcdscope.agent.sinks.matchers import LabelMatcher
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.pair import log
from etcdscope.agent.sinks.pair.status import PairCursor
from etcdscope.agent.sinks.silences import Silence
from etcdscope.model.disruption import CONTROLLER, Disruption, Harm, Requests, Witness
from etcdscope.model.episode import FaultEpisode, SeenSpan, Waits
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.protocols import DeliveryError
from etcdscope.model.records import replace


class Pair(Network):
    def __init__(self):
        super().__init__()
        self.chat, self.tasks = Chat(), {}

    async def start(self, name, *, chat=None, skew=0.0, partner="", path=None, **options):
        clock = VirtualClock()
        clock.jump = skew
        receiver = ReceiverQueue(chat or self.chat, **{"pages": True, "summarizes": True} | options)
        outbox = self.outboxes[name] = Outbox([receiver], clock, path)
        outbox.serve(SimPartner(self, partner or OTHER[name]))
        self.tasks[name] = asyncio.create_task(outbox.run())
        await asyncio.sleep(3)

    async def kill(self, name):
        del self.outboxes[name]
        self.tasks[name].cancel()
        await asyncio.wait([self.tasks[name]])
        assert self.tasks.pop(name).cancelled()

    async def sees(self, names, kind, cluster="prod", *, then=20, **changes):
        """Give these agents an event, each with its own id and times."""
        for name in names:
            now = self.outboxes[name].queue.clock.now()
            fault = incident(id=name, since=now, cluster_name=cluster, **changes)
            self.outboxes[name].put([replace(kind(fault, now), cluster_name=cluster)])
        await asyncio.sleep(then)

    def silences(self, name):
        return self.outboxes[name].router.silences

    @property
    def thread(self):
        return [f"{one.kind} {one.about.id}" for sent in self.chat.messages for one in parts(sent)]


@asynccontextmanager
async def paired(a=(), b=(), **both):
    with virtual_machine(asyncio.get_running_loop()):
        pair = Pair()
        await pair.start("a", **dict(a), **both)
        await pair.start("b", **dict(b), **both)
        yield pair
        for name in [*pair.tasks]:
            await pair.kill(name)


def silence(value="prod", operator="="):
    matchers, now = (LabelMatcher("cluster", operator, value),), VirtualClock().now()
    return Silence(id="s", matchers=matchers, starts_at=now - 900, ends_at=now + 900, comment="x")


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("skew", [0, 3600, -3600])
@pytest.mark.parametrize("delay", [0, 3, 15])
@pytest.mark.parametrize("order", ["ab", "ba"])
@simulated
async def test_each_message_arrives_once_whoever_is_early(skew, delay, order):
    story = [(opened, Severity.WARNING), (changed, Severity.CRITICAL)]
    story += [(changed, Severity.WARNING), (closed, Severity.WARNING)]
    async with paired(b={"skew": skew}) as pair:
        for kind, severity in story * 2:
            await pair.sees(order[0], kind, severity=severity, summary="takes 1 s", then=delay)
            await pair.sees(order[1], kind, severity=severity, summary="takes 1.2 s")

    assert pair.chat.reported == [f"{kind.__name__} prod" for kind, _ in story * 2]


@pytest.mark.parametrize(
    "other", [{"subject": Subject.member("2")}, {"cause": "cpu-starved"}, {"cluster": "test"}]
)
@simulated
async def test_a_fault_that_only_the_second_sees_is_sent(other):
    async with paired() as pair:
        await pair.sees("a", opened, then=0)
        await pair.sees("b", opened, then=7, **other)

    assert pair.thread == ["opened a", "opened b"]


@simulated
async def test_a_worse_diagnosis_joins_the_thread_of_the_partner():
    async with paired() as pair:
        await pair.sees("a", opened)
        await pair.sees("b", opened, severity=Severity.CRITICAL)
        await pair.sees("ab", closed)

    assert pair.thread == ["opened a", "changed a", "closed a"]


@simulated
async def test_a_thread_that_a_dead_partner_left_open_hides_no_later_fault():
    async with paired() as pair:
        await pair.sees("a", opened)
        await pair.kill("a")
        await asyncio.sleep(30)
        await pair.sees("b", opened, then=1)

    assert pair.thread == ["opened a", "opened b"]


@pytest.mark.parametrize(("until", "later"), [(10, []), (90, ["opened b"])])
@simulated
async def test_a_past_fault_is_sent_only_if_the_partners_thread_has_not_covered_it(until, later):
    async with paired(notify_after=Waits(warning=1.0, critical=1.0)) as pair:
        began = pair.outboxes["b"].queue.clock.now()
        present = FaultEpisode(SeenSpan(began - 5, began))
        await pair.sees("a", opened, episode=present)
        await pair.sees("a", closed, then=100)
        over = FaultEpisode(SeenSpan(began - 5, began + until), ongoing=False)
        scheduler = Subject(CONTROLLER, "kube-scheduler")
        ended = Disruption(
            scheduler,
            Requests.LEADERSHIP,
            Harm.FAILING,
            began=began,
            until=began + 15,
            witness=Witness.LEASE,
            name="kube-scheduler",
        )
        await pair.sees("b", opened, episode=over, disruptions=(ended,))

    assert pair.thread == ["opened a", "closed a", *later]


@simulated
async def test_an_agent_without_its_data_learns_what_it_has_sent():
    async with paired() as pair:
        await pair.sees("ab", opened)
        await pair.kill("a")
        await pair.start("a")
        await pair.sees("a", opened)
        await pair.sees("ab", closed)

    assert pair.thread == ["opened a", "closed a"]


@pytest.mark.parametrize("partner_returns", [True, False])
@simulated
async def test_a_message_from_before_a_restart_waits_for_the_first_contact(
    partner_returns, tmp_path
):
    async with paired(b={"path": tmp_path / "b"}) as pair:
        await pair.sees("ab", opened, then=0)
        await pair.kill("b")
        await asyncio.sleep(60)
        pair.hidden = {"a"}
        await pair.start("b", path=tmp_path / "b")
        if partner_returns:
            pair.hidden = set()
        await asyncio.sleep(10)

    assert pair.thread == (["opened a"] if partner_returns else ["opened a", "opened b"])


@pytest.mark.parametrize("delay", [0, 0.005, 0.5, 2.5, 4, 20])
@pytest.mark.parametrize("order", ["ab", "ba"])
@simulated
async def test_one_agent_reports_a_gap_however_close_their_starts_are(order, delay, tmp_path):
    queues = {name: {"path": tmp_path / name} for name in order}
    for _ in range(2):
        await asyncio.sleep(100)
        async with paired(**queues) as pair:
            uptimes = [pair.outboxes[name].uptime for name in order]
            uptimes[0].evaluated()
            await asyncio.sleep(delay)
            for _ in range(8):
                for uptime in uptimes:
                    uptime.evaluated()
                await asyncio.sleep(1)
            gaps = [uptime.presence().gap or 0 for uptime in uptimes]
            for uptime in uptimes:
                uptime.stop()

    assert sum(gap >= 100 for gap in gaps) == 1


@pytest.mark.parametrize("seconds", [1, 14, 44, 46, 89, 100])
@pytest.mark.parametrize(("stops", "error"), [(True, 1), (False, 25)], ids=["stop", "crash"])
@simulated
async def test_the_gap_after_a_steady_run_is_about_right(stops, error, seconds, tmp_path):
    queues = {name: {"path": tmp_path / name} for name in "ab"}
    async with paired(**queues) as pair:
        uptime = pair.outboxes["a"].uptime
        for second in range(seconds):
            if second % 15 == 0:
                uptime.evaluated()
                uptime.measure_gap()
            await asyncio.sleep(1)
        ended = pair.outboxes["a"].queue.clock.now()
        if stops:
            uptime.stop()
            await asyncio.sleep(0.5)
    await asyncio.sleep(100)

    async with paired(**queues) as pair:
        uptime = pair.outboxes["a"].uptime
        uptime.evaluated()
        uptime.measure_gap()

    assert uptime.presence().gap == pytest.approx(uptime.observing_since - ended, abs=error)


@pytest.mark.parametrize("mistake", [closed, changed])
@simulated
async def test_a_fault_that_the_partner_calls_over_or_milder_is_repeated(mistake):
    async with paired() as pair:
        await pair.sees("ab", opened, severity=Severity.CRITICAL)
        await pair.sees("a", mistake, then=200)

    _, _, last = pair.chat.titles
    assert "critical, still open" in last


@simulated
async def test_the_second_sends_if_the_first_cannot_reach_the_chat():
    async with paired(a={"chat": Chat(lambda _: DeliveryError("no route"))}) as pair:
        await pair.sees("ab", opened, then=7)
        assert pair.thread == ["opened b"]
        await asyncio.sleep(70)
        assert pair.outboxes["a"].health()[0].pending == 0


@pytest.mark.parametrize("error", [BusyError("429", 30.0), DeliveryError("500")])
@simulated
async def test_a_receiver_no_longer_fails_once_the_partner_has_delivered(error):
    async with paired(a={"chat": Chat(lambda _: error)}) as pair:
        await pair.sees("ab", opened, then=3)
        assert pair.outboxes["a"].health()[0].failing_since

        await asyncio.sleep(10)

        assert pair.thread == ["opened b"]
        assert pair.outboxes["a"].health()[0].failing_since is None


@pytest.mark.parametrize(("name", "warnings"), [("ops", 0), ("team", 2)])
@simulated
async def test_each_agent_warns_once_if_the_partner_names_a_chat_differently(
    name, warnings, caplog
):
    async with paired(a={"group": "ops"}, b={"group": name}):
        await asyncio.sleep(20)

    assert caplog.text.count("the partner has no receiver with the same name") == warnings


@pytest.mark.parametrize(
    "settings",
    [{"summarizes": False}, {"b": {"destination": "another"}}, {"b": {"partner": "b"}}],
    ids=["pagerduty", "another chat", "its own partner"],
)
@simulated
async def test_both_send_with_one_key_unless_they_share_a_chat(settings):
    async with paired(**settings) as pair:
        await pair.sees("ab", opened)

    first, second = pair.chat.messages
    assert first.thread.key == second.thread.key


@simulated
async def test_reminders_come_once_in_each_interval():
    async with paired(repeat_seconds=100) as pair:
        await pair.sees("a", opened, then=40)
        await pair.sees("b", opened, then=310)

    assert pair.thread == ["opened a", *["changed a"] * 3]


@pytest.mark.parametrize("first_dies", [False, True])
@simulated
async def test_the_summaries_of_a_burst_name_each_cluster_once(first_dies):
    async with paired() as pair:
        for name in NAMES[:20]:
            await pair.sees("ab", opened, name, then=3)
        if first_dies:
            await pair.kill("a")
        await asyncio.sleep(90)

    assert pair.chat.reported == [f"opened {name}" for name in NAMES[:20]]
    assert len(pair.chat.messages) <= 5


@pytest.mark.parametrize("seed", range(12))
@pytest.mark.exhaustive_sampled
@simulated
async def test_every_start_and_end_arrives_through_partitions_and_a_full_log(seed, monkeypatch):
    dice = random.Random(seed)
    monkeypatch.setattr(log, "MAX_MESSAGES", dice.choice([1, 3, 100]))
    async with paired(b={"skew": dice.uniform(-100, 100)}) as pair:
        for _ in range(8):
            witnesses = dice.choice(["a", "b", "ab", "ba"])
            for kind in (opened, closed):
                before = len(pair.chat.reported)
                for name in witnesses:
                    pair.hidden = {*dice.sample("ab", dice.randint(0, 2))}
                    await pair.sees(name, kind, then=dice.uniform(0, 8))
                await asyncio.sleep(15)
                assert {*pair.chat.reported[before:]} == {f"{kind.__name__} prod"}


@simulated
async def test_a_silence_and_its_end_reach_the_partner_after_a_partition():
    async with paired(a={"skew": 300}) as pair:
        pair.hidden = {"a", "b"}
        pair.silences("a").add(silence())
        await asyncio.sleep(20)
        pair.hidden = set()
        await asyncio.sleep(6)
        await pair.sees("ab", opened)
        assert pair.thread == []

        pair.silences("b").expire("s")
        await asyncio.sleep(20)
        assert not pair.silences("a").active()
        assert pair.chat.reported == ["opened prod"]


@pytest.mark.parametrize("pattern", ["(", ".*"])
@simulated
async def test_an_invalid_silence_of_the_partner_is_ignored(pattern):
    async with paired() as pair:
        pair.silences("a").merge([silence(pattern, "=~")])
        assert pair.silences("a").all() == []


@simulated
async def test_a_status_repeats_nothing_that_the_partner_has():
    async with paired() as pair:
        pair.silences("a").add(silence("test"))
        await pair.sees("a", opened)
        whole = pair.outboxes["a"].pairing.status(PairCursor())
        rest = pair.outboxes["a"].pairing.status(whole.cursor)

    assert (len(whole.messages), len(whole.silences)) == (1, 1)
    assert (rest.messages, rest.silences) == ((), ())


@pytest.mark.parametrize(
    ("cause", "earlier", "unexplained"),
    [
        ("member-down", 0, 0),
        ("node-not-ready", 0, 0),
        ("member-down", 300, 970),
        ("wal-fsync-slow", 0, 970),
    ],
)
@simulated
async def test_only_a_machine_that_was_lost_with_the_partner_explains_its_absence(
    cause, earlier, unexplained
):
    async with paired() as pair:
        await pair.sees("b", opened, cause=cause, then=earlier)
        pair.outboxes["a"].evaluated([])
        await asyncio.sleep(3)
        await pair.kill("a")
        await asyncio.sleep(997)
        presence = pair.outboxes["b"].presence()

    assert presence.partner_absent == pytest.approx(1000, abs=3)
    assert presence.unexplained == pytest.approx(unexplained, abs=3)
