"""The versions of etcd that tests run on, and what to do if a program is too old for one."""

import os

import pytest

from etcdscope_lab.programs import numbers

# Set by `make test-etcd ETCD=3.6`, and by `make drill ETCD=3.6`.
CHOSEN = os.environ.get("TESTED_ETCD")
SERIES = CHOSEN or "3.5"
OLDER_SERIES = () if CHOSEN else ("3.4",)
ALL_SERIES = (*OLDER_SERIES, SERIES)
OLDEST_SERIES = ALL_SERIES[0]
# As parameters, of which a quick test runs only the first in `make test`.
STAGED_SERIES = (SERIES, *(pytest.param(one, marks=pytest.mark.slow) for one in OLDER_SERIES))


def is_before(release, version):
    return numbers(version) < numbers(release)


def skip_before(release, version, feature):
    """Skip a test about what a release has introduced, if Debian has only an older one."""
    if is_before(release, version):
        pytest.skip(f"{feature} needs {release}, and this is {version}")
