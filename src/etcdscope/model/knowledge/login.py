"""A login is a write to etcd's log, so it waits for as long as other writes do."""

from typing import Final

# Part of the detail of a poll that has failed for this reason.
LOGIN_STALLS: Final = "the login does not finish"
