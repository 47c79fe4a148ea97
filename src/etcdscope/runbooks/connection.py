"""Makes the etcdscope commands of a runbook connect in the way in which the user did."""

import shlex
from typing import Final

from msgspec import Struct

from etcdscope.model.incident import Step
from etcdscope.model.text.regex import regex

_CONNECTS: Final = regex(r"^etcdscope (fix|defrag|registry(?! diff)|undelete|backup save)\b")
_ADDRESS: Final = regex(r" --endpoints \S+| --kubernetes\b")
_UP_TO_ENDPOINTS: Final = regex(r"^etcdscope [^|;]*? --endpoints \S+")


class DirectConnection(Struct, frozen=True):
    """The ``flags`` without which the members would reject a command: certificates and user."""

    flags: tuple[str, ...]

    def repeated_in(self, step: Step) -> Step:
        if not (found := _UP_TO_ENDPOINTS.search(step.run)):
            return step
        rest = step.run[found.end() :]
        return step.reworded(step.say, f"{found[0]} {shlex.join(self.flags)}{rest}")


class DiscoveredConnection(Struct, frozen=True):
    """How etcd was discovered. Its endpoints alone would lack the certificates or the pods.

    ``flags``: select the Kubernetes cluster; none on a control-plane node.
    ``namespace``: of etcd's pods.
    """

    program: str = "etcdscope"
    flags: tuple[str, ...] = ()
    namespace: str = ""

    def repeated_in(self, step: Step) -> Step:
        if not (found := _CONNECTS.search(step.run)):
            return step
        command, words, rest = found[1], [*self.flags], step.run[found.end() :]
        if command == "undelete":  # its --namespace selects keys, and it writes through the API
            words = words or ["--kubernetes"]
        elif self.namespace:
            words += ("--namespace", self.namespace)
        flags = f" {shlex.join(words)}" if words else ""
        return step.reworded(step.say, f"{self.program} {command}{flags}{_ADDRESS.sub('', rest)}")
