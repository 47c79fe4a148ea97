"""E-mail: one thread for each incident, through an SMTP server."""

import hashlib
import re
import socket
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from email.message import EmailMessage
from email.utils import formatdate, getaddresses
from pathlib import Path
from typing import Final
from urllib.parse import unquote

import msgspec

from etcdscope.agent.sinks import summary_wording
from etcdscope.agent.sinks.chat_text import heading_of
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import (
    RefusedError,
    RejectedError,
    Secret,
    checked_secret,
    tls_context,
)
from etcdscope.agent.sinks.notification import Message, Notification, Summary
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.agent.sinks.wording import full_details, header_text
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.urls import without_invisible
from etcdscope.model.incident import EventKind
from etcdscope.model.protocols import Clock, DeliveryError
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.printable import one_line
from etcdscope.model.text.redact import without_secrets
from etcdscope.runtime.threads import in_thread

TIMEOUT_SECONDS: Final = 30.0
_KIND: Final = "email"
_COMMAND: Final = "   $ {}"
_MAX_SUBJECT: Final = 200
_PORTS: Final = {"smtp": 587, "smtps": 465}
_ADDRESS: Final = re.compile(r"[\w.!#$%&'*+/=?^`{|}~-]+@[\w.-]+", re.ASCII)


def _inherited(text: str, *, secret: bool = False) -> dict[str, object]:
    return {"help": text, "inherited": True, "secret": secret}


@dataclass(frozen=True, slots=True)
class SmtpServer:
    """``tls``: from the first byte. ``starttls``: required before anything else is sent."""

    host: str
    port: int
    tls: bool
    starttls: bool
    user: str
    password: Secret


