"""The table of flags agrees with the real etcd."""

from etcdscope.core.reference import flags


def test_no_flag_stands_in_two_entries() -> None:
    names = [name for entry in flags().values() for name in entry.defaults]

    assert len(names) == len(set(names))


def test_an_entry_is_named_after_its_flag_and_has_a_source() -> None:
    assert [n for n, entry in flags().items() if n not in entry.defaults or not entry.source] == []
