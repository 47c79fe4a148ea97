"""Asks a port whether it accepts an old version of TLS.

The ClientHello is built here (RFC 5246, 7.4.1.2), because many systems forbid their OpenSSL to
offer TLS 1.1, and its refusal would look like the server's.
"""

import asyncio
import os
from typing import Final

from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.model.knowledge.audit_probes import AUDIT_TLS_VERSION

_WIRE: Final = {"1.2": b"\x03\x03", "1.1": b"\x03\x02", "1.0": b"\x03\x01"}
_ALERT, _HANDSHAKE, _SERVER_HELLO, _PROTOCOL_VERSION = 21, 22, 2, 70
# ECDHE with AES-GCM, ChaCha20 and AES-CBC, each for ECDSA and RSA; then RSA key exchange.
_SUITES: Final = bytes.fromhex("c02b c02f c02c c030 cca9 cca8 c009 c013 c00a c014 009c 002f 0035")
# X25519, P-256, P-384, P-521.
_GROUPS: Final = bytes.fromhex("001d 0017 0018 0019")
# ECDSA, Ed25519, RSA-PSS, RSA PKCS #1.
_SIGNATURES: Final = bytes.fromhex("0403 0503 0603 0807 0804 0805 0401 0501")


async def accepts_up_to(port: Endpoint, version: str) -> bool | None:
    """Return whether the server agrees to this version or an older one; None if it does not say."""
    try:
        reader, writer = await asyncio.open_connection(port.host, port.port)
        try:
            writer.write(_client_hello(port.host, version))
            answer = await reader.readexactly(7)  # a record's header, and two bytes
        finally:
            writer.transport.abort()
    except (OSError, EOFError):
        return None
    if (answer[0], answer[5]) == (_HANDSHAKE, _SERVER_HELLO):
        return True
    return False if (answer[0], answer[6]) == (_ALERT, _PROTOCOL_VERSION) else None


def _client_hello(host: str, version: str) -> bytes:
    offered = (wire for wire in _WIRE.values() if wire <= _WIRE[version])
    extensions = {
        0: _vector(b"\0" + _vector(host.rstrip(".").encode())),  # server_name
        10: _vector(_GROUPS),
        11: _vector(b"\0", 1),  # uncompressed points
        13: _vector(_SIGNATURES),
        43: _vector(bytes.fromhex(AUDIT_TLS_VERSION) + b"".join(offered), 1),  # supported_versions
    }
    fields = (
        _WIRE[version],
        os.urandom(32),
        _vector(b"", 1),  # no session
        _vector(_SUITES),
        _vector(b"\0", 1),  # no compression
        _vector(b"".join(kind.to_bytes(2) + _vector(body) for kind, body in extensions.items())),
    )
    return bytes((_HANDSHAKE, 3, 1)) + _vector(b"\x01" + _vector(b"".join(fields), 3))


def _vector(body: bytes, length_bytes: int = 2) -> bytes:
    return len(body).to_bytes(length_bytes) + body
