"""The marks by which the probes of `audit` are recognized in etcd's log."""

from typing import Final

# What a probe without a certificate asks for (SNI).
AUDIT_SERVER_NAME: Final = "etcdscope-audit"
# What a probe for old versions of TLS offers first, in hex. Servers ignore this one (RFC 8701).
AUDIT_TLS_VERSION: Final = "eaea"
