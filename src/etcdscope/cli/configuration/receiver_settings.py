"""Receivers from flags, variables, ``[agent]`` and ``[receivers.NAME]``."""

import re
from collections.abc import Mapping, Sequence
from copy import copy
from dataclasses import field, fields, make_dataclass
from typing import Annotated, Any, Final

from cyclopts import Group, Parameter

from etcdscope.agent.sinks.matchers import (
    MAX_MATCHERS,
    parse_matchers,
)
from etcdscope.agent.sinks.named import NamedReceiver
from etcdscope.agent.sinks.receivers import ReceiverOptions, receivers
from etcdscope.agent.sinks.receivers.heartbeat import HeartbeatOptions
from etcdscope.agent.sinks.receivers.notify_after import NotifyAfterOptions
from etcdscope.agent.sinks.receivers.remote_write import RemoteWriteOptions
from etcdscope.agent.sinks.receivers.repeat import RepeatOptions
from etcdscope.cli.configuration.file import AGENT, Configuration
from etcdscope.cli.configuration.tables import (
    Options,
    WrongKeyError,
    completed,
    converted,
    key_of,
    known,
    options,
    variables_of,
)
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.records import replace
from etcdscope.runtime.clock import SystemClock

RECEIVERS: Final = Group("Receivers", sort_key=5)
# Each is a dataclass and a ``ReceiverOptions``, which no annotation can say.
KINDS: Final[tuple[type[Any], ...]] = receivers()
# These get no incidents, so that matchers have no meaning for them.
_UNROUTED: Final = (HeartbeatOptions, RemoteWriteOptions)
ROUTED_KINDS: Final = tuple(kind for kind in KINDS if kind not in _UNROUTED)
_TIMING: Final = Group("When messages are sent", sort_key=6)
# The kinds whose flags --help does not list under Receivers.
_GROUPS: Final = {
    NotifyAfterOptions: _TIMING,
    RepeatOptions: _TIMING,
    HeartbeatOptions: Group("Dead man's switch", sort_key=7),
    RemoteWriteOptions: Group("Remote write", sort_key=8),
}


def _flags_class(name: str, declared: Sequence[tuple[str, Any, Any]]) -> type:
    namespace = {"__module__": __name__}
    return make_dataclass(name, declared, namespace=namespace, frozen=True, kw_only=True)


def _flags_of(kind: type[Any]) -> tuple[str, Any, Any]:
    """Return a field with the options of one kind. Secrets get no flag: ``ps`` would show them."""
    public = [
        (one.name, one.type, copy(one)) for one in fields(kind) if not one.metadata.get("secret")
    ]
    flags = _flags_class(kind.__name__, public)
    parameter = Parameter(name="*", group=_GROUPS.get(kind, RECEIVERS))
    return kind.__name__, Annotated[flags, parameter], field(default=flags())


Receivers: Any = Parameter(name="*", group=RECEIVERS, negative="", show_default=False)(
    _flags_class("Receivers", [*map(_flags_of, KINDS)])
)
NONE_GIVEN: Final = Receivers()


def receivers_of(
    flags: object, file: Configuration, environ: Mapping[str, str]
) -> tuple[ReceiverOptions, ...]:
    """Return the receivers of every incident, and then the named ones. Errors: SettingsError."""
    with file.locating(AGENT):
        common = [
            completed(
                kind(**vars(getattr(flags, kind.__name__))),
                options(file.agent, kind, AGENT),
                variables_of(kind, environ),
            )
            for kind in KINDS
        ]
        named, matchers_left = [], MAX_MATCHERS
        for name in file.receivers:
            named.append(_named(name, file, common, environ, matchers_left))
            matchers_left -= len(named[-1].matchers)
        return (*common, *named)


def verify_receivers(configured: Sequence[ReceiverOptions], file: Configuration) -> None:
    """Check URLs and read secret files, without connecting to anything. Errors: SettingsError."""
    for one in configured:
        table = ("receivers", one.name) if isinstance(one, NamedReceiver) else AGENT
        with file.locating(table):
            if not [*one.queues(SystemClock())] and isinstance(one, NamedReceiver):
                raise SettingsError("it has no destination, such as slack or email.")


def _named(
    name: str,
    file: Configuration,
    common: Sequence[Any],
    environ: Mapping[str, str],
    matchers_left: int,
) -> NamedReceiver:
    table, where = file.receivers[name], ("receivers", name)
    for key in table.keys() & {key_of(one.name) for kind in _UNROUTED for one in fields(kind)}:
        raise WrongKeyError(f"in receivers.{name}: {key} belongs under [agent].", (*where, key))
    known(table, *ROUTED_KINDS, where=where, also=("matchers",))
    texts = table.get("matchers", [])
    listed = converted(
        [texts] if isinstance(texts, str) else texts, list[str], (*where, "matchers")
    )
    try:
        matchers = parse_matchers(listed, matchers_left)
    except SettingsError as error:
        raise WrongKeyError(
            f"in receivers.{name}.matchers: {error}", (*where, "matchers")
        ) from None
    prefix = f"ETCDSCOPE_RECEIVERS_{re.sub('[.-]', '_', name).upper()}_"
    destinations = []
    for defaults in common:
        if (kind := type(defaults)) in ROUTED_KINDS:
            own = completed(
                kind(), options(table, kind, where), variables_of(kind, environ, prefix)
            )
            destinations.append(_inheriting(own, defaults))
    return NamedReceiver(name, matchers, tuple(destinations))


def _inheriting(own: Options, defaults: Options) -> Options:
    """Complete the server's settings from ``[agent]``. Another server never gets its login."""
    names = [one.name for one in fields(own) if one.metadata.get("inherited")]
    if not names or getattr(own, names[0]):
        return own
    # A secret and its file are one setting.
    set_here = {name.removesuffix("_file") for name in names if getattr(own, name) is not None}
    missing = (name for name in names if name.removesuffix("_file") not in set_here)
    return replace(own, **{name: getattr(defaults, name) for name in missing})
