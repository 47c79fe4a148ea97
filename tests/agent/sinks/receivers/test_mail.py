"""E-mail to several recipients, through a real SMTP server."""

import pytest
from tests.agent.sinks.fakes import FakeClock, closed, incident, opened
from tests.agent.sinks.services import AIOSMTPD_WARNING, mail_server
from tests.agent.sinks.test_paging import emptied
from tests.agent.sinks.test_routing import make

from etcdscope.agent.sinks.receivers.mail import EmailOptions

pytestmark = pytest.mark.filterwarnings(AIOSMTPD_WARNING)
ANN, BOB = "ann@example.com", "bob@example.com"


def queues(mailbox, *recipients):
    options = EmailOptions(email=recipients, email_from=ANN, smtp=mailbox.url, smtp_plaintext=True)
    return options.queues(FakeClock())


async def test_a_deferred_recipient_is_named_and_gets_the_mail_later(tmp_path):
    async with mail_server(tmp_path, "none") as mailbox:
        mailbox.greylisted, outbox = BOB, make(*queues(mailbox, ANN, BOB))
        outbox.put([opened(incident()), closed(incident())])
        await emptied(outbox)
        failing = [(one.name, one.last_error) for one in outbox.health() if one.failing_since]

        mailbox.greylisted = ""
        await outbox.deliveries[1].deliver_once()
        await emptied(outbox)

    assert failing == [(f"email {BOB}", f"the mail server 127.0.0.1 refused {BOB}: 450 greylisted")]
    assert mailbox.recipients == [ANN, ANN, BOB, BOB]
    assert mailbox.accepted[0].items() == mailbox.accepted[2].items()


async def test_a_summary_links_to_every_incident(tmp_path):
    async with mail_server(tmp_path, "none") as mailbox:
        outbox = make(*queues(mailbox, ANN))
        outbox.router.external_url = "https://example.com"
        outbox.put(opened(incident(number)) for number in range(1, 61))
        await emptied(outbox)

    _, summary = mailbox.accepted
    assert summary["Subject"] == "[etcd] [prod] warning: 59 firing, wal-fsync-slow"
    assert summary.get_content().count("https://example.com/#/c/prod/incident/i") == 59
