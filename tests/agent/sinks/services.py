"""Local servers: a real SMTP server, and two that enforce the formats of PagerDuty and Teams."""

import asyncio
import json
import ssl
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from email import message_from_bytes, policy

from aiohttp import web
from aiohttp.test_utils import RawTestServer
from aiosmtpd.smtp import SMTP, AuthResult
from jsonschema import Draft7Validator
from tests.deadline import until

from etcdscope_lab.certificates import Authority

ROUTING_KEY = "0123456789abcdef" * 2
PASSWORD = "correct horse"
AIOSMTPD_WARNING = "ignore:Session.login_data is deprecated"


def _object(required, **optional):
    properties = required | optional
    return {
        "type": "object",
        "properties": properties,
        "required": [*required],
        "additionalProperties": False,
    }


def _text(longest=2**20):
    return {"type": "string", "minLength": 1, "maxLength": longest}


def _one_of(words):
    return {"enum": words.split()}


def _array(items):
    return {"type": "array", "items": items}


_URL = {"type": "string", "pattern": "^https?://"}
_PAYLOAD = _object(
    {"summary": _text(1024), "source": _text(), "severity": _one_of("critical error warning info")},
    custom_details={"type": "object"},
    **dict.fromkeys(("timestamp", "component", "group", "class"), _text()),
)
_EVENT = _object(
    {"routing_key": _text(), "event_action": _one_of("trigger resolve"), "dedup_key": _text(255)},
    payload=_PAYLOAD,
    client=_text(),
    client_url=_URL,
    links=_array(_object({"href": _URL}, text=_text())),
) | {"if": {"properties": {"event_action": _one_of("trigger")}}, "then": {"required": ["payload"]}}
_RUN = _object(
    {"type": _one_of("TextRun"), "text": _text()},
    color=_one_of("default dark light accent good warning attention"),
    fontType=_one_of("default monospace"),
    size=_one_of("default small medium large extraLarge"),
    weight=_one_of("default lighter bolder"),
)
_BLOCK = _object({"type": _one_of("RichTextBlock"), "inlines": _array(_RUN)}, spacing=_text())
_CARD = _object(
    {"$schema": _URL, "type": _one_of("AdaptiveCard"), "version": _one_of("1.2 1.3 1.4")},
    body=_array(_BLOCK),
    actions=_array(_object({"type": _one_of("Action.OpenUrl"), "url": _URL}, title=_text())),
    msteams={"type": "object"},
)
_ATTACHMENT = _object(
    {"contentType": _one_of("application/vnd.microsoft.card.adaptive"), "content": _CARD},
    contentUrl={"type": "null"},
)
_MESSAGE = _object({"type": _one_of("message"), "attachments": _array(_ATTACHMENT)})


@dataclass
class Service:
    """``outage``: the status of every response while it is set. ``refused``: how many got it."""

    schema: dict
    max_bytes: int
    encoding: str = "utf-8"
    url: str = ""
    outage: int = 0
    refused: int = 0
    keys: tuple = (ROUTING_KEY,)
    accepted: list = field(default_factory=list)

    async def answer(self, request):
        text = await request.text()
        body = json.loads(text)
        if self.outage:
            self.refused += 1
            return web.Response(status=self.outage)
        if len(text.encode(self.encoding)) > self.max_bytes:
            return web.Response(status=413)
        if error := next(Draft7Validator(self.schema).iter_errors(body), None):
            return web.Response(status=400, text=error.message)
        if "routing_key" in body and body["routing_key"] not in self.keys:
            return web.Response(status=400, text="Invalid routing key")
        self.take(body)
        return web.Response(status=202)

    def take(self, body):
        self.accepted.append(body)

    @asynccontextmanager
    async def running(self):
        async with RawTestServer(self.answer) as server:
            self.url = str(server.make_url("/hook"))
            yield self


@dataclass
class PagerDuty(Service):
    """Has the rules of PagerDuty's Events API, and a person who acknowledges every page at once.

    A trigger with the key of an open alert is only added to its log, and an acknowledged alert
    notifies nobody. After a resolve, the same key opens a new alert. A resolve of an unknown key
    is ignored. ``pages``: the payloads that reached the person. ``open``: the last payloads by key.
    ``open_counts``: how many alerts were open after each event.
    """

    schema: dict = field(default_factory=lambda: _EVENT)
    max_bytes: int = 512_000
    pages: list = field(default_factory=list)
    open: dict = field(default_factory=dict)
    open_counts: list = field(default_factory=list)

    def take(self, body):
        super().take(body)
        key = body["dedup_key"]
        if body["event_action"] == "resolve":
            self.open.pop(key, None)
        else:
            if key not in self.open:
                self.pages.append(body["payload"])
            self.open[key] = body["payload"]
        self.open_counts.append(len(self.open))


def pagerduty():
    return PagerDuty().running()


def teams():
    return Service(_MESSAGE, 28_000, "utf-16").running()


def any_json():
    return Service({}, 2**20).running()


def card_lines(message):
    return [block["inlines"][0]["text"] for block in message["attachments"][0]["content"]["body"]]


@dataclass
class Mailbox:
    ca: str
    url: str = ""
    reply: str = "250 queued"
    accepted: list = field(default_factory=list)
    recipients: list = field(default_factory=list)
    greylisted: str = ""

    async def handle_RCPT(self, server, session, envelope, address, options):  # noqa: N802
        if address == self.greylisted:
            return "450 greylisted"
        envelope.rcpt_tos.append(address)
        return "250 ok"

    async def handle_DATA(self, server, session, envelope):  # noqa: N802 - aiosmtpd's hook
        if self.reply.startswith("250"):
            self.accepted.append(message_from_bytes(envelope.content, policy=policy.default))
            self.recipients += envelope.rcpt_tos
        return self.reply


@asynccontextmanager
async def mail_server(folder, security="starttls", files=None):
    """Run aiosmtpd. ``security``: starttls (which requires a login), tls or none."""
    files = files or Authority(folder / "mail-ca").issue("mail", ["127.0.0.1"], timedelta(days=1))
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(files.cert, files.key)
    mailbox, starttls, sessions = Mailbox(str(files.ca)), security == "starttls", []

    def authenticate(server, session, envelope, mechanism, login):
        return AuthResult(success=login.password == PASSWORD.encode(), handled=False)

    def session():
        sessions.append(
            SMTP(
                mailbox,
                hostname="mail",
                tls_context=context if starttls else None,
                authenticator=authenticate,
                auth_required=starttls,
                auth_require_tls=starttls,
            )
        )
        return sessions[-1]

    tls, loop = context if security == "tls" else None, asyncio.get_running_loop()
    async with await loop.create_server(session, "127.0.0.1", 0, ssl=tls) as server:
        mailbox.url = (
            f"{'smtps' if tls else 'smtp'}://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        )
        yield mailbox
        await until(lambda: not any(one.transport for one in sessions))
