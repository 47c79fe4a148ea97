"""The versions of etcd that faults, operations and backups are tested on."""

import os

import pytest

# Set by `make test-etcd ETCD=3.6`, and by `make drill ETCD=3.6`.
CHOSEN = os.environ.get("TESTED_ETCD")
SERIES = CHOSEN or "3.5"
OLDER_SERIES = () if CHOSEN else ("3.4",)
ALL_SERIES = (*OLDER_SERIES, SERIES)
OLDEST_SERIES = ALL_SERIES[0]
# As parameters, of which a quick test runs only the first in `make test`.
STAGED_SERIES = (SERIES, *(pytest.param(one, marks=pytest.mark.slow) for one in OLDER_SERIES))
