"""Reads what `etcdctl endpoint status|health|hashkv`, `member list` and `alarm list` print.

All forms of 3.4 to 3.7: table, simple, JSON and fields, and `talosctl etcd status|members|alarm`.
Other lines around them, such as a shell's prompt or the client's warnings, are passed over.
"""
