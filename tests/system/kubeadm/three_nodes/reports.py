"""What people get from etcdscope: messages in a chat, and the result of a check."""

import re
from dataclasses import dataclass
from typing import Any, Self


@dataclass(frozen=True)
class ChatMessage:
    title: str
    text: str
    colour: str

    @classmethod
    def from_slack(cls, body: dict[str, Any]) -> Self:
        (attachment,) = body["attachments"]
        return cls(body["text"].strip("*"), attachment["text"], attachment["color"])

    @property
    def is_end(self) -> bool:
        return self.colour == "good"

    def matches(self, pattern: str) -> bool:
        return bool(re.search(pattern, str(self), re.DOTALL))

    def __str__(self) -> str:
        return f"{self.title}\n{self.text}"


@dataclass(frozen=True)
class Step:
    say: str
    run: str
    alternative: str = ""

    @property
    def hosts(self) -> list[str]:
        """Return the nodes on which the command is to run, if it names any."""
        return re.findall(r"cp-\d", self.run.partition("   # on ")[2])


@dataclass(frozen=True)
class Check:
    """The output of `check --json`."""

    report: dict[str, Any]

    @property
    def causes(self) -> list[str]:
        """Return the causes of the warnings and critical incidents."""
        return [one["cause"] for one in self.report["incidents"] if one["severity"] != "info"]

    @property
    def printed_commands(self) -> str:
        """Return the commands that a terminal shows without --verbose, which folds alternatives."""
        steps = (step for one in self.report["incidents"] for step in one["runbook"])
        return "\n".join(step.get("run") or "" for step in steps if not step.get("alternative"))

    def steps(self, cause: str, beginning_at: str = "") -> list[Step]:
        """Return the runbook of a cause, from the first step that has these words.

        An alternative ends where the next one begins.
        """
        for incident in self.report["incidents"]:
            steps = _runbook(incident) if incident["cause"] == cause else []
            for position, step in enumerate(steps):
                if beginning_at in step.say:
                    rest = steps[position:]
                    return [one for one in rest if step.alternative in ("", one.alternative)]
        raise AssertionError(f"{cause} has no step {beginning_at!r}: {self.report['summary']}")

    def __str__(self) -> str:
        lines = [f"{self.report['verdict']}: {self.report['summary']}"]
        for incident in self.report["incidents"]:
            lines.append(headline(incident))
            lines += (f"  {one['signal']}: {one['value']}" for one in incident["evidence"])
            lines += (f"  - {step.say} $ {step.run}" for step in _runbook(incident))
        return "\n".join(lines)


def headline(incident: dict[str, Any]) -> str:
    return f"{incident['severity']} {incident['cause']}: {incident['summary']}"


def _runbook(incident: dict[str, Any]) -> list[Step]:
    steps = (step for step in incident["runbook"] if not step.get("verifies"))
    return [Step(step["say"], step.get("run") or "", step.get("alternative", "")) for step in steps]
