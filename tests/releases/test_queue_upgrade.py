"""Queues of earlier releases, with the receivers that the recorded agents did not have."""

import json
from contextlib import asynccontextmanager, closing

import apsw
import msgspec
import pytest
from tests.agent.sinks.fakes import FakeClock, closed, receiving
from tests.agent.sinks.receivers.test_mail import ANN, BOB, queues
from tests.agent.sinks.receivers.test_on_call import to_pagerduty
from tests.agent.sinks.receivers.test_pagerduty import send
from tests.agent.sinks.receivers.test_remote_write import unpacked as from_snappy
from tests.agent.sinks.services import AIOSMTPD_WARNING, mail_server, pagerduty
from tests.agent.sinks.test_queue import saved
from tests.agent.sinks.test_routing import queued, receiver
from tests.releases.conftest import ARCHIVES, series_of, unpacked
from tests.releases.test_stored_data import sql

from etcdscope.agent.sinks.compression import compress
from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.sinks.queue_file import FORMAT, QueueFileError
from etcdscope.agent.sinks.receivers.alertmanager import AlertmanagerOptions
from etcdscope.agent.sinks.receivers.apprise import AppriseOptions
from etcdscope.agent.sinks.receivers.google_chat import GoogleChatOptions
from etcdscope.agent.sinks.receivers.ntfy import NtfyOptions
from etcdscope.agent.sinks.receivers.remote_write import RemoteWriteOptions
from etcdscope.agent.sinks.receivers.slack import SlackOptions
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.public.reshaping import moment

pytestmark = pytest.mark.filterwarnings(AIOSMTPD_WARNING, "ignore:'imghdr' is deprecated")


@pytest.fixture(autouse=True)
def _without_writer(monkeypatch):
    monkeypatch.setattr("etcdscope.agent.sinks.queue.WRITE_AHEAD_SECONDS", 0)


class OldQueue:
    """The file of a release, which is changed only with SQL."""

    def __init__(self, directory):
        self.path = directory / "queue.db"
        self.clock = FakeClock(self.sql("SELECT max(at) FROM queue") or 0.0)
        self.has_records = self.sql("PRAGMA user_version") > 0

    def sql(self, statement, *values):
        return sql(self.path.parent, statement, *values, file="queue.db")

    def rows(self, statement):
        with closing(apsw.Connection(str(self.path))) as connection:
            return connection.execute(statement).fetchall()

    def events(self):
        bodies = self.rows("SELECT body FROM queue ORDER BY seq")
        return [msgspec.msgpack.decode(body, type=Event) for (body,) in bodies]

    def lost_member(self):
        """Return the incident that was open when the recorded agent stopped."""
        return [e.incident for e in self.events() if e.incident.cause == "member-down"][-1]

    def records(self, kind):
        rows = self.rows("SELECT * FROM record") if self.has_records else ()
        return {key: msgspec.msgpack.decode(body) for of, key, body in rows if of == kind}

    def save(self, kind, key, value):
        body = msgspec.msgpack.encode(value)
        self.sql("INSERT OR REPLACE INTO record VALUES (?, ?, ?)", kind, key, body)

    def give_to(self, name):
        """Pass the queue and the open incidents of the webhook to another receiver."""
        self.sql("UPDATE queue SET sink = ?", name)
        for key, record in self.records("incident").items():
            (last,) = record["sent"].values()
            self.save("incident", key, record | {"sent": {name: last}})
        if self.has_records:
            self.save("receivers", "", {name: "another destination"})

    @asynccontextmanager
    async def agent(self, receivers, still_open=()):
        outbox = Outbox(receivers, self.clock, self.path)
        outbox.describe(ClusterLabels("prod", alone=True))
        outbox.resume(still_open)
        with closing(outbox.queue.file):
            yield outbox


@pytest.fixture
def old(release):
    return OldQueue(release / "single")


before_queue_format_3 = pytest.mark.parametrize(
    "release", [name for name in ARCHIVES if series_of(name) < (0, 8)], indirect=True
)


