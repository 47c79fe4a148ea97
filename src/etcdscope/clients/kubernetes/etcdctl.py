"""etcd's answers without a certificate of ours: the pod of a member runs its own ``etcdctl``."""

import asyncio
import json
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.failures import error_from_message, etcd_error
from etcdscope.clients.etcd.proto import Message, method
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.pods import CommandResult, Pod, execute
from etcdscope.model.knowledge.place import OPENSHIFT, platform_from_flags
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import host_of, is_loopback
from etcdscope.model.values.kubernetes import StaticPod

Fields = Mapping[str, Any]
# etcdctl's own deadlines; the API server, the kubelet and the start of the process come on top.
_DEADLINES: Final = ("--dial-timeout=1s", "--command-timeout=2s")
# If nothing listens, etcdctl tries until its deadline. Another pod asks only if that is likely.
_BRIEF: Final = ("--dial-timeout=1s", "--command-timeout=1s")
# Then another pod asks: a kubelet that finds no API server answers after up to 7 s.
_POD_SECONDS: Final = 2.5
_WORDS: Final = (
    ("connection refused", Failure.REFUSED),
    ("deadline exceeded", Failure.TIMEOUT),
    ("certificate", Failure.TLS_REJECTED),
)


def _get(fields: Fields) -> Sequence[str]:
    consistency = "s" if fields.get("serializable") else "l"
    return ("get", f"--consistency={consistency}", "--keys-only", "--", fields["key"].decode())


# Calls that etcdctl can make: its words, and where the answer is in its JSON.
_COMMANDS: Final[Mapping[str, tuple[Callable[[Fields], Sequence[str]], str]]] = {
    "Status": (lambda _: ("endpoint", "status"), "Status"),
    "HashKV": (lambda it: ("endpoint", "hashkv", f"--rev={it.get('revision', 0)}"), "HashKV"),
    "MemberList": (lambda _: ("member", "list"), ""),
    "Range": (_get, ""),
}


