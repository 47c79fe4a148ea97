"""What a team knows, or does every day, does not page: a real agent, etcd and chat."""

import json

import pytest
from tests.agent.sinks.services import any_json
from tests.deadline import until
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import run
from tests.system.e2e.test_on_call import answers, cluster
from tests.system.live.test_deletions import delete, put

from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd
VARIANT = pytest.mark.sampled(1)

CAUSE = "certificate-expiring"
EXPIRING = LabSpec(members=1, network="loopback", tls=True, certificate_days=20)
REASON = "<b>renewed</b> on Monday"
ACCEPT = f"[accept.{CAUSE}]\nreason = '{REASON}'\nuntil = 2099-01-01T00:00:00Z\n"


def with_tls(lab):
    files = lab.certificates
    paths = f"cacert = '{files.ca}'\ncert = '{files.cert}'\nkey = '{files.key}'\n"
    return cluster("prod", lab.endpoints) + paths


def slack(chat, cause):
    return (
        f"[receivers.chat]\nmatchers = 'cause={cause}'\nslack = '{chat.url}'\nnotify-after = '0'\n"
    )


def states(chat):
    return [body["text"].partition(":")[0] for body in chat.accepted]


@VARIANT
async def test_check_shows_an_accepted_cause_and_does_not_count_it(tmp_path):
    config = tmp_path / "etcdscope.toml"
    async with Lab.start(EXPIRING) as lab:
        config.write_text(with_tls(lab))
        plain = await run("check", "--config", config)
        skipped = await run("check", "--config", config, "--skip", "*", "--json")
        config.write_text(with_tls(lab) + ACCEPT)
        accepted = await run("check", "--config", config)

    assert (plain.code, skipped.code) == (1, 0)
    (incident,) = (one for one in json.loads(skipped.out)["incidents"] if one["cause"] == CAUSE)
    assert (incident["severity"], incident["accepted"]) == ("warning", "--skip *")
    assert f"accepted until 2099-01-01 00:00 UTC: {REASON}" in accepted.out
    assert "certificate" not in accepted.out.splitlines()[0]


@VARIANT
async def test_an_accepted_warning_pages_once_it_is_critical_and_each_end_has_its_reason(tmp_path):
    config, limits = tmp_path / "etcdscope.toml", f"[limits.{CAUSE}]\n"
    async with Lab.start(EXPIRING) as lab, any_json() as chat:
        start = with_tls(lab) + slack(chat, CAUSE)
        config.write_text(start + ACCEPT)
        async with configured("--config", config) as served:
            await served.run.until(lambda: served.run.events("opened", cause=CAUSE))
            for more in (
                f"{ACCEPT}{limits}critical_days = 25",
                f"{ACCEPT}severity = 'critical'\n{limits}critical_days = 25",
                f"{limits}critical_days = 25",
                f"{limits}warning_days = 10",
            ):
                sent = len(chat.accepted)
                config.write_text(start + more)
                await until(lambda sent=sent: len(chat.accepted) > sent)

    expected = ("critical", "Accepted", "critical", "Threshold changed")
    assert states(chat) == [f"*[prod] {state}" for state in expected]
    assert "warning_days from 30 to 10" in chat.accepted[-1]["attachments"][0]["text"]


@VARIANT
async def test_pruned_pods_and_jobs_are_a_note_and_a_later_loss_pages(tmp_path):
    config = tmp_path / "etcdscope.toml"
    async with Lab.start(LabSpec(members=1, network="loopback")) as lab, any_json() as chat:
        for resource, keys in ((b"pods", 3000), (b"jobs", 3000), (b"secrets", 2800)):
            await put(lab, b"/registry/%s/ci/" % resource, keys)
        often = "scrape-interval = '1s'\n"
        config.write_text(cluster("ci", lab.endpoints) + often + slack(chat, "keys-deleted"))
        async with configured("--config", config) as served:
            # The traffic figures appear once the metrics, and so the number of keys, were read.
            await answers(
                served,
                "/clusters/ci",
                lambda body: (body["traffic"] or {}).get("watchers") is not None,
            )

            await delete(lab, b"/registry/pods/")
            await delete(lab, b"/registry/jobs/")
            await served.run.until(lambda: served.run.events("opened", cause="keys-deleted"))
            await delete(lab, b"/registry/secrets/")
            await until(lambda: chat.accepted)

    note = served.run.events("opened", cause="keys-deleted")[0]
    assert (note["severity"], "come and go" in note["summary"]) == ("info", True)
    assert states(chat) == ["*[ci] critical"]
    assert "secrets" in str(chat.accepted[0])
