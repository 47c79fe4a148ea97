"""``--shard``: the part of the clusters that this agent monitors."""

import re
import socket

from etcdscope.agent.wiring.settings import Settings
from etcdscope.agent.wiring.share import Share
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.model.records import replace

# The host name of a StatefulSet's pod ends with its ordinal.
_ORDINAL = re.compile(r"-(\d+)(\.|$)")


def sharded(settings: Settings, shard: str | None, host: str | None = None) -> Settings:
    """Return settings that monitor one shard of the clusters. ``shard``: i/n, or auto/n.

    Errors: SettingsError.
    """
    if shard is None:
        return settings
    if not (settings.also or settings.discovers or settings.prometheus):
        raise SettingsError("--shard splits several clusters; there is only one.")
    share = Share(*_parsed(shard, host or socket.gethostname()))
    return replace(settings, shares=(*settings.shares, share))


def _parsed(shard: str, host: str) -> tuple[int, int]:
    number, _, of = shard.partition("/")
    if number == "auto":
        ordinal = _ORDINAL.search(host)
        if ordinal is None:
            raise SettingsError(
                f"--shard {shard}: the host name {host} does not end with a number, as that of a"
                " StatefulSet's pod does; write --shard 0/3 for the first of three."
            )
        number = ordinal[1]
    if not (number.isdecimal() and of.isdecimal() and int(number) < int(of)):
        raise SettingsError(
            f"--shard {shard}: write --shard 0/3 for the first of three, up to 2/3 for the last."
        )
    return int(number), int(of)
