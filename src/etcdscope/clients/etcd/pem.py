"""Explains why a certificate or key file cannot be loaded."""

import base64
import shlex
from contextlib import suppress
from pathlib import Path
from typing import Final

_MAX_FILE_BYTES: Final = 1 << 20
_BEGIN: Final = b"-----BEGIN "
# ASN.1: a sequence, and the version number with which the sequence of PKCS#12 begins.
_SEQUENCE, _PKCS12_VERSION = b"\x30", b"\x02\x01\x03\x30"
_PKCS7: Final = bytes.fromhex("06092a864886f70d010702")
_JAVA_KEYSTORE: Final = b"\xfe\xed\xfe\xed"


def format_problem(path: Path, *, key: bool = False) -> str:
    """Return what the file is and how to convert it; empty if it looks right or is unreadable."""
    try:
        with path.open("rb") as file:
            data = file.read(_MAX_FILE_BYTES)
    except OSError:
        return ""
    if detected := _other_format(data, shlex.quote(str(path)), key=key):
        return f"{path} is {detected[0]}, but PEM is needed; convert it with: {detected[1]}"
    if _BEGIN not in data:
        return f"{path} is not a PEM file: it has no line that starts with -----BEGIN."
    expected = "PRIVATE KEY" if key else "CERTIFICATE"
    if f"{expected}-----".encode() not in data:
        return f"{path} contains no {expected.lower()}; check whether the files are swapped."
    return ""


def _other_format(data: bytes, name: str, *, key: bool) -> tuple[str, str] | None:
    wide = _BEGIN not in data and _BEGIN in data.replace(b"\0", b"")
    binary = data.startswith(_SEQUENCE) and _BEGIN not in data
    part, program = ("-nocerts -nodes", "pkey") if key else ("-nokeys", "x509")
    pkcs7 = f"openssl pkcs7 -print_certs -in {name}"
    formats = (
        (binary and _PKCS12_VERSION in data[:9], "PKCS#12", f"openssl pkcs12 {part} -in {name}"),
        (binary and _PKCS7 in data[:16], "PKCS#7", f"{pkcs7} -inform der"),
        (_BEGIN + b"PKCS7" in data, "PKCS#7", pkcs7),
        (binary, "DER", f"openssl {program} -inform der -in {name}"),
        (
            data.startswith(_JAVA_KEYSTORE),
            "a Java keystore",
            f"keytool -importkeystore -srckeystore {name} -destkeystore etcd.p12",
        ),
        (wide, "UTF-16 or UTF-32 text", f"LC_ALL=C tr -cd '\\n -~' < {name}"),
        (_is_base64_of_pem(data), "base64, as in a Kubernetes Secret", f"base64 -d {name}"),
    )
    return next(((kind, command) for matches, kind, command in formats if matches), None)


def _is_base64_of_pem(data: bytes) -> bool:
    with suppress(ValueError):
        return _BEGIN in base64.b64decode(data)
    return False
