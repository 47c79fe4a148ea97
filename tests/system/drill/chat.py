"""The team's chat."""

import json
import re
from contextlib import asynccontextmanager
from dataclasses import dataclass

from tests.agent.sinks.fakes import receiving


@dataclass(frozen=True)
class Message:
    thread: str
    text: str
    is_end: bool

    @property
    def title(self):
        return self.text.partition("\n")[0]

    @property
    def cause(self):
        found = re.search(r"\bcause=([\w-]+)", self.text)
        return found[1] if found else ""


class Chat:
    """Plays two services, so that it need not read titles.

    Google Chat is told the thread of each message, and Slack the colour, which marks an end.
    """

    def __init__(self, google, slack):
        self._google, self._slack = google, slack

    @classmethod
    @asynccontextmanager
    async def open(cls):
        async with receiving() as google, receiving() as slack:
            yield cls(google, slack)

    @property
    def flags(self):
        return ("--google-chat", self._google.url, "--slack", self._slack.url)

    @property
    def messages(self):
        pairs = zip(self._google.requests, self._slack.requests, strict=False)
        return [_message(json.loads(one.body), json.loads(other.body)) for one, other in pairs]


def _message(google, slack):
    thread = google.get("thread", {}).get("threadKey", "a summary")
    return Message(thread, google["text"], is_end=slack["attachments"][0]["color"] == "good")
