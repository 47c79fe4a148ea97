"""The temporary copy of old values."""

from contextlib import closing

from etcdscope.tools.undelete.spool import MEMORY_BYTES, ValueSpool


def test_values_that_overflow_to_disk_are_encrypted_there():
    values = [b"password", b"", bytes(MEMORY_BYTES), b"password"]

    with closing(ValueSpool()) as spool:
        records = [spool.append(value) for value in values]

        assert [spool.read(*record) for record in records] == values
        spool._file.seek(0)
        assert b"password" not in spool._file.read()


def test_values_are_read_in_any_order_between_appends():
    values, records = [b"%d" % number * 300 for number in range(2000)], []

    with closing(ValueSpool()) as spool:
        for number, value in enumerate(values):
            records.append(spool.append(value))
            assert spool.read(*records[number // 2]) == values[number // 2]

        assert [spool.read(*record) for record in records] == values