class EtcdctlCaller:
    """Makes the calls of ``etcd.caller.Caller`` by running etcdctl in a pod.

    It uses the certificate that it finds there. ``pods`` returns the member's pod, if it runs in
    one, and others that ask the member over the network if its own cannot be reached, as while the
    API server of its node is down, or gets no answer from the member. Errors: EtcdError.
    """

    transport = "etcdctl"
    withheld = ""  # it needs no password of ours

    def __init__(
        self,
        client: KubernetesClient,
        endpoint: str,
        pods: Callable[[], tuple[StaticPod | None, Iterable[StaticPod]]],
    ) -> None:
        self._client = client
        self._endpoint = endpoint
        self._pods = pods
        self._own: Pod | None = None
        # The last way that worked comes first.
        self._ways = deque[tuple[Pod, tuple[str, ...]]]()
        self._is_silent = False

    def _follow_pods(self) -> None:
        """Take the pods that there are now: nodes join and leave."""
        pod, others = self._pods()
        self._own = Pod.of(pod) if pod else None
        ways = [(Pod.of(pod), (*_program(pod), *_DEADLINES))] if pod else []
        ways += [(Pod.of(one), (*_program(one, self._endpoint), *_BRIEF)) for one in others]
        if set(ways) != set(self._ways):
            self._ways = deque(ways)

    def command(self) -> tuple[Pod, tuple[str, ...]]:
        """Return the preferred pod, and etcdctl with the flags that reach the member from it."""
        self._follow_pods()
        if not self._ways:
            raise EtcdError(Failure.UNREACHABLE, f"no pod can reach {self._endpoint}.")
        return self._ways[0]

    async def aclose(self) -> None:
        """Do nothing: every command has a connection of its own."""

    async def unary(self, service: str, name: str, **fields: object) -> Message:
        from google.protobuf import json_format  # noqa: PLC0415

        self._follow_pods()
        where = self._own.name if self._own else self._endpoint
        if name not in _COMMANDS or fields.get("range_end"):
            raise etcd_error(Failure.UNSUPPORTED, where, f"etcdctl does not offer {name}")
        words, key = _COMMANDS[name]
        was_silent, preferred = self._is_silent, self.command()[0]
        pod, printed = await self._run(words(fields))
        self._is_silent = bool(printed.code) and _failure(printed.err) is Failure.TIMEOUT
        # Only the first timeout is checked, so that polls of a frozen member take no longer.
        if self._is_silent and not was_silent and pod == preferred:
            printed = await self._run_elsewhere(pod, words(fields)) or printed
        if printed.code:
            raise etcdctl_error(printed.err, where)
        try:
            found = json.loads(printed.out)
            body = found[0][key] if key else found
            answer = method(service, name).answer()
            return json_format.ParseDict(body, answer, ignore_unknown_fields=True)
        except (ValueError, LookupError, TypeError, json_format.ParseError):
            raise etcd_error(Failure.NOT_ETCD, where, "etcdctl printed no JSON answer") from None

    async def _run(self, words: Sequence[str]) -> tuple[Pod, CommandResult]:
        """Run etcdctl in the first pod that can be reached, and return that pod too."""
        why = ""
        for _ in range(len(self._ways)):
            pod, program = self._ways[0]
            try:
                return pod, await self._run_in(pod, program, words)
            except KubernetesError as error:
                # Another member that does not run says nothing of this one.
                other_down = error.failure is Failure.REFUSED and pod != self._own
                if error.failure is not Failure.UNREACHABLE and not other_down:
                    raise EtcdError(error.failure, error.detail) from None
                why = why or error.detail
            except TimeoutError:
                why = why or f"{pod.name} did not answer within {_POD_SECONDS} s."
            self._ways.rotate(-1)
        raise EtcdError(Failure.UNREACHABLE, why)

    async def _run_elsewhere(self, silent: Pod, words: Sequence[str]) -> CommandResult | None:
        """Ask from another pod if the member's own has got no answer, and the other way round.

        The own pod asks on loopback and the others over the network. A firewall may block either.
        """
        ways = (one for one in self._ways if (one[0] == self._own) != (silent == self._own))
        if (way := next(ways, None)) is None:
            return None
        with suppress(KubernetesError, TimeoutError):
            printed = await self._run_in(*way, words)
            if not printed.code:
                self._is_silent = False
                if way in self._ways:  # the pods may have changed meanwhile
                    self._ways.rotate(-self._ways.index(way))
                return printed
        return None

    async def _run_in(
        self, pod: Pod, program: Sequence[str], words: Sequence[str]
    ) -> CommandResult:
        async with asyncio.timeout(_POD_SECONDS if len(self._ways) > 1 else None):
            return await execute(self._client, pod, (*program, "--write-out=json", *words))

    async def unparsed(self, service: str, name: str, **fields: object) -> bytes:
        return bytes((await self.unary(service, name, **fields)).SerializeToString())


def _program(pod: StaticPod, url: str = "") -> tuple[str, ...]:
    """Return etcdctl, with what it needs in the pod to reach its own member, or that of a URL."""
    urls = [url for url in pod.flag("listen-client-urls").split(",") if url]
    urls.sort(key=lambda url: not is_loopback(host_of(url)))
    url = url or (urls[0] if urls else "https://127.0.0.1:2379")
    if platform_from_flags(value for _, value in pod.flags) == OPENSHIFT:
        # Variables there name the certificates, and etcdctl refuses a flag that a variable sets.
        return ("env", f"ETCDCTL_ENDPOINTS={url}", "etcdctl")
    given = {
        "endpoints": url,
        "cacert": pod.flag("trusted-ca-file"),
        "cert": pod.flag("cert-file"),
        "key": pod.flag("key-file"),
    }
    return ("etcdctl", *(f"--{name}={value}" for name, value in given.items() if value))


def _failure(stderr: str) -> Failure | None:
    return next((failure for word, failure in _WORDS if word in stderr), None)


def etcdctl_error(stderr: str, where: str) -> EtcdError:
    """Return the error that etcdctl printed: log lines as JSON, then ``Error: …``."""
    last = stderr.rpartition("Error: ")[2].strip() or stderr[-200:]
    if (failure := _failure(stderr)) is None:
        return error_from_message(last, "", where) or etcd_error(Failure.REJECTED, where, last)
    return etcd_error(failure, where, last)
