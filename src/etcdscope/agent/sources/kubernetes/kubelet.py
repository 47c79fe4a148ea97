"""Reads who uses the CPU, memory and disk of a member's node, from the kubelet's cAdvisor."""

from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from etcdscope.agent.sources.cadvisor import CADVISOR_METRICS, NodeSample, NodeUsage
from etcdscope.agent.sources.kubernetes.apiserver import split_lines
from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.samples import MalformedError, parse_labels
from etcdscope.clients.kubernetes.bodies import pieces
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import Credentials
from etcdscope.clients.net.deadline import Deadline
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import NEIGHBOURS_UNSEEN, RESOURCE_USE
from etcdscope.model.source import SourceName
from etcdscope.model.usage import KUBELET, ResourceUse, UsageOwner

if TYPE_CHECKING:
    import aiohttp

PATH: Final = "/metrics/cadvisor"
# The chart mounts the token of an account here that may only get nodes/metrics.
KUBELET_ACCOUNT: Final = Path("/run/etcdscope/kubelet")
READ_SECONDS: Final = 8.0
# If the kubelet cannot be read, the last result is used for this long.
MAX_AGE_SECONDS: Final = 900.0
# A node with 250 pods has about 5,000 series of these metrics.
MAX_SAMPLES: Final = 50_000
_PREFIXES: Final = tuple(f"{metric}{{".encode() for metric in CADVISOR_METRICS)
_UNVERIFIED: Final = (
    "its certificate is not signed by the cluster's CA, so it got no token. Set"
    " serverTLSBootstrap: true for the kubelet and approve its request, or {}"
)


class KubeletAccess:
    """How one kubelet is reached.

    A pod connects to the kubelet, which needs only ``get`` on ``nodes/metrics``. It sends the token
    in ``account`` if that directory exists, and then ``insecure`` skips the verification. The pod's
    own token has more rights, so it goes only to a verified kubelet.

    A person's kubeconfig goes through the API server, which needs ``nodes/proxy``.
    """

    def __init__(
        self,
        api: KubernetesClient,
        login: Credentials,
        node: str,
        url: str,
        *,
        insecure: bool,
        account: Path = KUBELET_ACCOUNT,
    ) -> None:
        self.node = node
        self._api, self._url = api, url
        self._is_direct = login.is_service_account
        self._own_login = replace(login, server=url, server_name="")
        self._remedy = f"mount the token of an account with only nodes/metrics at {account}/token"
        if self._is_direct and account.is_dir():
            self._own_login = Credentials(
                server=url,
                ca_file=login.ca_file,
                token_file=account / "token",
                insecure=insecure,
                request_seconds=login.request_seconds,
            )
            self._remedy = "remove kubelet-insecure-tls = false"

    def open(self) -> "AbstractAsyncContextManager[aiohttp.ClientResponse]":
        """Errors: KubernetesError."""
        if self._is_direct:
            return self._open_directly()
        path = f"/api/v1/nodes/{quote(self.node, safe='')}/proxy{PATH}"
        return self._api.open(path, accept="text/plain")

    @asynccontextmanager
    async def _open_directly(self) -> "AsyncIterator[aiohttp.ClientResponse]":
        async with (
            KubernetesClient(self._own_login) as client,
            client.open(PATH, accept="text/plain") as response,
        ):
            yield response

    def explain(self, error: KubernetesError) -> str:
        """Return why the kubelet cannot be read, and what to change."""
        if error.failure is Failure.PERMISSION_DENIED:
            resource = "nodes/metrics" if self._is_direct else "nodes/proxy"
            return f"the account may not get {resource}"
        if not self._is_direct or error.status or error.failure is Failure.UNAUTHENTICATED:
            return error.detail.rstrip(".")
        if error.failure is Failure.TLS_UNTRUSTED:
            return _UNVERIFIED.format(self._remedy)
        return f"{self._url} cannot be reached ({error.failure.value})"


class KubeletSource:
    """Reads the node of one member. ``access`` and ``pod`` may be replaced between polls.

    ``reports``: something is wrong. Otherwise a read is only the baseline for later ones.

    Errors: never raised. A kubelet that cannot be read gives the reason and the last result.
    """

    name = SourceName.NEIGHBOURS
    schedule = Schedule(interval=5.0, timeout=READ_SECONDS + 2.0)

    def __init__(self, member: str, access: KubeletAccess) -> None:
        self.access = access
        self.pod: UsageOwner | None = None
        self.reports = False
        self.tried_at = -inf
        self._member = member
        self._usage = NodeUsage(KUBELET)
        self._uses: Mapping[str, ResourceUse] = {}
        self._read_at = -inf

    async def read(self, endpoint: str, at: float) -> Reading:
        poll, problem = Poll(self.name, endpoint, at), ""
        try:
            async with Deadline(READ_SECONDS):
                self._usage.update(await self._samples(at))
            self._uses, self._read_at = self._usage.uses(self.pod, at), at
        except KubernetesError as error:
            problem = self.access.explain(error)
        except TimeoutError:
            problem = f"it did not answer in {READ_SECONDS:.0f} s"
        except MalformedError:
            problem = f"{PATH} returns no metrics of cAdvisor"
        self.tried_at = at
        if problem:
            observations = self._earlier(problem, at)
        else:
            observations = self._usage.observations(self._uses, self.pod)
        return poll.result(observations if self.reports else (), self._member)

    def _earlier(self, problem: str, now: float) -> Iterator[Observation]:
        """A kubelet asks the API server about each new token, so it may refuse during an outage."""
        yield Observation(NEIGHBOURS_UNSEEN, f"kubelet of {self.access.node}: {problem}")
        if (age := now - self._read_at) < MAX_AGE_SECONDS:
            for resource, use in self._uses.items():
                yield Observation(RESOURCE_USE, replace(use, age=age), resource)

    async def _samples(self, now: float) -> list[NodeSample]:
        async with (
            self.access.open() as response,
            aclosing(split_lines(pieces(response), self.access.node)) as lines,
        ):
            samples: list[NodeSample] = []
            async for line in lines:
                if line.startswith(_PREFIXES) and len(samples) < MAX_SAMPLES:
                    samples.append(parse_sample(line, now))
        if not samples:
            raise MalformedError("no sample")
        return samples


def parse_sample(line: bytes, now: float) -> NodeSample:
    """Parse ``name{labels} value [milliseconds]``. Errors: MalformedError."""
    name, _, rest = line.partition(b"{")
    labels, _, numbers = rest.rpartition(b"}")
    try:
        value, *milliseconds = map(float, numbers.split())
    except ValueError:
        raise MalformedError("a sample has no number") from None
    at = milliseconds[0] / 1000 if milliseconds else now
    return NodeSample(name.decode(), parse_labels(labels, 0), at, value)
