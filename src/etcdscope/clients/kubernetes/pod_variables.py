"""etcd's settings in the variables of a container, as Bitnami's chart and many others set them."""

import re
from collections.abc import Mapping
from typing import Final

# Only these are kept, because any other variable may hold a secret.
_SETTINGS: Final = (
    *("name", "data-dir", "wal-dir", "quota-backend-bytes", "election-timeout"),
    *("advertise-client-urls", "initial-advertise-peer-urls"),
    *("listen-client-urls", "listen-client-http-urls", "listen-metrics-urls", "listen-peer-urls"),
    *("trusted-ca-file", "cert-file", "key-file"),
)
# Kubernetes expands $(NAME), and a shell expands ${NAME}.
_REFERENCE: Final = re.compile(r"\$\((\w+)\)|\$\{(\w+)\}")


def expanded(text: str, variables: Mapping[str, str]) -> str:
    """Replace the references to known variables."""
    return _REFERENCE.sub(lambda found: variables.get(found[1] or found[2], found[0]), text)


def as_flags(variables: Mapping[str, str]) -> list[str]:
    """Return the settings that etcdscope needs, in the form of a command line."""
    values = ((flag, variables.get(f"ETCD_{flag.upper().replace('-', '_')}")) for flag in _SETTINGS)
    return [f"--{flag}={expanded(value, variables)}" for flag, value in values if value]