@pytest.mark.parametrize("continues", [True, False], ids=["continues", "is gone"])
async def test_alertmanager_keeps_only_the_alert_of_an_incident_that_continues(old, continues):
    down = old.lost_member()
    async with receiving() as there:
        (queue,) = AlertmanagerOptions(alertmanager=(there.url,)).queues(old.clock)
        old.give_to(queue.name)
        async with old.agent([queue], [down] * continues) as outbox:
            await send(outbox)
            await send(outbox, *[closed(down, old.clock.now())] * continues)

    now, requests = moment(old.clock.now()), [json.loads(one.body) for one in there.requests]
    firing = [[one["labels"] for one in alerts if one["endsAt"] > now] for alerts in requests]
    assert [one["alertname"] for one in firing[0]] == ["member-down"] * continues
    assert firing[-1] == []
    assert all(labels in [one["labels"] for one in requests[-1]] for labels in firing[0])
    assert {"member-down", "sink-failing"} <= {one["labels"]["alertname"] for one in requests[0]}


async def test_alertmanager_keeps_the_labels_that_had_no_damage_before_version_0_6(tmp_path):
    old = OldQueue(unpacked("0.5.0", tmp_path) / "single")
    old.sql("DELETE FROM queue")
    ((key, record),) = old.records("incident").items()
    for event in (record["event"], *record["sent"].values()):
        event["incident"]["effects"] = ["data-diverged"]
    old.save("incident", key, record)
    async with receiving() as there:
        (queue,) = AlertmanagerOptions(alertmanager=(there.url,)).queues(old.clock)
        old.give_to(queue.name)
        async with old.agent([queue]) as outbox:
            await send(outbox)

    (alert,) = json.loads(there.requests[0].body)
    assert (alert["labels"]["alertname"], alert["labels"].get("damage")) == ("member-down", None)


@pytest.mark.parametrize("name", ["0.2.0", "0.6.0", "0.7.0"])
async def test_pagerduty_gets_the_old_keys_also_after_a_second_start(name, tmp_path):
    old = OldQueue(unpacked(name, tmp_path) / "single")
    old.sql("DELETE FROM queue WHERE seq < (SELECT max(seq) FROM queue)")
    old.give_to("pagerduty")
    (record,) = old.records("incident").values()
    key, down = record["sent"]["pagerduty"]["thread"]["key"], old.lost_member()
    async with pagerduty() as service:
        async with old.agent(to_pagerduty(service.url).queues(old.clock), [down]) as outbox:
            await send(outbox)
            await saved(outbox.queue)
        assert [*service.open] == [key]
        async with old.agent(to_pagerduty(service.url).queues(old.clock)) as outbox:
            await send(outbox)

    assert service.open == {}


async def test_pagerduty_resolves_an_alert_of_0_6_that_0_7_has_replaced(tmp_path):
    old = OldQueue(unpacked("0.7.0", tmp_path) / "single")
    old.sql("DELETE FROM queue")
    old.give_to("pagerduty")
    ((key, record),) = old.records("incident").items()
    last = record["sent"]["pagerduty"]
    last["keys"] = {"current": "worse", "replaced": [""]}
    old.save("incident", key, record)
    async with (
        pagerduty() as service,
        old.agent(to_pagerduty(service.url).queues(old.clock)) as outbox,
    ):
        await send(outbox)

    resolved = [one["dedup_key"] for one in service.accepted if one["event_action"] == "resolve"]
    assert resolved == [last["thread"]["key"], "worse"]


async def test_a_pager_behind_apprise_closes_its_alert_with_the_key_of_the_url(tmp_path):
    old = OldQueue(unpacked("0.6.0", tmp_path) / "single")
    old.sql("DELETE FROM queue")
    old.give_to("apprise")
    async with receiving() as there:
        url = f"{there.url.replace('http', 'goalert')}/{'0' * 8}-0000-0000-0000-{'0' * 12}?dedup=x"
        async with old.agent(AppriseOptions(apprise=(url,)).queues(old.clock)) as outbox:
            await send(outbox)

    bodies = [json.loads(request.body) for request in there.requests]
    assert [(body["action"], body["dedup"]) for body in bodies] == [("close", "x")]


@pytest.mark.parametrize(
    "options",
    [
        lambda url: SlackOptions(slack=(url,)),
        lambda url: GoogleChatOptions(google_chat=(url,)),
        lambda url: NtfyOptions(ntfy=(f"{url}/etcd",)),
    ],
    ids=["slack", "google-chat", "ntfy"],
)
async def test_a_chat_gets_the_warnings_of_version_0_1_but_not_its_notes(options, tmp_path):
    old = OldQueue(unpacked("0.1.0-7236fd32", tmp_path) / "single")
    warnings = [one for one in old.events() if one.incident.severity > Severity.INFO]
    async with receiving() as there:
        (queue,) = options(there.url).queues(old.clock)
        old.give_to(queue.name)
        async with old.agent([queue]) as outbox:
            await send(outbox)

    (health,) = outbox.health()
    assert (health.delivered, health.dropped, health.last_error) == (len(warnings), 0, "")
    assert f"[{warnings[0].cluster}] warning" in f"{there.requests[0]}"


