"""serve --workers and --agents: several processes or agents behind one page."""

import os
import sys
from collections.abc import Sequence
from io import FileIO
from typing import TYPE_CHECKING, Literal

from etcdscope.cli.flags.access import Output
from etcdscope.cli.process.running import run, use_all_descriptors
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.inputs.urls import base_url
from etcdscope.model.text.addresses import split_url

if TYPE_CHECKING:
    from etcdscope.agent.wiring.agent_address import AgentAddress
    from etcdscope.agent.wiring.settings import Workers

# A slow core keeps up if this many clusters fail together (docs/benchmarks.md). More workers than
# that requires would only take memory.
CLUSTERS_PER_WORKER = 40


def workers_for(
    asked: int | Literal["auto"] | None, clusters: int, output: Output, *, growing: bool = False
) -> "Workers":
    """Return how many processes share the clusters, and the command that starts one.

    ``growing``: service discovery may add clusters, so that an idle worker is of use.
    """
    from etcdscope.agent.wiring.settings import Workers

    if asked == "auto":
        asked = min(len(os.sched_getaffinity(0)), -(-max(clusters, 1) // CLUSTERS_PER_WORKER))
    if asked is not None and asked < 1:
        raise SettingsError(f"--workers {asked}: write a number from 1, or auto.")
    log = ("--log-level", output.log_level or "info", "--log-format", output.log_format)
    # -P: nothing is imported from the directory in which the agent was started.
    command = (sys.executable, "-P", "-m", "etcdscope", "worker", *log)
    count = asked or 1
    return Workers(count if growing else min(count, clusters), command)


def worker(*, output: Output = Output()) -> int:
    """Monitor the clusters that `serve --workers` assigns through standard input."""
    from etcdscope.app.worker import work
    from etcdscope.runtime.outlet import nonblocking_output

    use_all_descriptors()
    with FileIO(os.dup(sys.stdout.fileno()), "wb") as events, FileIO(sys.stdin.fileno()) as reports:
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # whatever a library prints is no event
        with nonblocking_output(lambda: None, lambda: None):
            output.open_log("info")
            run(work(events, reports), terminated=0)
    return 0


def addresses(urls: Sequence[str], tokens: Sequence[str]) -> "tuple[AgentAddress, ...]":
    """Return where the agents respond. ``tokens``: one for all, or one for each."""
    if any("@" in word for word in urls):
        raise SettingsError("--agents takes no user and password: use --agents-token-file.")
    urls = [url for word in urls for url in map(base_url, word.split(",")) if url]
    if not urls:
        return ()
    from etcdscope.agent.wiring.agent_address import AgentAddress

    if len(tokens) not in (0, 1, len(urls)):
        raise SettingsError(
            f"--agents has {len(urls)} URLs and there are {len(tokens)} tokens: give one for all,"
            " or one for each."
        )
    each = tokens if len(tokens) == len(urls) else [*tokens, ""][:1] * len(urls)
    found = []
    for url, token in zip(urls, each, strict=True):
        parts = split_url(url)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise SettingsError(f"--agents {url}: write a URL, as in http://10.0.0.1:2390.")
        found.append(AgentAddress(parts.netloc, url, token))
    return tuple(found)
