"""Compressed and encrypted snapshots, and the keys for them."""

import errno
import json
import tempfile
from contextlib import nullcontext
from datetime import UTC, datetime
from io import BytesIO

import pytest
from cryptography.hazmat.primitives import serialization as formats
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from pyrage import x25519
from tests.agent.sources.test_backups import put
from tests.tools.backup.test_rotation import ENCRYPTED, IDENTITY
from tests.tools.backup.test_verify import SOUND, flipped

from etcdscope.cli import main
from etcdscope.inputs.age import decrypted, encrypt, read_identities, read_recipients
from etcdscope.inputs.errors import SettingsError
from etcdscope.tools.backup.directory import BackupDirectory
from etcdscope.tools.backup.rotation import Rotation, RotationPolicy
from etcdscope.tools.backup.verify import check_file

PUBLIC = str(IDENTITY.to_public())


def encrypted(data, recipients=ENCRYPTED.recipients):
    encrypt(BytesIO(data), target := BytesIO(), recipients)
    return target.getvalue()


@pytest.fixture
def key(tmp_path):
    return put(tmp_path / "key.txt", f"# public key: {PUBLIC}\n{IDENTITY}\n".encode())


@pytest.mark.parametrize(
    ("data", "code", "text"),
    [
        pytest.param(encrypted(SOUND), 0, "8 keys", id="intact"),
        pytest.param(encrypted(SOUND)[:-1], 2, "age data is truncated", id="cut off"),
        pytest.param(encrypted(flipped(SOUND, 9000)), 2, "wrong checksum", id="damaged before"),
        pytest.param(encrypted(b"text"), 2, "not an etcd database", id="something else"),
        pytest.param(
            encrypted(SOUND, [x25519.Identity.generate().to_public()]),
            3,
            "no key of",
            id="other key",
        ),
    ],
)
def test_verify_distinguishes_a_wrong_key_from_damage(tmp_path, key, capsys, data, code, text):
    path = put(tmp_path / "a.db.age", data)

    assert main(["backup", "verify", str(path), f"--identity={key}"]) == code
    assert text in capsys.readouterr().out


def test_registry_asks_for_the_key_and_counts_with_it(tmp_path, key, capsys):
    command = ["registry", "--json", str(put(tmp_path / "a.db.age", encrypted(SOUND)))]

    assert main(command) != 0
    assert "--identity" in capsys.readouterr().err
    assert main([*command, f"--identity={key}"]) == 0
    assert json.loads(capsys.readouterr().out)["revision"] == 62


def test_ssh_keys_work_too(tmp_path):
    pair = Ed25519PrivateKey.generate()
    private = pair.private_bytes(
        formats.Encoding.PEM, formats.PrivateFormat.OpenSSH, formats.NoEncryption()
    )
    public = pair.public_key().public_bytes(formats.Encoding.OpenSSH, formats.PublicFormat.OpenSSH)
    recipients = read_recipients([str(put(tmp_path / "id.pub", public + b" me@host\r\n")), PUBLIC])

    for identities in (read_identities([put(tmp_path / "id", private)]), [IDENTITY]):
        with decrypted(BytesIO(encrypted(SOUND, recipients)), "", identities) as plain:
            assert plain.read() == SOUND


def test_wrong_keys_are_refused_and_never_quoted(tmp_path, key):
    secret, empty = str(IDENTITY), put(tmp_path / "empty", b"# no key\n")
    for read, value, message in [
        (read_recipients, secret, "private key"),
        (read_recipients, str(key), "private key"),
        (read_recipients, PUBLIC[:-1], "complete public key"),
        (read_recipients, "", "complete public key"),
        (read_recipients, str(empty), "no key"),
        (read_identities, secret, "name of a file"),
        (read_identities, put(tmp_path / "cut", secret[:-1].encode()), "expected private keys"),
    ]:
        with pytest.raises(SettingsError, match=message) as refused:
            read([value])
        assert secret[20:40] not in str(refused.value)


def test_an_unset_variable_does_not_switch_encryption_off(tmp_path, capsys):
    assert (
        main(["backup", "save", str(tmp_path), "--encrypt-to", "", f"--config={tmp_path}/none"])
        == 3
    )
    assert "--encrypt-to" in capsys.readouterr().err


@pytest.mark.parametrize("size", [10, 200_000])
def test_a_disk_that_fills_at_the_last_byte_fails_the_encryption(size):
    class Full(BytesIO):
        def write(self, data):
            if source.tell() == size:
                raise OSError(errno.ENOSPC, "No space left on device")
            return super().write(data)

    source = BytesIO(bytes(size))
    with pytest.raises(OSError, match="No space"):
        encrypt(source, Full(), ENCRYPTED.recipients)


def test_no_file_with_a_name_ever_holds_plaintext(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    starts = set()

    def look(*_):
        starts.update(path.read_bytes()[:4] for path in tmp_path.iterdir())
        return nullcontext(look)

    location = BackupDirectory(tmp_path)
    rotation = Rotation(
        location, "prod", datetime.now(UTC), RotationPolicy(packing=ENCRYPTED), look
    )
    with rotation.receiving(1) as file:
        file.write_bytes(SOUND)
        name = rotation.store(file, check_file(file, "", look)[1], [])
    with location.fetched(name, look, [IDENTITY]) as file:
        assert check_file(file, "", look)[0].status == "sound"

    assert starts == {b"", b"age-", b'{"re'}
    assert {path.stat().st_mode & 0o777 for path in tmp_path.iterdir()} == {0o600}