@before_queue_format_3
async def test_remote_write_gets_the_requests_whether_or_not_they_were_compressed(old):
    old.sql("DELETE FROM queue WHERE seq > 2")
    old.sql("UPDATE queue SET body = iif(seq = 1, ?, ?)", b"\nold", compress(b"\nnew"))
    async with receiving() as there:
        (queue,) = RemoteWriteOptions(remote_write=(there.url,)).queues(old.clock)
        old.sql("UPDATE queue SET sink = ?", queue.name)
        async with old.agent([queue]) as outbox:
            await send(outbox)

    assert from_snappy(there.requests[0].body) == b"\nold\nnew"


async def test_each_recipient_continues_the_queue_that_they_shared_in_version_0_2(tmp_path):
    old = OldQueue(unpacked("0.2.0", tmp_path) / "single")
    old.sql("DELETE FROM queue WHERE seq < (SELECT max(seq) FROM queue)")
    assert [one.kind for one in old.events()] == [EventKind.OPENED]
    old.give_to("email")
    async with (
        mail_server(tmp_path, "none") as mailbox,
        old.agent(queues(mailbox, ANN, BOB)) as outbox,
    ):
        await send(outbox)

    assert sorted(mailbox.recipients) == [ANN, ANN, BOB, BOB]
    assert sum("] Removed: " in one.get_content() for one in mailbox.accepted) == 2


async def test_a_recurring_silence_of_version_0_7_keeps_its_windows_and_can_be_ended(tmp_path):
    old = OldQueue(unpacked("0.7.0", tmp_path) / "pair")
    ((plain_id, plain),) = old.records("silence").items()
    recurrence = {"every": "day 01:00-02:00", "timezone": "UTC"}
    old.save("recurring silence", "r", plain | {"id": "r", "recurrence": recurrence})
    old.clock.at = plain["starts_at"] + 1

    async with old.agent([]) as outbox:
        silences = {one.id: one for one in outbox.router.silences.all()}
        outbox.router.silences.expire("r")
        await saved(outbox.queue)
    async with old.agent([]) as outbox:
        ends = {one.id: one.ends_at for one in outbox.router.silences.all()}

    assert json.loads(msgspec.json.encode(silences)) == {
        plain_id: plain,
        "r": plain | {"id": "r", "recurrence": recurrence},
    }
    assert ends == {plain_id: plain["ends_at"], "r": old.clock.now()}


async def test_an_incident_from_before_the_service_record_has_its_impact_as_its_risk(
    release_without_record,
):
    old = OldQueue(release_without_record / "single")
    impact = old.lost_member().impact
    old.give_to("chat")

    async with old.agent([receiver()]) as outbox:
        lost = [one.about for one in queued(outbox) if one.about.cause == "member-down"]

    assert impact
    assert {one.risk for one in lost[-2:]} == {impact}  # the saved incident gives the last one


@before_queue_format_3
async def test_an_interrupted_conversion_changes_nothing_and_is_repeated(old):
    old.sql("UPDATE queue SET sink = 'remote write' WHERE seq = 2")  # so that a row changes
    before = old.rows("SELECT * FROM queue"), old.records("incident")
    old.sql("CREATE TRIGGER full BEFORE INSERT ON queue BEGIN SELECT raise(FAIL, 'full'); END")

    with pytest.raises(QueueFileError, match="cannot write"):
        Outbox([], old.clock, old.path)

    assert (old.rows("SELECT * FROM queue"), old.records("incident")) == before
    assert old.sql("PRAGMA user_version") < FORMAT
    old.sql("DROP TRIGGER full")
    async with old.agent([]):
        assert old.sql("SELECT count(*) FROM queue") == len(before[0])
        assert old.sql("PRAGMA user_version") == FORMAT


async def test_what_cannot_be_read_is_kept(tmp_path):
    old = OldQueue(unpacked("0.6.0", tmp_path) / "single")
    old.sql("UPDATE queue SET body = x'c1'")
    old.sql("UPDATE record SET body = x'c1'")
    before = old.rows("SELECT * FROM queue"), old.rows("SELECT * FROM record")

    async with old.agent([]):
        assert (old.rows("SELECT * FROM queue"), old.rows("SELECT * FROM record")) == before
