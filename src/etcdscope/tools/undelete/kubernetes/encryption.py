"""Decrypts what kube-apiserver stored, with the keys of its EncryptionConfiguration.

A value is ``k8s:enc:PROVIDER:v1:KEY_NAME:``, then an IV or a nonce, then the ciphertext.
"""

import re
from base64 import b64decode
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.padding import PKCS7
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from etcdscope.agent.sources.registry import envelopes
from etcdscope.clients.kubernetes.kubeconfig_files import likely_cause, parse_document
from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.inputs.text import read_text
from etcdscope.tools.undelete.errors import KeyRejectedError

_FLAG: Final = "--encryption-config"
_HEADER: Final = re.compile(rb"k8s:enc:(\w{1,20}):v1:([\w.+-]{1,100}):")
_CBC_IV_BYTES: Final = 16
_GCM_NONCE_BYTES: Final = 12
_PLAINTEXTS: Final = (envelopes.PROTOBUF, envelopes.JSON, envelopes.CBOR)


def _aescbc(secret: bytes, data: bytes, _etcd_key: bytes) -> bytes:
    cipher = Cipher(algorithms.AES(secret), modes.CBC(data[:_CBC_IV_BYTES])).decryptor()
    padded = cipher.update(data[_CBC_IV_BYTES:]) + cipher.finalize()
    padding = PKCS7(algorithms.AES.block_size).unpadder()
    return padding.update(padded) + padding.finalize()


def _aesgcm(secret: bytes, data: bytes, etcd_key: bytes) -> bytes:
    return AESGCM(secret).decrypt(data[:_GCM_NONCE_BYTES], data[_GCM_NONCE_BYTES:], etcd_key)


def _secretbox(secret: bytes, data: bytes, _etcd_key: bytes) -> bytes:
    return SecretBox(secret).decrypt(data)


_PROVIDERS: Final[Mapping[str, Callable[[bytes, bytes, bytes], bytes]]] = {
    "aescbc": _aescbc,
    "aesgcm": _aesgcm,
    "secretbox": _secretbox,
}


@dataclass(frozen=True)
class EncryptionKey:
    provider: str
    name: str
    secret: bytes = field(repr=False)

    @property
    def prefix(self) -> bytes:
        return f"k8s:enc:{self.provider}:v1:{self.name}:".encode()


def decrypt(etcd_key: bytes, value: bytes, keys: tuple[EncryptionKey, ...] | None) -> bytes:
    """Return the plain value. ``keys``: None without a configuration. Errors: KeyRejectedError."""
    if envelopes.detect_encoding(value) != envelopes.ENCRYPTED:
        return value
    if value.startswith(b"k8s:enc:kms:"):
        raise KeyRejectedError(
            "It is encrypted with KMS, which only an API server with the KMS plugin can decrypt."
            " Restore a snapshot to a separate etcd, and read it through such an API server."
        )
    if keys is None:
        raise KeyRejectedError(
            f"It is encrypted. Add {_FLAG} with the file of the API server's"
            " --encryption-provider-config."
        )
    # Different resources may have different keys of one name.
    for key in (key for key in keys if value.startswith(key.prefix)):
        with suppress(ValueError, InvalidTag, CryptoError):
            plain = _PROVIDERS[key.provider](key.secret, value.removeprefix(key.prefix), etcd_key)
            if (
                envelopes.detect_encoding(plain) in _PLAINTEXTS
            ):  # CBC itself does not notice a wrong key
                return plain
    header = _HEADER.match(value)
    needed = f"the {header[1].decode()} key {header[2].decode()}" if header else "its key"
    raise KeyRejectedError(
        f"No key in {_FLAG} decrypts it. It needs {needed} from the time when it was written."
    )


def decrypt_if_possible(
    etcd_key: bytes, value: bytes, keys: tuple[EncryptionKey, ...] | None
) -> bytes:
    with suppress(KeyRejectedError):
        return decrypt(etcd_key, value, keys)
    return value


class _Key(msgspec.Struct):
    name: str
    secret: str


class _Provider(msgspec.Struct):
    keys: list[_Key] = []


class _Resources(msgspec.Struct):
    providers: list[dict[str, _Provider | None]]


class _Configuration(msgspec.Struct):
    resources: list[_Resources]


def load_keys(path: Path) -> tuple[EncryptionKey, ...]:
    """Errors: SettingsError, which never quotes the file."""
    try:
        text = read_text(path)
    except OSError as error:
        raise SettingsError(f"{_FLAG} {path}: {reason_of(error)}.") from None
    try:
        configuration = msgspec.convert(parse_document(text, f"{_FLAG} {path}"), _Configuration)
    except msgspec.ValidationError as error:
        why = (
            likely_cause(text) or " Use the file of the API server's --encryption-provider-config."
        )
        raise SettingsError(
            f"{_FLAG} {path} is not an EncryptionConfiguration ({error}).{why}"
        ) from None
    keys = tuple(_keys_of(configuration, path))
    # Such a character in a provider's name or in front of its keys hides them without an error.
    if not keys and (cause := likely_cause(text)):
        raise SettingsError(f"{_FLAG} {path} has no keys.{cause}")
    return keys


def _keys_of(configuration: _Configuration, path: Path) -> Iterator[EncryptionKey]:
    entries = (entry for resources in configuration.resources for entry in resources.providers)
    for provider, settings in (item for entry in entries for item in entry.items()):
        for key in settings.keys if settings and provider in _PROVIDERS else ():
            try:
                secret = b64decode("".join(key.secret.split()), validate=True)
            except ValueError:
                secret = b""
            if len(secret) not in (16, 24, 32):
                raise SettingsError(
                    f"{_FLAG} {path}: the secret of the {provider} key {key.name} is not 16, 24 or"
                    " 32 bytes in base64."
                )
            yield EncryptionKey(provider, key.name, secret)