@receiver
@dataclass(frozen=True, kw_only=True)
class EmailOptions:
    """Incidents as e-mail."""

    email: tuple[str, ...] = field(
        default=(), metadata={"help": "Address that receives incidents by e-mail; repeatable."}
    )
    smtp: str | None = field(
        default=None,
        metadata=_inherited("Mail server: smtp://HOST:587 (STARTTLS) or smtps://HOST:465 (TLS)."),
    )
    email_from: str | None = field(default=None, metadata=_inherited("Address of the sender."))
    smtp_user: str | None = field(
        default=None, metadata=_inherited("User name at the mail server.")
    )
    smtp_password_file: Path | None = field(
        default=None, metadata=_inherited("File with the password of --smtp-user.")
    )
    smtp_password: str | None = field(
        default=None, repr=False, metadata=_inherited("The password itself.", secret=True)
    )
    smtp_plaintext: bool | None = field(
        default=None, metadata=_inherited("Do not use STARTTLS; for a local relay without a login.")
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:  # noqa: ARG002
        if not self.email:
            return
        if not (self.smtp and self.email_from):
            raise SettingsError("--email also needs --smtp URL and --email-from ADDRESS.")
        recipients = [one for text in self.email for one in _addresses("--email", text)]
        _addresses("--email-from", self.email_from)
        # Each recipient has a queue, because a server may accept one and defer another.
        recipients = [*dict.fromkeys(recipients)]
        for recipient in recipients:
            sink = EmailSink(self._server(self.smtp), self.email_from, recipients, recipient)
            yield ReceiverQueue(
                sink,
                timeout=TIMEOUT_SECONDS,
                pages=True,
                summarizes=True,
                destination=recipient,
                reply=sink.last_reply,
            )

    def _server(self, text: str) -> SmtpServer:
        text = without_invisible(text)
        scheme = "smtps" if text.endswith(":465") else "smtp"
        url = split_url(text if "://" in text else f"{scheme}://{text}")
        if url.scheme not in _PORTS or not url.hostname:
            raise SettingsError("--smtp: write smtp://HOST:587 or smtps://HOST:465.")
        user, tls = self.smtp_user or unquote(url.username or ""), url.scheme == "smtps"
        inline_password = self.smtp_password or unquote(url.password or "")
        password = checked_secret("--smtp-password-file", self.smtp_password_file, inline_password)
        if bool(user) != bool(password):
            raise SettingsError("--smtp-user and --smtp-password-file must be given together.")
        if user and self.smtp_plaintext and not tls:
            raise SettingsError("--smtp-plaintext would expose the password; leave it out.")
        port, starttls = url.port or _PORTS[url.scheme], not (tls or self.smtp_plaintext)
        return SmtpServer(url.hostname, port, tls, starttls, user, password)


def _addresses(option: str, text: str) -> list[str]:
    addresses = [address for _, address in getaddresses([text])]
    if not (addresses and text.isprintable() and all(_ADDRESS.fullmatch(one) for one in addresses)):
        raise SettingsError(f"{option} {one_line(text, 100)} is not an e-mail address.")
    return addresses


class EmailSink:
    """Sends to one of the recipients. Every copy of a message has the same Message-ID."""

    def __init__(
        self, server: SmtpServer, sender: str, recipients: Sequence[str], recipient: str
    ) -> None:
        self.name = f"{_KIND} {recipient}" if len(recipients) > 1 else _KIND
        self._reply = ""
        self._server = server
        self._sender = sender
        self._recipients = recipients
        self._recipient = recipient

    def last_reply(self) -> str:
        return self._reply

    async def deliver(self, messages: Sequence[Message]) -> None:
        import aiosmtplib  # noqa: PLC0415  # only loaded if e-mail is used

        password, server = self._server.password.read(), f"the mail server {self._server.host}"
        for message in messages:
            try:
                await self._send(self._mail(message), password)
            except aiosmtplib.SMTPRecipientsRefused as error:
                refusal = error.recipients[0]
                reason = one_line(without_secrets(refusal.message, [password]), 300)
                raise DeliveryError(
                    f"{server} refused {self._recipient}: {refusal.code} {reason}"
                ) from None
            except (aiosmtplib.SMTPException, OSError, ValueError) as error:
                reason = one_line(without_secrets(str(error), [password]), 300)
                if not isinstance(error, aiosmtplib.SMTPDataError):
                    raise DeliveryError(f"{server} did not accept a message: {reason}") from None
                if error.code >= 500:
                    raise RefusedError(f"{server} refused a message: {reason}; dropped") from None
                raise RejectedError(f"{server} deferred a message: {reason}") from None

    async def _send(self, mail: EmailMessage, password: str) -> None:
        import aiosmtplib  # noqa: PLC0415

        server = self._server
        client = aiosmtplib.SMTP(
            hostname=server.host,
            port=server.port,
            use_tls=server.tls,
            start_tls=server.starttls,
            tls_context=await in_thread(tls_context) if server.tls or server.starttls else None,
            username=server.user or None,
            password=password or None,
            local_hostname=socket.gethostname(),
        )
        try:
            await client.connect()
            _, reply = await client.send_message(mail, recipients=[self._recipient])
            with suppress(aiosmtplib.SMTPException):  # the server has the message already
                await client.quit(timeout=1.0)
        finally:
            client.close()
        self._reply = one_line(without_secrets(reply, [password]), 200)

    def _mail(self, message: Message) -> EmailMessage:
        mail, heading = EmailMessage(), heading_of(message)
        if isinstance(message, Summary):
            _add_summary_headers(mail, message)
            details = summary_wording.full_details(message, _COMMAND)
        else:
            _add_thread_headers(mail, message)
            details = full_details(message, _COMMAND)
        mail["From"] = self._sender
        mail["To"] = ", ".join(self._recipients)
        mail["Auto-Submitted"] = "auto-generated"
        lines = (*filter(None, (heading.title, heading.url)), "", *details)
        mail.set_content("\n".join(lines).strip(), cte="quoted-printable")
        return mail


def _add_thread_headers(mail: EmailMessage, message: Notification) -> None:
    thread = message.thread
    # Some mail clients begin a new thread when the subject changes.
    cluster = message.cluster_title.removeprefix("etcd ")
    subject = header_text(f"[etcd {cluster}] {thread.summary}", _MAX_SUBJECT)
    if message.kind is not EventKind.OPENED:
        first = _message_id(thread.key, message.about.id, EventKind.OPENED, thread.at)
        mail["In-Reply-To"] = mail["References"] = first
        subject = f"Re: {subject}"
    mail["Subject"] = subject
    mail["Message-ID"] = _message_id(thread.key, message.about.id, message.kind, message.at)
    mail["Date"] = formatdate(message.at, usegmt=True)


def _add_summary_headers(mail: EmailMessage, summary: Summary) -> None:
    heading, parts = heading_of(summary), summary.notifications
    mail["Subject"] = header_text(f"[etcd] {heading.title}", _MAX_SUBJECT)
    mail["Message-ID"] = _message_id(*((one.thread.key, one.kind, one.at) for one in parts))
    mail["Date"] = formatdate(parts[-1].at, usegmt=True)


def _message_id(*identity: object) -> str:
    return f"<{hashlib.sha256(msgspec.json.encode(identity)).hexdigest()[:32]}@etcdscope.invalid>"
