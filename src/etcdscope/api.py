"""The public Python API. Results have the types behind the JSON of the commands."""

# ruff: noqa: PLC0415 - `explain` must not load the detectors, nor `check` the reference tables

import asyncio
import os
from collections.abc import AsyncGenerator, Sequence
from typing import TYPE_CHECKING, Final, TypedDict, TypeGuard, Unpack

import msgspec

from etcdscope.inputs.arguments import require_path, require_seconds, require_type, strings_of
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.paths import optional_path
from etcdscope.model.incident import Event, Step
from etcdscope.model.public import contract
from etcdscope.model.public.contract import (
    BlindSpotLine,
    CheckObject,
    EvidenceObject,
    IncidentLine,
    MemberObject,
    VerdictLine,
)
from etcdscope.model.records import replace
from etcdscope.tools.explain.objects import ExplainObject

if TYPE_CHECKING:
    from etcdscope.agent.wiring.settings import Settings

__all__ = [
    "BlindSpotLine",
    "CheckObject",
    "ConnectionOptions",
    "EvidenceObject",
    "ExplainObject",
    "IncidentLine",
    "MemberObject",
    "SettingsError",
    "Step",
    "VerdictLine",
    "check",
    "check_async",
    "explain",
    "watch",
]

_KUBERNETES_OPTIONS: Final = ("kubernetes", "kubeconfig", "context", "namespace")
_PATH_OPTIONS: Final = ("cacert", "cert", "key", "kubeconfig")
# The texts that may stand for a boolean. For `kubernetes`, "false" would count as true.
_BOOLEAN_WORDS: Final = {
    "insecure_skip_tls_verify": ("true", "t", "1", "false", "f", "0", ""),
    "kubernetes": ("true", "yes", "1", ""),
}


class ConnectionOptions(TypedDict, total=False):
    """How to reach a cluster. Each option means what its flag means; timeouts are in seconds."""

    cacert: str | os.PathLike[str] | None
    cert: str | os.PathLike[str] | None
    key: str | os.PathLike[str] | None
    user: str | None
    password: str | None
    insecure_skip_tls_verify: bool
    discovery_srv: str | None
    command_timeout: float | None
    dial_timeout: float | None
    kubernetes: bool
    kubeconfig: str | os.PathLike[str] | None
    context: str | None
    namespace: str | None
    runs_in: str | None


def check(
    endpoints: str | Sequence[str] | None = None,
    *,
    observe: float = 0.0,
    **options: Unpack[ConnectionOptions],
) -> CheckObject:
    """Check a cluster once, as `etcdscope check --json` does. This blocks the calling thread.

    ``observe``: seconds to keep polling, which rates such as disk latency need. An unreachable
    cluster is a result, not an exception. Errors: SettingsError.
    """

    def run() -> CheckObject:
        return asyncio.run(check_async(endpoints, observe=observe, **options))

    if not _is_loop_running():
        return run()
    from concurrent.futures import ThreadPoolExecutor

    with ThreadPoolExecutor(1) as thread:  # a notebook already runs a loop in this thread
        return thread.submit(run).result()


async def check_async(
    endpoints: str | Sequence[str] | None = None,
    *,
    observe: float = 0.0,
    **options: Unpack[ConnectionOptions],
) -> CheckObject:
    """Check a cluster like ``check``, in the running event loop."""
    require_seconds("observe", observe)
    return await check_settings(_settings(endpoints, options), observe)


async def check_settings(settings: "Settings", observe: float | None = 0.0) -> CheckObject:
    """Check the cluster of complete settings. This is internal, as the settings are."""
    from etcdscope.tools.check import command as checking

    found = await checking.check(settings, observe=observe)
    encoded = contract.check_object(found.verdict, found.incidents, found.blind_spots, found.at)
    return contract.parse_check(encoded)


