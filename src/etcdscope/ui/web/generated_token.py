"""The write token that an agent generates, and how commands on its host find it.

A command sends a random challenge. An agent that refuses the request names the token's file, and
signs the challenge and its own port with the token. The command sends the file's content only if
that signature is right, so another server cannot make it reveal a token or any other file.
"""

import hmac
import logging
import os
import secrets
import stat
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final
from urllib.parse import quote, unquote

from etcdscope.inputs.errors import reason_of
from etcdscope.inputs.text import read_secret

log = logging.getLogger(__name__)

FILE: Final = "write-token"
CHALLENGE_HEADER: Final = "Etcdscope-Challenge"
_FILE_HEADER: Final = "Etcdscope-Token-File"
_SIGNATURE_HEADER: Final = "Etcdscope-Signature"


@dataclass(frozen=True, slots=True)
class GeneratedToken:
    path: Path
    value: str = field(repr=False)

    def headers(self, challenge: str, port: int) -> dict[str, str]:
        """Return the headers of a refusal that lead a command to the token."""
        return {
            _FILE_HEADER: quote(os.fsencode(self.path)),
            _SIGNATURE_HEADER: _signature(self.value, challenge, port),
        }


@contextmanager
def generated_token(data_dir: Path | None) -> Iterator[GeneratedToken | None]:
    """Yield the token in the data directory, or else one in a temporary directory.

    If neither can be written, the agent still has to monitor: there is then no token.
    """
    with ExitStack() as stack:
        token = None
        if data_dir:
            with suppress(OSError):
                token = _stored_token(data_dir)
        try:
            token = token or _stored_token(
                Path(stack.enter_context(TemporaryDirectory(prefix="etcdscope-")))
            )
        except OSError as error:
            log.error(  # noqa: TRY400 - no traceback
                "no write token can be saved (%s), so changes need --write-token-file",
                reason_of(error),
            )
        yield token


def find_token(headers: Mapping[str, str], challenge: str, port: int) -> str:
    """Return the token that a refusal leads to; empty if this user cannot read or verify it."""
    path = Path(unquote(headers.get(_FILE_HEADER, ""), errors="surrogateescape"))
    with suppress(OSError, ValueError):
        if path.name == FILE and path.is_file():
            token = read_secret(path)
            if headers.get(_SIGNATURE_HEADER) == _signature(token, challenge, port):
                return token
    return ""


def _signature(token: str, challenge: str, port: int) -> str:
    signed = f"{port} {challenge}".encode(errors="surrogateescape")
    return hmac.digest(token.encode(), signed, "sha256").hex()


def _stored_token(directory: Path) -> GeneratedToken:
    """Keep the token of the last run, unless another user could have read or written it."""
    path = directory.absolute() / FILE
    with suppress(OSError):
        status = path.lstat()
        is_private = status.st_uid == os.geteuid() and status.st_mode == stat.S_IFREG | 0o600
        if is_private and (value := read_secret(path)):
            return GeneratedToken(path, value)
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    value = secrets.token_hex(32)
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:  # noqa: PTH123
        file.write(f"{value}\n")
    return GeneratedToken(path, value)
