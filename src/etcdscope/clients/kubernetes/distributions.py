"""etcd's flags where a distribution does not write them on the command line of its pod."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

# k3s and RKE2 write the same file for etcd; its content follows from the folder.
_RANCHER: Final = re.compile(r"(/var/lib/rancher/\w+/server)/db/etcd/config")
_VARIABLE: Final = re.compile(r"\$\{\w+\}")


def words(command: Sequence[str]) -> Sequence[str]:
    """Return the words of a command; OpenShift starts etcd at the end of a shell script."""
    if len(command) > 2 and command[0].endswith("sh") and command[1] == "-c":
        return [word for word in command[2].split() if word.startswith("--")]
    return command


def completed(flags: Mapping[str, str], address: str) -> dict[str, str]:
    """Add what stands in the configuration file; ``address``: of the node, for variables."""
    known = {name: _VARIABLE.sub(lambda _: address, value) for name, value in flags.items()}
    if filed := _RANCHER.match(flags.get("config-file", "")):
        known = _rancher(filed[1], address) | known
    return known


def k3s_flags() -> dict[str, str]:
    """Return the flags of the etcd in a k3s process that are the same on all nodes."""
    return _rancher("/var/lib/rancher/k3s/server", "127.0.0.1")


def _rancher(folder: str, address: str) -> dict[str, str]:
    """Return the flags that k3s's ``pkg/etcd`` writes into the file."""
    return {
        "advertise-client-urls": f"https://{address}:2379",
        "listen-client-urls": f"https://127.0.0.1:2379,https://{address}:2379",
        "listen-metrics-urls": "http://127.0.0.1:2381",
        "trusted-ca-file": f"{folder}/tls/etcd/server-ca.crt",
        "cert-file": f"{folder}/tls/etcd/server-client.crt",
        "key-file": f"{folder}/tls/etcd/server-client.key",
    }