async def watch(
    endpoints: str | Sequence[str] | None = None, **options: Unpack[ConnectionOptions]
) -> AsyncGenerator[IncidentLine | VerdictLine | BlindSpotLine, None]:
    """Yield the lines of `etcdscope watch --json` until the iterator is closed.

    Polling continues while the caller handles an event, and no event is dropped.
    Errors: SettingsError, from the first iteration.
    """
    from etcdscope.app import live

    queue = asyncio.Queue[Event | None]()

    def publish(events: Sequence[Event], _state: object) -> None:
        for event in events:
            queue.put_nowait(event)

    # No TaskGroup: one that spans a yield would cancel the caller's own code (PEP 789).
    polling = asyncio.create_task(live.watch(_settings(endpoints, options), publish))
    polling.add_done_callback(lambda _: queue.put_nowait(None))
    try:
        while (event := await queue.get()) is not None:
            yield contract.line_of(event)
        if error := polling.exception():
            raise _without_groups(error)
    finally:
        polling.cancel()
        await asyncio.gather(polling, return_exceptions=True)


def explain(text: str, *, runs_in: str = "") -> ExplainObject | None:
    """Explain a log, an error, etcdctl's output or a name, as `etcdscope explain --json` does.

    The text is never taken for a file name. ``runs_in``: the platform for the commands, if the
    text does not show it. Returns None for an unknown name. Errors: SettingsError.
    """
    from etcdscope.tools.explain.answers import answer_text

    require_type("text", text, str, "a string; decode bytes first")
    page = answer_text(text, _platform(runs_in))
    return msgspec.convert(page.object(), ExplainObject) if page else None


def _platform(runs_in: str | None) -> str:
    if runs_in is not None:
        require_type("runs_in", runs_in, str, "the name of a platform")
    if not runs_in:
        return ""
    from etcdscope.core.reference import not_a_place

    if reason := not_a_place(runs_in.lower()):
        raise SettingsError(f"runs_in={reason}")
    return runs_in.lower()


def _settings(endpoints: str | Sequence[str] | None, options: ConnectionOptions) -> "Settings":
    from etcdscope.agent.wiring.settings import Settings
    from etcdscope.clients.etcd.settings import access_from

    if unknown := options.keys() - ConnectionOptions.__optional_keys__:
        raise TypeError(f"unexpected keyword argument {min(unknown)!r}")
    _require_types(options)
    flags = {
        name.replace("_", "-"): f"{value}s" if name.endswith("_timeout") else str(value)
        for name, value in options.items()
        if value is not None
    }
    if endpoints is not None:
        flags["endpoints"] = ",".join(strings_of("endpoints", endpoints))
        if not flags["endpoints"]:
            raise SettingsError("endpoints is empty; use host:2379, or None for ETCDCTL_ENDPOINTS.")
    is_named = bool(endpoints or options.get("discovery_srv"))
    in_kubernetes = any(map(options.get, _KUBERNETES_OPTIONS))
    # ETCDCTL_* describes one cluster, and its password must not be sent to another.
    access, _ = access_from(flags, {} if is_named or in_kubernetes else os.environ)
    runs_in = _platform(options.get("runs_in"))
    if not in_kubernetes:
        return Settings(access=access, runs_in=runs_in)
    from etcdscope.clients.kubernetes.kubeconfig import KubernetesSettings

    kubernetes = KubernetesSettings(
        kubeconfig=optional_path(options.get("kubeconfig")),
        context=options.get("context") or "",
        namespace=options.get("namespace") or "",
    )
    return Settings(
        access=access if is_named else replace(access, endpoints=()),
        kubernetes=kubernetes,
        runs_in=runs_in,
    )


def _require_types(options: ConnectionOptions) -> None:
    """Values often come from the environment or from YAML, so "5" is a timeout and 1 is true."""
    for name, value in options.items():
        if value is None:
            continue
        if name.endswith("_timeout"):
            require_seconds(name, float(value) if _is_decimal(value) else value)
        elif name in _PATH_OPTIONS:
            require_path(name, value)
        elif name in _BOOLEAN_WORDS:
            if str(value).lower() not in _BOOLEAN_WORDS[name]:
                require_type(name, value, int, "True or False")
        elif not isinstance(value, int):
            require_type(name, value, str, "a string")


def _is_decimal(value: object) -> TypeGuard[str]:
    return isinstance(value, str) and value.replace(".", "", 1).isdecimal()


def _is_loop_running() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _without_groups(error: BaseException) -> BaseException:
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error
