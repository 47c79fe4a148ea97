"""Detects the encoding of a value from its first bytes.

In Kubernetes, protobuf begins with "k8s\\0" (runtime/serializer/protobuf), encrypted values with
"k8s:enc:PROVIDER:" (server/options/encryptionconfig), CBOR with its self-describing tag
(runtime/serializer/cbor), and JSON with a brace.
"""

PROTOBUF, JSON, CBOR, ENCRYPTED, EMPTY, UNKNOWN = (
    "protobuf",
    "json",
    "cbor",
    "encrypted",
    "empty",
    "other",
)
ENCRYPTED_PREFIX = b"k8s:enc:"
_MAGIC_PREFIXES = ((b"k8s\x00", PROTOBUF), (ENCRYPTED_PREFIX, ENCRYPTED), (b"\xd9\xd9\xf7", CBOR))


def detect_encoding(start: bytes) -> str:
    """Return the encoding of a value that starts with these bytes."""
    if not start:
        return EMPTY
    for magic, name in _MAGIC_PREFIXES:
        if start.startswith(magic):
            return name
    return JSON if start.lstrip()[:1] == b"{" else UNKNOWN
